/* Long round trips between the hosts, as between sites. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* The seed may move the hosts apart for the time between these calls. */
void distance_begin(void);
void distance_end(void);

/* What that adds to a round trip now, or 0. */
int64_t distance_round_trip_ns(void);

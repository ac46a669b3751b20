/* Long round trips between the hosts, as between sites. */
#pragma once

#include <stdint.h>

/* The seed may move the hosts apart for the time between these calls. */
void distance_begin(void);
void distance_end(void);

/* The round trip between the hosts, or 0 while they are not apart. */
int64_t distance_round_trip_ns(void);

/* TOLERATED_WAIT_NS, plus what the manual adds to `timeout` for this distance.
 */
int64_t distance_tolerated_wait_ns(void);

/* Long round trips between the hosts, as between sites. */
#pragma once

#include <stdint.h>

/* The seed may move the hosts apart for the time between these calls. */
void distance_begin(void);
void distance_end(void);

/* TOLERATED_WAIT_NS, plus what the manual adds to `timeout` for this distance.
 */
int64_t distance_tolerated_wait_ns(void);

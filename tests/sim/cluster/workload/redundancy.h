/* Whether the faults of some time are more than the cluster promises to hide
 * (failures.md, "When nodes fail"). In doubt they are, except in a tolerant
 * run. */
#pragma once

#include <stdint.h>

/* Whether, at some moment since `from_ns`, a client may have found too few
 * nodes that work and have room, or have waited for a faulty client. */
bool redundancy_may_lack_nodes(int64_t from_ns);

/* Whether that may have been so all the time from `from_ns` to `to_ns`. */
bool redundancy_stays_exceeded(int64_t from_ns, int64_t to_ns);

/* Whether faults since `from_ns` may have held up a request for `limit_ns`. */
bool redundancy_may_stall(int64_t from_ns, int64_t limit_ns);

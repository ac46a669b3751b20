/* Whether the faults from `from_ns` until now are more than the cluster
 * promises to hide (failures.md, "When nodes fail"). In doubt they are. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Whether a client may have found too few nodes that work and have room. */
bool redundancy_may_lack_nodes(int64_t from_ns);

/* The same, but a node also counts if it has ever lost data, because that may
 * not be repaired yet. */
bool redundancy_may_lack_blocks(int64_t from_ns);

/* Whether faults may have held up a request for `limit_ns`. */
bool redundancy_may_stall(int64_t from_ns, int64_t limit_ns);

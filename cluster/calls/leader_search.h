/* The order in which a caller tries the nodes to find the leader of a shard. It
 * follows leader hints, and otherwise takes the replicas in turn. A hint does
 * not affect the turn, so one that names a dead node hides no replica. The
 * caller makes the calls and the pauses. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"

/* Zero it, and set `node` if a leader is presumed. */
struct leader_search {
    uint32_t node; /* the latest candidate, or 0 */
    uint32_t turn; /* index of the replica that is next without a hint */
    /* Bit i: replica i has just failed. It is tried only if all others have. */
    uint32_t failed;
};

/* The node to call. `shard` may be of a newer map each time. */
uint32_t leader_search_node(struct leader_search *search,
                            const struct cluster_shard *shard);

/* Move on, because that node has not replied as the leader. `hint` is the
 * leader that it has named, or 0. Returns whether the hint is followed. If not,
 * an election may be in progress. */
bool leader_search_advance(struct leader_search *search,
                           const struct cluster_shard *shard,
                           uint32_t hint);

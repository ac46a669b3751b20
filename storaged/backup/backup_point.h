/* Starts copies of all shards' databases at one point in time
 * (cluster/snapshot/cluster_pause.h). */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

/* A database copy that a leader has started. */
struct backup_source {
    uint32_t node;
    uint64_t applied; /* index of the last entry in it */
};

/* Establish the point in time. `ret_sources` must have one element per shard of
 * the map. `*ret_taken_ns` is the time since the epoch. A node discards its
 * copy after a minute without a request for it.
 * Errors, described in `msg`: those of cluster_pause_run(); -ENOSPC on a
 * leader's node */
MUST_CHECK int backup_point_find(struct rpc_client *rpc,
                                 const struct cluster_map *map,
                                 struct backup_source *ret_sources,
                                 int64_t *ret_taken_ns,
                                 struct errmsg *msg);

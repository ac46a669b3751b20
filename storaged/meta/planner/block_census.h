/* Searches a node's blocks for realms. Blocks that were never committed, or
 * whose deletion the node has missed, are in no shard's tables. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "cluster/map/realm_set.h"
#include "common/rpc/rpc_client.h"

/* Make at most one call, and remove the realm that it finds from `unused`,
 * which must not have realm 0. `*position` is 0 at first. Returns 0 at the end.
 *
 * Errors: -EINPROGRESS more remains; -EIO; those of rpc_call_sync() */
MUST_CHECK int block_census_step(struct rpc_client *rpc,
                                 uint64_t cluster,
                                 const struct cluster_node *node,
                                 struct realm_set *unused,
                                 uint64_t *position);

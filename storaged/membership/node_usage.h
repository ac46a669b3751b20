/* The blocks and replicas that a node still stores, as it reports them. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

struct node_usage {
    uint64_t n_blocks;
    uint32_t n_replicas; /* of metadata shards */
};

/* Query the node. May block for a few seconds.
 * Errors: -EHOSTUNREACH, -ETIMEDOUT and others of rpc_call_sync(); those that
 *         the node returns; -EINVAL its address is invalid */
MUST_CHECK int node_usage_query(struct rpc_client *rpc,
                                const struct cluster_map *map,
                                const struct cluster_node *node,
                                struct node_usage *ret_usage);

/* Check that all shard leaders report that every block of every object is on
 * its assigned node ("home"), so that copies on other nodes are not needed. May
 * block for a few seconds.
 * Errors: -EBUSY not yet; -ENODATA a shard has only unreadable objects left */
MUST_CHECK int node_usage_check_placed(struct rpc_client *rpc,
                                       const struct cluster_map *map);

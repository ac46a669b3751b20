/* What a node of the cluster still has, by its own account. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

struct node_holdings {
    uint64_t n_blocks;
    uint32_t n_replicas; /* of metadata shards */
};

/* Ask the node, which may take some seconds. Errors: -EHOSTUNREACH, -ETIMEDOUT
 * and others of rpc_call_sync(); those that the node tells; -EINVAL its address
 * is none */
MUST_CHECK int node_holdings_ask(struct rpc_client *rpc,
                                 const struct cluster_map *map,
                                 const struct cluster_node *node,
                                 struct node_holdings *ret_holdings);

/* Whether the leaders of all shards say that every block of every object is at
 * its home: what other nodes have is not needed. May take some seconds. */
bool node_holdings_all_is_home(struct rpc_client *rpc,
                               const struct cluster_map *map);

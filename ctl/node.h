/* `gabion node`: the nodes of the cluster, and changes of who they are. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "ctl/status/status.h"
#include "proto/cluster_map.h"
#include "proto/metadata.pb-c.h"

/* A node to be added. */
struct node_new {
    const char *address; /* borrowed: "host:port" */
    uint32_t zone;
    uint32_t weight;
};

/* The changes are told in `file`, for people or as one JSON object with the id
 * of the node. */

/* Add a node and print what to do to start it. Errors, told in `msg`: those
 * that the cluster tells; -EHOSTUNREACH shard 0 has no leader */
MUST_CHECK int node_add(struct rpc_client *rpc,
                        const struct cluster_map *map,
                        const struct node_new *node,
                        bool json,
                        FILE *file,
                        struct errmsg *msg);

/* Give a node up. Errors: likewise */
MUST_CHECK int node_dead(struct rpc_client *rpc,
                         const struct cluster_map *map,
                         uint32_t node,
                         bool json,
                         FILE *file,
                         struct errmsg *msg);

/* What a node is to be. */
struct node_wish {
    uint32_t node;
    Gabion__NodeChange change;
    uint32_t weight; /* for NODE_WEIGHT */
};

/* Drain a node, give it another weight, remove it; or, with NODE_SPREAD, spread
 * the data of all nodes over the hosts. Errors: likewise; -ENOSPC the others
 * are too few or too full */
MUST_CHECK int node_change(struct rpc_client *rpc,
                           const struct cluster_map *map,
                           const struct node_wish *wish,
                           bool json,
                           FILE *file,
                           struct errmsg *msg);

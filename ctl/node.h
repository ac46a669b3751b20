/* `gabion node`: changing the cluster's membership. */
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

/* The functions below print the change to `file`, as text or as one JSON object
 * with the node's id. */

/* Add a node and print how to start it. Errors, described in `msg`: those that
 * the cluster returns; -EHOSTUNREACH shard 0 has no leader */
MUST_CHECK int node_add(struct rpc_client *rpc,
                        const struct cluster_map *map,
                        const struct node_new *node,
                        bool json,
                        FILE *file,
                        struct errmsg *msg);

/* Declare a node dead. Errors: those of node_add() */
MUST_CHECK int node_dead(struct rpc_client *rpc,
                         const struct cluster_map *map,
                         uint32_t node,
                         bool json,
                         FILE *file,
                         struct errmsg *msg);

/* A requested change of a node. */
struct node_change_request {
    uint32_t node;
    Gabion__NodeChange change;
    uint32_t weight; /* for NODE_WEIGHT */
};

/* Drain a node, change its weight or remove it; or, with NODE_SPREAD, spread
 * the data of all nodes over the hosts. Errors: those of node_add(); -ENOSPC
 * the other nodes are too few or too full */
MUST_CHECK int node_change(struct rpc_client *rpc,
                           const struct cluster_map *map,
                           const struct node_change_request *wanted,
                           bool json,
                           FILE *file,
                           struct errmsg *msg);

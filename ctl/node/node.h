/* `gabion node`: changing the cluster's membership. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "cli/tree_command.h"
#include "cluster/map/cluster_map.h"
#include "cluster/map/weight.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc_address.h"
#include "ctl/node/host_setup.h"
#include "ctl/status/status.h"
#include "proto/metadata.pb-c.h"

/* Write the address of `port` on the host of `address`.
 * Errors: -EINVAL the port is too high, described in `msg` */
MUST_CHECK int node_address_at(const char *address,
                               uint32_t port,
                               char ret_address[RPC_TARGET_SIZE_MAX],
                               struct errmsg *msg);

/* A node to be added. */
struct node_new {
    const char *address; /* borrowed: "host:port" */
    struct zone zone;
    uint32_t weight; /* 0: by the size of its disk */
};

/* Add a node to the map. Errors, described in `msg`: those that the cluster
 * returns; -EHOSTUNREACH shard 0 has no leader */
MUST_CHECK int node_add_one(struct rpc_client *rpc,
                            const struct cluster_map *map,
                            const struct node_new *node,
                            uint32_t *ret_id,
                            struct errmsg *msg);

/* Errors: -EBUSY the node is up; those of node_add_one() */
MUST_CHECK int node_declare_dead(struct rpc_client *rpc,
                                 const struct cluster_map *map,
                                 uint32_t node,
                                 struct errmsg *msg);

/* The tree_call.request of `gabion node`. What was not given is 0. */
struct node_request {
    uint32_t node;
    uint32_t n_disks;        /* add, token */
    uint32_t duration_s;     /* token, maintenance */
    char *address;           /* add; owned by the call */
    struct zone zone;        /* add */
    struct weight weight;    /* add, weight */
    const char *token;       /* join; owned by the call */
    struct host_disks disks; /* join */
    struct host_setup setup; /* join */
};

/* The functions below are a tree_command.run. They print the change, as text or
 * as one JSON object. */

/* Add the nodes of a host and print how to start them, with a join token if the
 * authority is at hand. Errors: those of node_add_one() and join_make_token()
 */
MUST_CHECK int node_add(const struct tree_call *call, struct errmsg *msg);

/* Put hosts into a zone. Errors: those of node_add_one(); -EINVAL the operands
 * are wrong */
MUST_CHECK int node_zone(const struct tree_call *call, struct errmsg *msg);

/* Set the class of nodes. Errors: those of node_zone(); -ENOSPC a policy needs
 * them in their present class */
MUST_CHECK int node_class(const struct tree_call *call, struct errmsg *msg);

/* Declare a node dead. Errors: those of node_add() */
MUST_CHECK int node_dead(const struct tree_call *call, struct errmsg *msg);

/* Drain a node, or with --cancel stop that. Errors: those of node_add_one();
 * -ENOSPC the other nodes are too few or too full */
MUST_CHECK int node_drain(const struct tree_call *call, struct errmsg *msg);

/* Change a node's weight; remove a node; spread the data of all nodes over the
 * hosts. Errors: those of node_add_one() */
MUST_CHECK int node_weight(const struct tree_call *call, struct errmsg *msg);
MUST_CHECK int node_remove(const struct tree_call *call, struct errmsg *msg);
MUST_CHECK int node_spread(const struct tree_call *call, struct errmsg *msg);

/* Have the weight and the class of a node follow its new disk, unless an
 * administrator has chosen them. Errors: those of node_add_one() */
MUST_CHECK int node_measure_again(struct rpc_client *rpc,
                                  const struct cluster_map *map,
                                  uint32_t id,
                                  struct errmsg *msg);

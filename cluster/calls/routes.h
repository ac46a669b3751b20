/* The routes on which nodes and commands call the typed stubs (proto/route.h).
 * A route borrows its arguments. One that a macro has made is valid until the
 * end of the enclosing block. */
#pragma once

#include "cluster/calls/leader_call.h"
#include "proto/stubs.pb-c.h"

/* How long a command waits for a reply. It is longer than an election. */
constexpr int ROUTE_COMMAND_MS = 10000;

/* To the leader of `call->shard`. The stub supplies the method and the request.
 * Errors, described in `call->msg`: those of leader_call_run() */
struct stub_route to_leader(struct leader_call *call);
#define TO_LEADER(client, cluster_map, ...) \
    to_leader(LEADER_CALL(client, cluster_map, __VA_ARGS__))
#define LEADER_CALL(client, cluster_map, ...) \
    (&(struct leader_call){                   \
        .rpc = (client), .map = (cluster_map), __VA_ARGS__ })

/* As to_leader(), for commands: the timeout is ROUTE_COMMAND_MS, and the
 * message of an error names the shard. */
struct stub_route to_shard(struct leader_call *call, uint32_t shard);
#define TO_SHARD(rpc, map, shard, why) \
    to_shard(LEADER_CALL(rpc, map, .msg = (why)), shard)

struct node_call {
    struct rpc_client *rpc; /* borrowed */
    uint64_t cluster;       /* 0: the request names none */
    uint32_t node;
    const char *address; /* borrowed */
    int64_t timeout_ms;

    /* The results of a call that has failed. */
    bool has_replied; /* the error is that of the node's reply */
    struct errmsg why;
};
#define NODE_CALL(rpc, cluster, node, address, timeout_ms) \
    ((struct node_call){                                   \
        rpc, cluster, node, address, timeout_ms, false, { "" } })

/* To one node, in a single attempt. The caller sets the request's shard, if it
 * has one. The reply must have the fields `error` and `detail`.
 * Errors: those of rpc_client_node() and rpc_call_sync() */
struct stub_route to_node(struct node_call *call);
#define TO_NODE(rpc, cluster, node, timeout_ms) \
    to_node(&NODE_CALL(rpc, cluster, (node)->id, (node)->address, timeout_ms))

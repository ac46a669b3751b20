/* The routes on which nodes and commands call the typed stubs (proto/route.h).
 * A route borrows its arguments. One that a macro has made is valid until the
 * end of the enclosing block. */
#pragma once

#include "cluster/calls/leader_call.h"
#include "proto/stubs.pb-c.h"

/* How long a command waits for a reply. It is longer than an election. */
#define ROUTE_COMMAND_MS 10000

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

/* As to_shard(), to the shard of an inode, even if its slot has moved since the
 * map was read. It waits until the lease of a dead mount has expired.
 * Additional error: -ETIMEDOUT a mount does not return its lease */
struct stub_route to_inode(struct leader_call *call, uint64_t ino);
#define TO_INODE(rpc, map, ino, why) \
    to_inode(LEADER_CALL(rpc, map, .msg = (why)), ino)

struct node_call {
    struct rpc_client *rpc; /* borrowed */
    uint64_t cluster;       /* 0: the request names none */
    uint32_t node;
    const char *address; /* borrowed */
    int64_t timeout_ms;
};

/* To one node, in a single attempt. The caller sets the request's shard, if it
 * has one. Errors: those of rpc_client_node() and rpc_call_sync() */
struct stub_route to_node(struct node_call *call);
#define TO_NODE(rpc, cluster, node, timeout_ms)                             \
    to_node(&(struct node_call){ rpc, cluster, (node)->id, (node)->address, \
                                 timeout_ms })

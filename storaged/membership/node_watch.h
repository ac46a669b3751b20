/* In a large cluster, leaders do not poll all nodes. Each node instead reports
 * its start to the leader of every shard. It also checks its successor in the
 * ring (cluster/map/topology.h), and reports to the leader of shard 0 for as
 * long as that does not reply. A report only prompts the leader's own check.
 *
 * In a small cluster the watch sends nothing. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/raft/raft_node.h"
#include "storaged/raft/rpc/raft_peers.h"

struct node_watch;

/* The callbacks run on any thread, and must not block. */
struct node_watch_config {
    uint64_t cluster;
    uint32_t node;            /* this node's id */
    struct rpc_client *rpc;   /* borrowed */
    struct raft_peers *peers; /* borrowed: the watch also trims them */

    /* Return a new reference to the newest map. */
    struct cluster_map *(*map)(void *context);
    /* As raft_node_view(). */
    int (*view)(void *context, uint32_t shard, struct raft_view *ret_view);
    /* On a leader: `node`, which may be any number, has reported its start. */
    void (*started)(void *context, uint32_t node);
    void *context; /* borrowed, for these */
};

/* Errors: -ENOMEM */
MUST_CHECK int node_watch_new(const struct node_watch_config *config,
                              struct node_watch **ret_watch);

/* Add its RPC to those of a server. */
void node_watch_bind(struct node_watch *watch, struct rpc_bindings *bindings);

/* Start once the cluster has formed. Errors: -EAGAIN no thread */
MUST_CHECK int node_watch_start(struct node_watch *watch);

/* The watch need not have started. */
void node_watch_stop(struct node_watch *watch);

/* After node_watch_stop(). No request may be in progress. NULL is allowed. */
void node_watch_free(struct node_watch *watch);

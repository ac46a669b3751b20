/* A storage node: the block, metadata and cluster services, on one data
 * directory and one port.
 *
 * There is no process-wide state, so a test can run a whole cluster in one
 * process. Only one thread at a time may call the functions of a node. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/tls/identity.h"
#include "storaged/health/data_watch.h"

/* Default `reserve`: it depends on the filesystem (docs/failures.md). */
constexpr uint64_t NODE_RESERVE_DEFAULT = UINT64_MAX;

struct node_config {
    uint32_t id;      /* a node of the map */
    const char *data; /* borrowed by node_new: the data directory */
    /* borrowed by node_new(): see meta_dir.h; NULL: in the data directory */
    const char *metadata;
    /* borrowed by node_new(): "host:port", where port 0 picks a free one; NULL:
     * the node's address in the map */
    const char *listen;
    uint32_t
        reserve_ppm;  /* if not 0, `reserve` in millionths of the filesystem */
    uint64_t reserve; /* bytes that puts leave free on the filesystem */
    uint64_t raft_memory;    /* as raft_node_config.memory */
    struct cluster_map *map; /* counted reference */
    /* counted reference: this node's identity; NULL: plain text, on loopback
     * only */
    struct identity *identity;
    const char *identity_path; /* borrowed: the file of the identity, which may
                                  be replaced while the node runs; or NULL */
    /* borrowed: the PEM file of the cluster's certificate authority; NULL:
     * this node admits no new nodes */
    const char *authority;
    /* borrowed by node_new(): cluster.conf, for joining nodes and to warn about
     * edits; may be NULL */
    const char *conf;
    /* borrowed by node_new(): the file with the cluster's data encryption keys;
     * NULL: none */
    const char *keys;
    /* borrowed by node_new(): comma-separated ids (local_nodes.h); or NULL */
    const char *local_nodes;
};

struct node;

/* Lock the data directory, recover its contents and bind the port. The node
 * serves no request before node_start().
 *
 * Errors, described in one line in `msg`: -EINVAL the node is not in the map;
 * those of data_repair_open(), block_store_open(), meta_db_open(),
 * rpc_server_new() */
MUST_CHECK int node_new(const struct node_config *config,
                        struct node **ret_node,
                        struct errmsg *msg);

/* Start serving. Until the cluster is bootstrapped, the node serves blocks but
 * no metadata. After a failure, call node_stop() and node_free().
 * Errors, described in `msg`: -EAGAIN, -ENOMEM, those of metadata_open() */
MUST_CHECK int node_start(struct node *node, struct errmsg *msg);

/* Return the port that the node has bound. */
int node_port(const struct node *node);

/* Write all of the node's metrics to `page` (common/metrics.h). May block on
 * the disk. Callable from any thread between node_start() and node_stop(). */
void node_write_metrics(struct node *node, FILE *page);

/* Like node_write_metrics(), for the health of the cluster. May block on other
 * nodes. Only one thread may call it. */
void node_write_cluster_metrics(struct node *node, FILE *page);

/* Check the data directory: see data_watch_check(). Callable between
 * node_start() and node_stop() from any thread, but only one at a time. */
enum data_fault node_check(struct node *node, struct errmsg *msg);

/* Check that the certificate is still valid by the agreed time, or may yet be
 * renewed. Otherwise the node must stop: over its open connections it would go
 * on leading shards, while it can accept no new ones. Does not block.
 * Errors, described in `msg`: -EKEYEXPIRED */
MUST_CHECK int node_check_certificate(struct node *node, struct errmsg *msg);

/* Finish the requests in progress, sync, and stop serving. Does nothing if the
 * node is not started. */
void node_stop(struct node *node);

/* Free a node that is stopped or was never started, and unlock its data
 * directory. NULL is allowed. */
void node_free(struct node *node);

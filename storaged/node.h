/* A storage node: blocks, metadata and the cluster service, on one data
 * directory behind one port.
 *
 * No process-wide state: a test may run a whole cluster in one process. The
 * functions of one node are called by one thread at a time. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "common/err.h"
#include "common/tls/identity.h"
#include "proto/cluster_map.h"
#include "storaged/health/data_watch.h"

/* `reserve`: 1 GiB or 1 % of the filesystem, whichever is smaller. */
#define NODE_RESERVE_DEFAULT UINT64_MAX

struct node_config {
    uint32_t id;        /* a node of the map */
    const char *data;   /* borrowed by node_new: the data directory */
    const char *listen; /* borrowed likewise: "host:port", port 0 picks one;
                           NULL: the node's address in the map */
    uint64_t reserve;   /* bytes that puts leave free on the filesystem */
    struct cluster_map *map;   /* counted */
    struct identity *identity; /* counted: this node's. NULL: plain text, on
                                  loopback only */
    const char *identity_path; /* borrowed: the file of the identity, which may
                                  be replaced while the node runs; or NULL */
    const char *authority;     /* borrowed by node_new(): the PEM file of the
                                  cluster's authority, if this node lets others in;
                                  NULL: it does not */
    const char *conf;          /* likewise: cluster.conf, for these others */
    const char *keys;          /* likewise: the file with the cluster's keys for
                                  encrypted data; NULL: there is none */
};

struct node;

/* Take the data directory, recover what is in it, bind the port. Nothing is
 * served before node_start().
 *
 * Errors, told in `msg` in one line: -EINVAL the node is not in the map; those
 * of data_repair_open(), block_store_open(), meta_db_open(), rpc_server_new()
 */
MUST_CHECK int node_new(const struct node_config *config,
                        struct node **ret_node,
                        struct errmsg *msg);

/* Serve. A node of a cluster that has not been founded serves blocks, and
 * metadata once it is. Errors, told in `msg`: -EAGAIN, -ENOMEM, those of
 * metadata_open(); then node_stop() and node_free(). */
MUST_CHECK int node_start(struct node *node, struct errmsg *msg);

/* The port bound. */
int node_port(const struct node *node);

/* Write all that the node counts to a page of common/metrics.h. May wait for
 * the disk. Between node_start() and node_stop(); any thread. */
void node_write_metrics(struct node *node, FILE *page);

/* Check the data directory: see data_watch_check(). Between node_start() and
 * node_stop(); one thread at a time, which may be any. */
enum data_fault node_check(struct node *node, struct errmsg *msg);

/* Finish what is being served, sync, stop serving. Does nothing when not
 * started. */
void node_stop(struct node *node);

/* Stopped or never started. Gives up the data directory. NULL is allowed. */
void node_free(struct node *node);

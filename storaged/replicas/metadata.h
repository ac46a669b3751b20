/* The metadata service of a node, in one directory: its shard replicas and
 * their shared components (the Raft log and threads, connections to other
 * nodes, leadership checks for reads, database copies).
 *
 * It serves shards after metadata_open(). Before that, it replies like a node
 * without replicas.
 *
 * Life cycle: metadata_new(), register the methods with an rpc_server,
 * metadata_start(), metadata_open(); then metadata_close(), stop the server,
 * metadata_free(). */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/jobs/object_copier.h"
#include "storaged/state/data_keys.h"

struct agreed_time;
struct deletion_window;
struct metadata;

struct metadata_config {
    /* copied: existing directory for the databases and the log */
    const char *dir;
    uint32_t node;        /* this node's id */
    uint64_t incarnation; /* of its data directory; 0: it takes no part in
                             changes of the membership */
    /* copied: where other nodes reach it; used with an incarnation */
    const char *address;
    struct rpc_client *rpc;  /* borrowed */
    struct cluster_map *map; /* counted reference: the initial map */
    /* borrowed: for rewriting files; stop it before metadata_close(). NULL: no
     * rewriting */
    struct object_copier *copier;
    struct data_keys *keys;   /* borrowed: to encrypt with; NULL: none */
    struct agreed_time *time; /* borrowed; NULL: the local clock */
    const struct deletion_window *deletions; /* borrowed; may be NULL */
    /* bytes of the filesystem that operations which add data leave free */
    uint64_t reserve;
    uint64_t wal_pages_max; /* of one database, before it is checkpointed */
    uint64_t raft_memory;   /* as raft_node_config.memory */
    /* timeout of unresponsive sessions; 0: META_EXPIRY_MS */
    int64_t expiry_ms;

    /* As in struct meta_service_config. */
    void (*map_news)(void *context, struct cluster_map *map);
    void (*displaced)(void *context); /* as in struct announce */
    void *news_context;               /* borrowed, for these two */

    /* For tests; 0 and NULL select the defaults. */
    uint64_t snapshot_entries; /* of struct shard_config */
    uint64_t trailing;         /* of struct raft_node_config */
    int64_t (*mono_ms)(void);  /* of struct meta_service_config */
};

/* Errors, described in `msg`: -ENOMEM; -EAGAIN no thread could be created;
 * -EINVAL an address in the map is invalid; those of copy_source_new() */
MUST_CHECK int metadata_new(const struct metadata_config *config,
                            struct metadata **ret_metadata,
                            struct errmsg *msg);

/* The metadata must be closed or never opened, and its RPC server stopped. NULL
 * is allowed. */
void metadata_free(struct metadata *metadata);

/* Add its RPCs, which borrow `metadata`, to those of a server. */
void metadata_bind(struct metadata *metadata, struct rpc_bindings *bindings);

/* Attach to `server` (borrowed), which must have been created with the methods.
 * Call before rpc_server_start(). Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int metadata_start(struct metadata *metadata,
                              struct rpc_server *server);

/* The result of the cluster bootstrap, which a node needs to open
 * its replicas. */
struct metadata_bootstrap_info {
    /* borrowed: the cluster's first map, with the incarnations of all nodes
     * that have replicas */
    struct cluster_map *map;
    int64_t created_ns; /* of the cluster */
    /* the cluster was bootstrapped without this data directory */
    bool joins;
};

/* Open and resume the replicas in the Raft log. If there is no log, create it
 * with the replicas that `bootstrap` assigns to this node, or with none if the
 * node joins. Creation is atomic, even if the process is killed.
 * Errors, described in `msg`: those of raft_node_new(), shard_start() */
MUST_CHECK int metadata_open(struct metadata *metadata,
                             const struct metadata_bootstrap_info *bootstrap,
                             struct errmsg *msg);

/* Apply a new map: create newly assigned replicas, delete unassigned ones, and
 * change the membership of the groups that this node leads (see
 * storaged/membership). For one thread at a time. */
void metadata_set_map(struct metadata *metadata, struct cluster_map *map);

/* The space of the metadata directory. Borrowed. */
struct meta_space *metadata_get_space(struct metadata *metadata);

/* Write the metadata metrics to `page` (common/metrics.h). Must not run during
 * metadata_close(). */
void metadata_write_metrics(struct metadata *metadata, FILE *page);

/* End the requests in progress and stop the replicas. Later requests get the
 * same replies as before metadata_open(). Does nothing if not open. Call before
 * rpc_server_stop(). */
void metadata_close(struct metadata *metadata);

/* The metadata of a node: its replicas of shards, and what they share (Raft
 * log and threads, connections to the other nodes, proofs for reads, copies of
 * databases), on one directory.
 *
 * It serves from metadata_open() on; before, requests for shards are answered
 * as by a node without replicas. Order of life: new, the methods into an
 * rpc_server, start, open; close, the server's stop, free. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "proto/cluster_map.h"
#include "storaged/meta/jobs/object_copier.h"
#include "storaged/state/data_keys.h"

struct metadata;

struct metadata_config {
    const char *dir;      /* copied: of the databases and the log; it exists */
    uint32_t node;        /* this one */
    uint64_t incarnation; /* of its data directory; 0: it takes no part in
                             changes of the membership */
    const char *address;  /* copied: where the others reach it; with an
                             incarnation */
    struct rpc_client *rpc;       /* borrowed */
    struct cluster_map *map;      /* counted: who there is, to begin with */
    struct object_copier *copier; /* borrowed: for rewriting files, stopped
                                     before metadata_close(); NULL: none is */
    struct data_keys *keys;       /* borrowed: to encrypt with; NULL: none */
    uint64_t reserve;             /* bytes of the filesystem that ops which add
                                     something leave free */
    uint64_t wal_pages_max; /* of one database, before it is checkpointed */
    int64_t expiry_ms;      /* of silent sessions; 0: META_EXPIRY_MS */

    /* As in struct meta_service_config. */
    void (*map_news)(void *context, struct cluster_map *map);
    void *news_context; /* borrowed, for map_news */

    /* For tests; 0 and NULL: the usual. */
    uint64_t snapshot_entries; /* of struct shard_config */
    uint64_t trailing;         /* of struct raft_node_config */
    int64_t (*mono_ms)(void);  /* clocks of struct meta_service_config */
    int64_t (*real_ns)(void);
};

/* Errors, told in `msg`: -ENOMEM, -EAGAIN no more threads; -EINVAL an address
 * of the map; those of copy_source_new() */
MUST_CHECK int metadata_new(const struct metadata_config *config,
                            struct metadata **ret_metadata,
                            struct errmsg *msg);

/* Closed or never opened, and the server that serves it has been stopped. NULL
 * is allowed. */
void metadata_free(struct metadata *metadata);

/* The unary methods, for rpc_server_new(); borrowed. */
const struct rpc_method *metadata_methods(struct metadata *metadata,
                                          size_t *ret_n);

/* Be served by `server` (borrowed), which has been given the methods. Before
 * rpc_server_start(). Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int metadata_start(struct metadata *metadata,
                              struct rpc_server *server);

/* What a node must know to open its replicas. */
struct metadata_founding {
    struct cluster_map *map; /* borrowed: the cluster's first one, with the
                                incarnations of all nodes that have replicas */
    int64_t created_ns;      /* of the cluster */
    bool joins;              /* it was founded without this data directory */
};

/* Open the replicas that the log has and go on with them. Without a log it is
 * made, with the replicas that `founding` gives to this node, unless it joins:
 * all of them or, when killed meanwhile, none. Errors, told in `msg`: those of
 * raft_node_new(), shard_start() */
MUST_CHECK int metadata_open(struct metadata *metadata,
                             const struct metadata_founding *founding,
                             struct errmsg *msg);

/* Here is a new map. The replicas follow it: new ones are made, old ones are
 * forgotten, and the groups that are led from here change their members (see
 * storaged/membership). By one thread at a time. */
void metadata_set_map(struct metadata *metadata, struct cluster_map *map);

/* Write what there is to tell to a page of common/metrics.h. Not during
 * metadata_close(). */
void metadata_write_metrics(struct metadata *metadata, FILE *page);

/* End what is under way, stop the replicas. Requests that still come are
 * answered as before metadata_open(). Does nothing when not open. Before
 * rpc_server_stop(). */
void metadata_close(struct metadata *metadata);

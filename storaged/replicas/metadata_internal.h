/* What the files of a node's metadata share: metadata.c (parts and life),
 * metadata_replicas.c (the replicas of shards). */
#pragma once

#include <pthread.h>
#include <stdbool.h>

#include "storaged/membership/reconciler.h"
#include "storaged/membership/replica_keeper.h"
#include "storaged/meta/service/meta_room.h"
#include "storaged/meta/service/meta_router.h"
#include "storaged/meta/service/meta_service.h"
#include "storaged/meta/shard/copy_source.h"
#include "storaged/raft/raft_node.h"
#include "storaged/raft/raft_peers.h"
#include "storaged/raft/read_check.h"
#include "storaged/replicas/leader_balance.h"
#include "storaged/replicas/metadata.h"

#define METADATA_METHODS_MAX 48u

/* The replica of one shard. Changed by metadata_open() and metadata_close(),
 * and between them by the replica keeper alone. */
struct metadata_replica {
    struct meta_service *service; /* owned; NULL: there is none */
    uint64_t recovered; /* atomic: its id by recovery (recover.h); 0: none */
    bool is_stuck; /* it is not, or may be not, erased from the log: nothing is
                      put in its place */
};

/* In the order of their making; released in reverse. */
struct metadata {
    struct metadata_config config; /* map counted: the first one known; its
                                      strings are the owned ones here */
    char *dir;                     /* owned */
    char *address;                 /* owned; NULL: not given */
    struct meta_router *router;    /* owned */
    struct raft_peers *peers;      /* owned */
    struct read_check *reads;      /* owned */
    struct copy_source *copies;    /* owned */
    struct txn_runner *txns;       /* owned */
    struct meta_room *room;        /* owned */
    struct task_pool *appliers;    /* owned */
    struct task_pool *keepers;     /* owned */
    struct task_pool *installers;  /* owned */
    struct raft_node *raft;        /* owned; atomic: set once it takes frames */
    struct leader_balance *balance; /* owned; when open */
    struct shard_host host;
    struct metadata_founding founding; /* map counted; when open */
    struct metadata_replica replicas[META_SHARDS_MAX];
    struct cluster_view view; /* for the planner */
    bool is_started;          /* peers and reads */
    struct rpc_method methods[METADATA_METHODS_MAX];
    size_t n_methods;

    pthread_mutex_t lock;          /* guards what follows */
    struct cluster_map *map;       /* counted: the newest */
    struct reconciler *reconciler; /* owned; when open, as what follows */
    struct replica_keeper
        *replica_keeper; /* owned; NULL: without incarnation */
};

/* The newest map; a reference. */
struct cluster_map *metadata_get_map(struct metadata *metadata);

/* A node's peer, for which there is a connection by the newest map; NULL when
 * the node is not known. */
struct rpc_peer *metadata_find_peer(void *context, uint32_t node);

/* shard_config.fetch; the context is the metadata. */
int metadata_fetch(void *context,
                   const struct shard_fetch *fetch,
                   struct errmsg *msg);

/* Open all replicas that the log has. Errors: those of meta_service_start(),
 * -EBADMSG; told in `msg` */
MUST_CHECK int metadata_replicas_open(struct metadata *metadata,
                                      struct errmsg *msg);
void metadata_replicas_close(struct metadata *metadata);

/* As in struct replica_keeper_config; the context is the metadata. */
bool metadata_replica_has(void *context, uint32_t shard);
void metadata_replica_make(void *context, uint32_t shard, uint64_t id);
void metadata_replica_forget(void *context, uint32_t shard);
void metadata_replica_migrate(void *context,
                              uint32_t shard,
                              uint32_t feature_level);
uint64_t metadata_replica_recovered(void *context, uint32_t shard);
void metadata_replica_reclaimed(void *context, uint32_t shard);

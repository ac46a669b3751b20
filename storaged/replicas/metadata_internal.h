/* Internals shared by metadata.c (components and life cycle) and
 * metadata_replicas.c (the shard replicas). */
#pragma once

#include <pthread.h>

#include "common/log.h"
#include "common/rpc/path/relay.h"
#include "storaged/membership/link_view.h"
#include "storaged/membership/node_watch.h"
#include "storaged/membership/reconciler.h"
#include "storaged/membership/replica_manager.h"
#include "storaged/meta/service/meta_router.h"
#include "storaged/meta/service/meta_service.h"
#include "storaged/meta/service/meta_space.h"
#include "storaged/meta/shard/copy_source.h"
#include "storaged/raft/raft_node.h"
#include "storaged/raft/rpc/raft_peers.h"
#include "storaged/raft/rpc/read_check.h"
#include "storaged/replicas/leader_balance.h"
#include "storaged/replicas/metadata.h"

/* The replica of one shard. metadata_open() and metadata_close() modify it;
 * between them, only the replica_manager thread does. */
struct metadata_replica {
    struct meta_service *service; /* owned; NULL: there is none */
    /* atomic: the id that recovery gave it (recover.h); 0: none */
    uint64_t recovered;
    /* it is in the log but not open, so no new replica may replace it */
    bool is_dormant;
    /* its removal has failed, so the log may or may not have it */
    bool may_be_deleted;
};

/* The members are listed in order of creation and released in reverse. */
struct metadata {
    /* `map` is a reference to the initial map; the strings point to the owned
     * copies below */
    struct metadata_config config;
    char *dir;                        /* owned */
    char *address;                    /* owned; NULL: not given */
    struct meta_router *router;       /* owned */
    struct raft_peers *peers;         /* owned */
    struct read_check *reads;         /* owned */
    struct link_view *links;          /* owned */
    struct relay *relay;              /* owned */
    struct copy_source *copies;       /* owned */
    struct txn_runner *txns;          /* owned */
    struct recall_channels *channels; /* owned */
    struct meta_space *room;          /* owned */

    struct instance_poll *instances;   /* owned: shared by the healers */
    struct node_watch *watch;          /* owned */
    struct thread_pool *appliers;      /* owned */
    struct thread_pool *checkpointers; /* owned */
    struct thread_pool *installers;    /* owned */
    /* owned; atomic: set once it accepts frames */
    struct raft_node *raft;
    struct leader_balance *balance;      /* owned; when open */
    struct follower_room *follower_room; /* owned */
    struct shard_host host;
    struct metadata_bootstrap_info
        bootstrap; /* holds a map reference; when open */
    struct metadata_replica replicas[META_SHARDS_MAX];
    struct cluster_view view; /* for the planner */
    bool is_started;          /* `peers` and `reads` are started */
    /* For old_nodes_mute(). */
    bool may_mute;
    struct log_limit old_warnings;

    pthread_mutex_t lock;    /* guards what follows */
    struct cluster_map *map; /* counted reference: the newest map */
    /* owned; it and replica_manager exist only when open */
    struct reconciler *reconciler;
    struct replica_manager
        *replica_manager; /* owned; NULL: without incarnation */
};

/* Return a new reference to the newest map. */
struct cluster_map *metadata_get_map(struct metadata *metadata);

/* Return the RPC peer of a node according to the newest map, or NULL if the
 * node is unknown. */
struct rpc_peer *metadata_find_peer(void *context, uint32_t node);

/* Open the replicas in the Raft log, except those of shards that were added
 * after the newest map. Errors, described in `msg`: those of
 * meta_service_start(); -EBADMSG */
MUST_CHECK int metadata_replicas_open(struct metadata *metadata,
                                      struct errmsg *msg);
void metadata_replicas_close(struct metadata *metadata);

/* The callbacks of struct replica_manager_config; the context is the
 * metadata. */
void metadata_replicas_open_dormant(void *context);
bool metadata_replica_has(void *context, uint32_t shard);
void metadata_replica_create(void *context, uint32_t shard, uint64_t id);
void metadata_replica_delete(void *context, uint32_t shard);
bool metadata_replica_migrate(void *context,
                              uint32_t shard,
                              uint32_t feature_level);
uint64_t metadata_replica_recovered(void *context, uint32_t shard);
void metadata_replica_reclaimed(void *context, uint32_t shard);
bool old_nodes_mute(void *context, const struct cluster_map *map);

/* The metadata service of one replica of a shard: its RPC
 * handlers and the components behind them (shard, sessions, reaper, garbage
 * collector).
 *
 * Only the leader serves requests, once it has applied all earlier commits and
 * loaded the sessions. Until then, and on other replicas, requests fail with
 * EREMCHG. Session liveness is kept in the leader's memory, so a new leader
 * gives each session a full expiry period.
 *
 * Lifecycle: new, start, (requests), stop, free.
 *
 * Shard 0 assigns a session's number and returns it in the result of
 * OpenSession (OpResult.ino); it ignores the client's Op.session in that op.
 * Other shards register the number that the session already has. An OpenSession
 * must be the only op in its Submit.
 *
 * When only the reserve is free on the filesystem, ops that consume space are
 * left to a new leader on a node with free space, or fail with ENOSPC if there
 * is none. Ops that free space continue, since they are the only way to
 * recover. The reserve is needed because the replica stops if SQLite runs out
 * of space. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/jobs/instance_poll.h"
#include "storaged/meta/jobs/object_copier.h"
#include "storaged/meta/service/recall_channel.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/meta/txn/txn_runner.h"
#include "storaged/state/cluster_view.h"
#include "storaged/state/data_keys.h"

constexpr int META_EXPIRY_MS = 15000;

struct agreed_time;     /* cluster/time/agreed_time.h */
struct deletion_window; /* storaged/block/deletion_window.h */
struct meta_heartbeat;  /* meta_heartbeat.h */
struct meta_service;

struct meta_service_config {
    /* The caller sets all fields except observer, applied, leased, led and
     * context, which the service sets. */
    struct shard_config shard;
    int64_t expiry_ms; /* session timeout; 0: META_EXPIRY_MS */
    /* bytes kept free on the filesystem for ops that free space */
    uint64_t reserve;
    uint32_t n_shards;       /* of the cluster, which share that space */
    struct txn_runner *txns; /* borrowed: runs cross-shard ops */
    struct recall_channels *channels; /* borrowed */
    struct rpc_client *rpc;           /* borrowed: to delete garbage on nodes */
    struct instance_poll *instances;  /* borrowed: for the healer */
    struct object_copier *copier; /* borrowed: for the rewriter; may be NULL */
    struct data_keys *keys;       /* borrowed: encryption keys; may be NULL */
    struct agreed_time *time;     /* borrowed; NULL: the local clock */
    uint32_t node;                /* id of this node */
    const struct cluster_view *view;         /* borrowed */
    const struct deletion_window *deletions; /* borrowed; may be NULL */

    /* Called with the map stored in shard 0, which may be new, after a map has
     * been set or this replica has become the leader. Runs on the apply thread
     * and must return quickly. May be NULL. */
    void (*map_news)(void *context, struct cluster_map *map);
    void *news_context; /* borrowed, for map_news */

    /* As in struct meta_submit_config. */
    bool (*resign)(void *context, uint32_t shard, uint64_t bytes);
    void *resign_context; /* borrowed, for resign */

    struct follower_room *followers; /* borrowed; NULL: they have room */

    int64_t (*mono_ms)(void); /* session clock; NULL: clock_mono_ms */
};

/* Errors, described in `msg`: -EINVAL the map contains an invalid address;
 * -ENOMEM; those of open(2) on the directory */
MUST_CHECK int meta_service_new(const struct meta_service_config *config,
                                struct meta_service **ret_service,
                                struct errmsg *msg);

/* Serve and consume a request for this cluster and shard. Any thread; does not
 * block. */
void meta_service_serve(struct meta_service *service,

                        struct rpc_request *rpc);

/* Process one heartbeat for this shard, as meta_heartbeat_run() does. Any
 * thread. */
void meta_service_heartbeat(struct meta_service *service,
                            struct meta_heartbeat *heartbeat);

/* Join the Raft group (shard_start()) and start the threads. Errors, described
 * in `msg`: those of shard_start(), -EAGAIN, -ENOMEM. After an error the caller
 * stops and frees the service. */
MUST_CHECK int meta_service_start(struct meta_service *service,
                                  const struct raft_saved *first,
                                  struct errmsg *msg);

/* Stop the service. No more requests may arrive; pending ones fail with
 * EREMCHG. */
void meta_service_stop(struct meta_service *service);

/* Like meta_service_stop(), but also leave the Raft group permanently. Errors:
 * those of shard_leave() */
MUST_CHECK int meta_service_leave(struct meta_service *service);
void meta_service_free(struct meta_service *service); /* NULL is allowed */

/* As meta_reads_get_stats(). */
MUST_CHECK int meta_service_get_stats(struct meta_service *service,
                                      Gabion__ShardStatsReply **ret_reply);

/* Borrowed; for tests and status. */
struct shard *meta_service_shard(struct meta_service *service);

/* The part that keeps usage sums and quotas, borrowed. */
struct usage_service *meta_service_usage(struct meta_service *service);

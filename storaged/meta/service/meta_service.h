/* The metadata service of one replica of a shard, "/gabion.Meta/...": its RPC
 * handlers and everything behind them (shard, sessions, reaper, garbage
 * collector).
 *
 * Only the leader serves, once it has applied what was committed before it and
 * knows the sessions; until then, and on other replicas, requests are answered
 * with EREMCHG. The sessions' liveness is kept in the leader's memory: a new
 * leader gives each of them a full period.
 *
 * Order of life: new, start, (requests), stop, free.
 *
 * A session's number is chosen by shard 0 and told in the result of OpenSession
 * (OpResult.ino); what the client put into Op.session does not matter there.
 * Other shards register the number that a session has. An OpenSession comes
 * alone in its Submit.
 *
 * When the filesystem is full, up to the reserve, ops that add something are
 * left to a leader on a node that has room or, when there is none, refused with
 * ENOSPC; those that take away go on, or there would be no way out of it: an
 * SQLite that finds no room stops the replica. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "proto/cluster_map.h"
#include "storaged/meta/jobs/object_copier.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/meta/txn/txn_runner.h"
#include "storaged/state/cluster_view.h"
#include "storaged/state/data_keys.h"

#define META_EXPIRY_MS 15000

#define META_SERVICE_METHODS 31u

struct meta_service;

struct meta_service_config {
    /* All but observer, applied, leased, led and context, which are the
     * service's. */
    struct shard_config shard;
    int64_t expiry_ms;       /* of a silent session; 0: META_EXPIRY_MS */
    uint64_t reserve;        /* bytes that are left free on the filesystem for
                                ops that take away */
    struct txn_runner *txns; /* borrowed: carries ops over several shards */
    struct rpc_client *rpc;  /* borrowed: to tell nodes of garbage */
    struct cluster_map *map; /* counted */
    struct object_copier *copier; /* borrowed: for the rewriter; may be NULL */
    struct data_keys *keys;       /* borrowed: to encrypt with; may be NULL */
    uint32_t node;                /* this one */
    const struct cluster_view *view; /* borrowed, as in struct planner_config */

    /* Here is the map that shard 0 keeps, maybe a new one: one has been set, or
     * this replica leads now. On the apply thread; must be short. May be NULL.
     */
    void (*map_news)(void *context, struct cluster_map *map);
    void *news_context; /* borrowed, for map_news */

    /* As in struct meta_submit_config. */
    bool (*resign)(void *context, uint32_t shard, uint64_t bytes);
    void *resign_context; /* borrowed, for resign */

    int64_t (*mono_ms)(void); /* clock of the sessions; NULL: clock_mono_ms */
    int64_t (*real_ns)(void); /* clock of own ops; NULL: clock_real_ns */
};

/* Errors: -EINVAL an address of the map is not one; -ENOMEM; those of
 * open(2) on the directory; told in `msg` */
MUST_CHECK int meta_service_new(const struct meta_service_config *config,
                                struct meta_service **ret_service,
                                struct errmsg *msg);

/* The methods, by place: 0..META_SERVICE_METHODS-1. Static. */
const struct meta_method *meta_service_method(size_t place);

/* Serve a request of the method, for this cluster and shard; consumes it. Any
 * thread; does not block. */
void meta_service_serve(struct meta_service *service,
                        size_t place,
                        struct rpc_request *rpc);

/* Join the group (shard_start()) and start the threads. Errors: those of
 * shard_start(), -EAGAIN, -ENOMEM, told in `msg`; then stop and free. */
MUST_CHECK int meta_service_start(struct meta_service *service,
                                  const struct raft_saved *first,
                                  struct errmsg *msg);

/* No request arrives any more; those that wait end with EREMCHG. */
void meta_service_stop(struct meta_service *service);

/* As meta_service_stop(), and leave the group for good. Errors: as
 * shard_leave() */
MUST_CHECK int meta_service_leave(struct meta_service *service);
void meta_service_free(struct meta_service *service); /* NULL is allowed */

/* As meta_reads_get_stats(). */
MUST_CHECK int meta_service_get_stats(struct meta_service *service,
                                      Gabion__ShardStatsReply **ret_reply);

/* Borrowed; for tests and status. */
struct shard *meta_service_shard(struct meta_service *service);

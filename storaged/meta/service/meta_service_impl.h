/* The parts of a shard's metadata service. Shared by meta_service.c, which
 * creates and runs them, and meta_methods.c, which passes requests to them. */
#pragma once

#include "storaged/meta/feed/close_probe.h"
#include "storaged/meta/feed/feed_service.h"
#include "storaged/meta/jobs/cleaner.h"
#include "storaged/meta/jobs/coding_search.h"
#include "storaged/meta/jobs/garbage.h"
#include "storaged/meta/jobs/healer.h"
#include "storaged/meta/jobs/reaper.h"
#include "storaged/meta/jobs/replica_compare.h"
#include "storaged/meta/jobs/rewriter.h"
#include "storaged/meta/planner/planner.h"
#include "storaged/meta/service/checker.h"
#include "storaged/meta/service/lease_service.h"
#include "storaged/meta/service/meta_pause.h"
#include "storaged/meta/service/meta_reads.h"
#include "storaged/meta/service/meta_service.h"
#include "storaged/meta/service/meta_submit.h"
#include "storaged/meta/service/pin_guard.h"
#include "storaged/meta/session/sessions.h"
#include "storaged/meta/snapshot/snapshotter.h"
#include "storaged/meta/usage/usage_service.h"

struct meta_service {
    void (*map_news)(void *context, struct cluster_map *map); /* see config */
    void *news_context;                                       /* borrowed */
    struct agreed_time *time;                                 /* borrowed */
    const struct cluster_view *view;                          /* borrowed */
    int64_t expiry_ms;
    struct shard *shard;                 /* owned */
    struct sessions *sessions;           /* owned */
    struct shared_leases *shared_leases; /* owned */
    struct lease_service *lease_service; /* owned */
    struct meta_submit *submit;          /* owned */
    struct meta_admission *admission;    /* owned */
    struct meta_reads *reads;            /* owned */
    struct meta_pause *pause;            /* owned */
    struct pin_guard *pins;              /* owned */

    struct shard_jobs jobs; /* owns the jobs below */
    struct shard_job *reaper;
    struct shard_job *dormancy;
    struct shard_job *reservations;
    struct garbage *garbage;
    struct healer *healer;
    struct rewriter *rewriter;
    struct cleaner *cleaner;
    struct coding_search *codings;
    struct usage_service *usage;
    struct feed_service *feed;
    struct close_probe *closes;
    struct checker *checker;
    struct replica_compare *compare;
    struct planner *planner;         /* NULL except on shard 0 */
    struct snapshotter *snapshotter; /* NULL except on shard 0 */

    uint64_t leads;              /* atomic: term as leader; 0: not the leader */
    struct shard_read begin;     /* confirms leadership before serving */
    struct pool_task begin_task; /* apply thread: loads the sessions */
    int begin_rc;                /* result of `begin` */
    bool is_beginning;           /* apply thread: `begin` is in flight */
    uint64_t begin_term;         /* apply thread: the term of `begin` */

    struct shard_request migration; /* follows `begin` */
};

/* Whether the replica leads its shard and has loaded the sessions. */
static inline bool serves(const struct meta_service *service)
{
    return service->jobs.term != 0;
}

/* Serve a Submit request that the pin guard has passed. In meta_methods.c. */
void meta_methods_submit(void *context, struct rpc_request *rpc);

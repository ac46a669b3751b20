/* The RPC methods of a shard, and the part of the service that serves each. */
#include <errno.h>

#include "common/feature.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/service/history_service.h"
#include "storaged/meta/service/hold_service.h"
#include "storaged/meta/service/master_seal.h"
#include "storaged/meta/service/meta_heartbeat.h"
#include "storaged/meta/service/meta_mounts.h"
#include "storaged/meta/service/meta_service_impl.h"
#include "storaged/meta/service/meta_verdict.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/snapshot/catalog.h"

static void reply_not_leader(const struct meta_service *service,
                             struct rpc_request *rpc)
{
    meta_reply_not_leader(rpc, shard_leader_node(service->shard));
}

/* Whether the request is for a session number that cannot be chosen yet. */
static bool is_premature(struct meta_service *service,
                         const struct rpc_request *rpc)
{
    return service->planner != nullptr && meta_mounts_session(rpc) == 0 &&
           planner_delays_sessions(service->planner);
}

void meta_methods_submit(void *context, struct rpc_request *rpc)
{
    struct meta_service *service = context;

    if (serves(service) && !is_premature(service, rpc)) {
        if (shard_feature_level(service->shard) >= FEATURE_LEVEL_DORMANCY) {
            master_seal_ops(service->jobs.keys,
                            (const void *)rpc_request_message(rpc));
        }
        meta_submit_serve(service->submit, rpc);
    } else {
        reply_not_leader(service, rpc);
    }
}

static void serve_submit(struct meta_service *service, struct rpc_request *rpc)
{
    if (!serves(service)) {
        reply_not_leader(service, rpc);
    } else if (!pin_guard_take(service->pins, rpc)) {
        meta_methods_submit(service, rpc);
    }
}

static void serve_txn(struct meta_service *service, struct rpc_request *rpc)
{
    meta_submit_serve_txn(service->submit, rpc);
}

void meta_service_heartbeat(struct meta_service *service,
                            struct meta_heartbeat *heartbeat)
{
    const struct meta_heartbeat_target target = {
        service->shard, service->sessions,  service->admission, service->closes,
        service->view,  service->expiry_ms, serves(service)
    };

    meta_heartbeat_run(&target, heartbeat);
    heartbeat->reply.has_recalls =
        lease_queue_has_recalls(lease_service_queue(service->lease_service),
                                heartbeat->request->session);
    heartbeat->reply.has_quotas =
        heartbeat->reply.error == 0 && usage_service_announce(service->usage);
    worker_wake(&service->reaper->worker);
}

static void serve_heartbeat(struct meta_service *service,
                            struct rpc_request *rpc)
{
    struct meta_heartbeat heartbeat = {
        .rpc = rpc,
        .request = (const Gabion__HeartbeatRequest *)rpc_request_message(rpc),
        .orphans_max = META_ORPHANS_MAX,
    };

    meta_service_heartbeat(service, &heartbeat);
    rpc_reply(rpc, &heartbeat.reply.base, nullptr, 0, 0);
    meta_heartbeat_clear(&heartbeat);
}

static void serve_renew(struct meta_service *service, struct rpc_request *rpc)
{
    const Gabion__RenewSharesRequest *request =
        (const Gabion__RenewSharesRequest *)rpc_request_message(rpc);

    if (!serves(service)) {
        reply_not_leader(service, rpc);
    } else if (sessions_touch(service->sessions, request->session) < 0) {
        meta_reply_error(rpc, ESTALE, "the session has expired");
    } else {
        lease_service_renew(service->lease_service, rpc);
    }
}

static void serve_check(struct meta_service *service, struct rpc_request *rpc)
{
    checker_serve(service->checker, rpc);
}

static void serve_list(struct meta_service *service, struct rpc_request *rpc)
{
    checker_serve_list(service->checker, rpc);
}

static void serve_stats(struct meta_service *service, struct rpc_request *rpc)
{
    meta_reads_serve_stats(service->reads, rpc);
}

static void serve_classify(struct meta_service *service,
                           struct rpc_request *rpc)
{
    meta_verdict_serve(service->shard, service->time, rpc);
}

static void serve_verdicts(struct meta_service *service,
                           struct rpc_request *rpc)
{
    meta_verdict_serve_local(service->shard, rpc);
}

static void serve_compare(struct meta_service *service, struct rpc_request *rpc)
{
    replica_compare_serve(service->compare, rpc);
}

static void serve_repair(struct meta_service *service, struct rpc_request *rpc)
{
    Gabion__RepairReply reply;

    if (!serves(service)) {
        reply_not_leader(service, rpc);
        return;
    }
    gabion__repair_reply__init(&reply);
    reply.pass = healer_request_pass(service->healer);
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

static void serve_pack(struct meta_service *service, struct rpc_request *rpc)
{
    if (serves(service)) {
        rewriter_serve_pack(service->rewriter, rpc);
    } else {
        reply_not_leader(service, rpc);
    }
}

static void serve_lend_copy(struct meta_service *service,
                            struct rpc_request *rpc)
{
    if (serves(service)) {
        rewriter_serve_copy(service->rewriter, rpc);
    } else {
        reply_not_leader(service, rpc);
    }
}

static void serve_make_room(struct meta_service *service,
                            struct rpc_request *rpc)
{
    if (serves(service)) {
        cleaner_serve(service->cleaner, rpc);
    } else {
        reply_not_leader(service, rpc);
    }
}

static void serve_reserve(struct meta_service *service, struct rpc_request *rpc)
{
    if (!serves(service) ||
        shard_job_enqueue(service->reservations, rpc) != 0) {
        reply_not_leader(service, rpc);
    }
}

static void serve_mounts(struct meta_service *service, struct rpc_request *rpc)
{
    if (serves(service)) {
        meta_mounts_serve(service->shard, service->sessions, service->view,
                          rpc);
    } else {
        reply_not_leader(service, rpc);
    }
}

static void serve_trash(struct meta_service *service, struct rpc_request *rpc)
{
    hold_service_serve_trash(service->shard, rpc);
}

static void serve_feed(struct meta_service *service, struct rpc_request *rpc)
{
    feed_service_serve(service->feed, rpc);
}

static void serve_hold(struct meta_service *service, struct rpc_request *rpc)
{
    hold_service_serve(service->shard, rpc);
}

static void serve_list_snapshots(struct meta_service *service,
                                 struct rpc_request *rpc)
{
    catalog_serve_list(service->shard, service->view, rpc);
}

static void serve_change_snapshot(struct meta_service *service,
                                  struct rpc_request *rpc)
{
    snapshotter_serve(service->snapshotter, rpc);
}

static void serve_pause(struct meta_service *service, struct rpc_request *rpc)
{
    if (serves(service)) {
        meta_pause_serve(service->pause, service->lease_service, rpc);
    } else {
        reply_not_leader(service, rpc);
    }
}

static void (*const handlers[])(struct meta_service *, struct rpc_request *) = {
    RPC_HANDLERS(RPCS_OF_META_METHODS)
};

void meta_service_serve(struct meta_service *service, struct rpc_request *rpc)
{
#define CASE(name, ...) case name##_ID:

    if (!meta_mounts_admit(service->view, rpc)) {
        return;
    }
    if (!serves(service) && rpc_request_method(rpc) != &rpc_meta_shard_stats &&
        shard_is_below(service->shard, FEATURE_LEVEL_FLOOR)) {
        reply_not_leader(service, rpc);
        return;
    }
    switch (rpc_request_method(rpc)->id) {
        RPCS_OF_META_READS(CASE, 0)
        sessions_note_read(service->sessions, meta_mounts_session(rpc));
        meta_reads_serve(service->reads, rpc);
        break;

        RPCS_OF_USAGE_SERVICE(CASE, 0)
        usage_service_serve(service->usage, rpc);
        break;

        RPCS_OF_PLANNER(CASE, 0)
        planner_serve(service->planner, rpc);
        break;
    default:
        handlers[rpc_request_method(rpc)->id](service, rpc);
    }
}

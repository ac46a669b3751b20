/* The RPC methods of a shard, and the part of the service that serves each. */
#include <errno.h>

#include "cluster/snapshot/snapshot_client.h"
#include "storaged/meta/service/history_service.h"
#include "storaged/meta/service/hold_service.h"
#include "storaged/meta/service/meta_heartbeat.h"
#include "storaged/meta/service/meta_mounts.h"
#include "storaged/meta/service/meta_service_impl.h"
#include "storaged/meta/service/meta_verdict.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/snapshot/catalog.h"

static void reply_not_leader(const struct meta_service *service,
                             struct rpc_request *rpc,
                             const ProtobufCMessageDescriptor *type)
{
    meta_reply_not_leader(rpc, type, shard_leader_node(service->shard));
}

/* Whether the request is for a session number that cannot be chosen yet. */
static bool is_premature(struct meta_service *service,
                         const struct rpc_request *rpc)
{
    return service->planner != NULL && meta_mounts_session(rpc) == 0 &&
           planner_delays_sessions(service->planner);
}

void meta_methods_submit(void *context, struct rpc_request *rpc)
{
    struct meta_service *service = context;

    if (serves(service) && !is_premature(service, rpc)) {
        meta_submit_serve(service->submit, rpc);
    } else {
        reply_not_leader(service, rpc, &gabion__submit_reply__descriptor);
    }
}

static void serve_submit(struct meta_service *service, struct rpc_request *rpc)
{
    if (!serves(service)) {
        reply_not_leader(service, rpc, &gabion__submit_reply__descriptor);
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
        service->shard, service->sessions,  service->admission,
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
    rpc_reply(rpc, &heartbeat.reply.base, NULL, 0, 0);
    meta_heartbeat_clear(&heartbeat);
}

/* Whether to serve the session's request. If not, it has been rejected. */
static bool admits(struct meta_service *service,
                   uint64_t session,
                   struct rpc_request *rpc,
                   const ProtobufCMessageDescriptor *reply_type)
{
    if (!serves(service)) {
        reply_not_leader(service, rpc, reply_type);
        return false;
    }
    if (sessions_touch(service->sessions, session) < 0) {
        meta_reply_error(rpc, reply_type, ESTALE, "the session has expired");
        return false;
    }
    return true;
}

static void serve_recall(struct meta_service *service, struct rpc_request *rpc)
{
    const Gabion__AwaitRecallRequest *request =
        (const Gabion__AwaitRecallRequest *)rpc_request_message(rpc);

    if (admits(service, request->session, rpc,
               &gabion__await_recall_reply__descriptor)) {
        lease_service_await_recall(service->lease_service, rpc);
    }
}

static void serve_renew(struct meta_service *service, struct rpc_request *rpc)
{
    const Gabion__RenewSharesRequest *request =
        (const Gabion__RenewSharesRequest *)rpc_request_message(rpc);

    if (admits(service, request->session, rpc,
               &gabion__renew_shares_reply__descriptor)) {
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

static void serve_usage(struct meta_service *service, struct rpc_request *rpc)
{
    usage_service_serve(service->usage, rpc);
}

static void serve_set_quota(struct meta_service *service,
                            struct rpc_request *rpc)
{
    usage_service_set_quota(service->usage, rpc);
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
        reply_not_leader(service, rpc, &gabion__repair_reply__descriptor);
        return;
    }
    gabion__repair_reply__init(&reply);
    reply.pass = healer_request_pass(service->healer);
    rpc_reply(rpc, &reply.base, NULL, 0, 0);
}

static void serve_pack(struct meta_service *service, struct rpc_request *rpc)
{
    if (serves(service)) {
        rewriter_serve_pack(service->rewriter, rpc);
    } else {
        reply_not_leader(service, rpc, &gabion__pack_file_reply__descriptor);
    }
}

static void serve_mounts(struct meta_service *service, struct rpc_request *rpc)
{
    if (serves(service)) {
        meta_mounts_serve(service->shard, service->sessions, service->view,
                          rpc);
    } else {
        reply_not_leader(service, rpc, &gabion__list_mounts_reply__descriptor);
    }
}

static void serve_trash(struct meta_service *service, struct rpc_request *rpc)
{
    hold_service_serve_trash(service->shard, rpc);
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
    const Gabion__PauseRequest *request =
        (const Gabion__PauseRequest *)rpc_request_message(rpc);

    if (request->hold_garbage_ms > 0) {
        garbage_hold_packs(service->garbage, request->hold_garbage_ms);
        meta_reply_error(rpc, &gabion__pause_reply__descriptor, 0, NULL);
    } else if (serves(service)) {
        meta_pause_serve(service->pause, service->lease_service, rpc);
    } else {
        reply_not_leader(service, rpc, &gabion__pause_reply__descriptor);
    }
}

/* The methods are numbered in this order: own_methods, planner_methods, and
 * those of meta_reads.h. */
static const struct {
    struct meta_method method;
    void (*serve)(struct meta_service *service, struct rpc_request *rpc);
} own_methods[] = {
    { { "/gabion.Meta/Submit", &gabion__submit_request__descriptor,
        &gabion__submit_reply__descriptor },
      serve_submit },
    { { "/gabion.Meta/Heartbeat", &gabion__heartbeat_request__descriptor,
        &gabion__heartbeat_reply__descriptor },
      serve_heartbeat },
    { { "/gabion.Meta/AwaitRecall", &gabion__await_recall_request__descriptor,
        &gabion__await_recall_reply__descriptor },
      serve_recall },
    { { "/gabion.Meta/RenewShares", &gabion__renew_shares_request__descriptor,
        &gabion__renew_shares_reply__descriptor },
      serve_renew },
    { { "/gabion.Meta/CheckShard", &gabion__check_shard_request__descriptor,
        &gabion__check_shard_reply__descriptor },
      serve_check },
    { { "/gabion.Meta/ListCrossings",
        &gabion__list_crossings_request__descriptor,
        &gabion__list_crossings_reply__descriptor },
      serve_list },
    { { "/gabion.Meta/Txn", &gabion__txn_request__descriptor,
        &gabion__txn_reply__descriptor },
      serve_txn },
    { { "/gabion.Meta/Allowance", &gabion__allowance_request__descriptor,
        &gabion__allowance_reply__descriptor },
      serve_usage },
    { { "/gabion.Meta/Ancestors", &gabion__ancestors_request__descriptor,
        &gabion__ancestors_reply__descriptor },
      serve_usage },
    { { "/gabion.Meta/Usage", &gabion__usage_request__descriptor,
        &gabion__usage_reply__descriptor },
      serve_usage },
    { { "/gabion.Meta/ChangeUsage", &gabion__change_usage_request__descriptor,
        &gabion__change_usage_reply__descriptor },
      serve_usage },
    { { "/gabion.Meta/ListQuotas", &gabion__list_quotas_request__descriptor,
        &gabion__list_quotas_reply__descriptor },
      serve_usage },
    { { "/gabion.Meta/SetQuota", &gabion__change_usage_request__descriptor,
        &gabion__change_usage_reply__descriptor },
      serve_set_quota },
    { { "/gabion.Meta/JudgeObjects", &gabion__judge_objects_request__descriptor,
        &gabion__judge_objects_reply__descriptor },
      serve_classify },
    { { "/gabion.Meta/ReadVerdicts", &gabion__judge_objects_request__descriptor,
        &gabion__judge_objects_reply__descriptor },
      serve_verdicts },
    { { "/gabion.Meta/CompareReplicas",
        &gabion__compare_replicas_request__descriptor,
        &gabion__compare_replicas_reply__descriptor },
      serve_compare },
    { { "/gabion.Meta/PackFile", &gabion__pack_file_request__descriptor,
        &gabion__pack_file_reply__descriptor },
      serve_pack },
    { { "/gabion.Meta/Repair", &gabion__repair_request__descriptor,
        &gabion__repair_reply__descriptor },
      serve_repair },
    { { "/gabion.Meta/Pause", &gabion__pause_request__descriptor,
        &gabion__pause_reply__descriptor },
      serve_pause },
    { { SNAPSHOT_LIST_METHOD, &gabion__list_snapshots_request__descriptor,
        &gabion__list_snapshots_reply__descriptor },
      serve_list_snapshots },
    { { SNAPSHOT_CHANGE_METHOD, &gabion__change_snapshot_request__descriptor,
        &gabion__change_snapshot_reply__descriptor },
      serve_change_snapshot },
    { { "/gabion.Meta/ChangeHistory",
        &gabion__change_history_request__descriptor,
        &gabion__change_history_reply__descriptor },
      history_service_serve },
    { { "/gabion.Meta/Hold", &gabion__hold_request__descriptor,
        &gabion__hold_reply__descriptor },
      serve_hold },
    { { "/gabion.Meta/Trash", &gabion__trash_request__descriptor,
        &gabion__hold_reply__descriptor },
      serve_trash },
    { { "/gabion.Meta/ListMounts", &gabion__list_mounts_request__descriptor,
        &gabion__list_mounts_reply__descriptor },
      serve_mounts },
};

static const struct {
    struct meta_method method;
    enum planner_method which;
} planner_methods[] = {
    { { "/gabion.Cluster/Announce", &gabion__announce_request__descriptor,
        &gabion__announce_reply__descriptor },
      PLANNER_ANNOUNCE },
    { { "/gabion.Cluster/AddNode", &gabion__add_node_request__descriptor,
        &gabion__add_node_reply__descriptor },
      PLANNER_ADD_NODE },
    { { "/gabion.Cluster/DeclareDead",
        &gabion__declare_dead_request__descriptor,
        &gabion__declare_dead_reply__descriptor },
      PLANNER_DECLARE_DEAD },
    { { "/gabion.Cluster/AdmitPolicy",
        &gabion__admit_policy_request__descriptor,
        &gabion__admit_policy_reply__descriptor },
      PLANNER_ADMIT_POLICY },
    { { "/gabion.Cluster/ChangeNode", &gabion__change_node_request__descriptor,
        &gabion__change_node_reply__descriptor },
      PLANNER_CHANGE_NODE },
    { { "/gabion.Cluster/ChangeClient",
        &gabion__change_client_request__descriptor,
        &gabion__change_client_reply__descriptor },
      PLANNER_CHANGE_CLIENT },
    { { "/gabion.Cluster/AdmitJoin", &gabion__admit_join_request__descriptor,
        &gabion__admit_join_reply__descriptor },
      PLANNER_ADMIT_JOIN },
    { { "/gabion.Cluster/Reclaim", &gabion__reclaim_request__descriptor,
        &gabion__reclaim_reply__descriptor },
      PLANNER_RECLAIM },
    { { "/gabion.Cluster/Administer", &gabion__administer_request__descriptor,
        &gabion__administer_reply__descriptor },
      PLANNER_ADMINISTER },
};

#define OWN_METHODS     (sizeof own_methods / sizeof own_methods[0])
#define PLANNER_METHODS (sizeof planner_methods / sizeof planner_methods[0])
#define FIRST_READ      (OWN_METHODS + PLANNER_METHODS)
_Static_assert(FIRST_READ + META_READS_METHODS == META_SERVICE_METHODS,
               "META_SERVICE_METHODS counts all methods");

const struct meta_method *meta_service_method(size_t place)
{
    if (place < OWN_METHODS) {
        return &own_methods[place].method;
    }
    return place < FIRST_READ ? &planner_methods[place - OWN_METHODS].method
                              : meta_reads_method(place - FIRST_READ);
}

void meta_service_serve(struct meta_service *service,
                        size_t place,
                        struct rpc_request *rpc)
{
    if (!meta_mounts_admit(service->view, rpc,
                           meta_service_method(place)->reply_type)) {
        return;
    }
    if (place < OWN_METHODS) {
        own_methods[place].serve(service, rpc);
    } else if (place < FIRST_READ) {
        planner_serve(service->planner,
                      planner_methods[place - OWN_METHODS].which, rpc);
    } else {
        sessions_note_read(service->sessions, meta_mounts_session(rpc));
        meta_reads_serve(service->reads, place - FIRST_READ, rpc);
    }
}

#include "storaged/meta/snapshot/snapshotter.h"

#include <errno.h>
#include <sys/param.h>

#include "cluster/snapshot/backup_job.h"
#include "cluster/time/agreed_time.h"
#include "common/clock.h"
#include "common/rpc/rpc_caller.h"
#include "storaged/access/access.h"
#include "storaged/meta/jobs/retention_expiry.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/snapshot/snapshotter_internal.h"

/* Then its client has repeated it, or is gone. */
constexpr int QUEUED_MS_MAX = 15000;

constexpr int RETRY_MS = 3000;

/* A delayed message can make a shard list a snapshot after it was compared. */
constexpr int COMPARE_MS = 120000;

int snapshotter_load_map(struct snapshotter *snapshotter)
{
    struct cluster_map *map = nullptr;
    int rc = SHARD_QUERY(snapshotter->job.shard, meta_read_map, &map);

    if (rc == 0) {
        cluster_map_unref(snapshotter->map);
        snapshotter->calls.map = snapshotter->map = map;
    }
    return rc;
}

int64_t snapshotter_expiry_ms(const struct snapshotter *snapshotter)
{
    return retention_expiry_now_ms(snapshotter->job.host->time);
}

int64_t snapshotter_now_ms(const struct snapshotter *snapshotter)
{
    int64_t agreed_ms =
        agreed_time_get_expiry(snapshotter->job.host->time).agreed_ms;

    return agreed_ms != 0 ? agreed_ms : clock_real_ns() / 1000000;
}

int snapshotter_lock_end(const struct snapshotter *snapshotter,
                         uint32_t lock_s,
                         int64_t *ret_until_ms,
                         struct errmsg *msg)
{
    int64_t agreed_ms =
        agreed_time_get_expiry(snapshotter->job.host->time).agreed_ms;

    if (agreed_ms == 0) {
        errmsg_set(
            msg,
            "a lock needs a time on which the nodes agree: see gabion status");
        return -ERR_NO_AGREED_TIME;
    }
    *ret_until_ms = agreed_ms + (int64_t)lock_s * 1000;
    return 0;
}

static void repair_if_due(struct snapshotter *snapshotter)
{
    if (atomic_exchange(&snapshotter->may_differ, false) ||
        clock_mono_ms() >= snapshotter->compare_ms) {
        /* No attempt begins at version 0. */
        int rc = snapshotter->catalog.list->version != 0
                     ? shard_lists_repair(snapshotter)
                     : 0;

        snapshotter->compare_ms =
            clock_mono_ms() + (rc == 0 ? COMPARE_MS : RETRY_MS);
    }
}

/* ----------------------------------------------------------------- requests */

/* Errors: -EREMCHG, which has the client repeat the request */
static int check_ready(struct snapshotter *snapshotter,
                       const struct shard_job_request *request)
{
    if (shard_job_should_abort(snapshotter) ||
        clock_mono_ms() - request->arrived_ms > QUEUED_MS_MAX) {
        return -EREMCHG;
    }
    return catalog_load(&snapshotter->catalog);
}

/* Consumes the request. */
static void run_request(struct snapshotter *snapshotter,
                        const struct shard_job_request *request)
{
    const Gabion__ChangeSnapshotRequest *message =
        (const Gabion__ChangeSnapshotRequest *)rpc_request_message(
            request->rpc);
    Gabion__ChangeSnapshotReply reply;
    struct errmsg msg = { "" };
    int rc = check_ready(snapshotter, request);

    if (rc == 0) {
        if (message->action !=
                GABION__SNAPSHOT_ACTION__SNAPSHOT_REPORT_MIRROR &&
            message->action != GABION__SNAPSHOT_ACTION__SNAPSHOT_SET_READER) {
            access_log_change(request->rpc);
        }
        rc = snapshot_change(snapshotter, message, &msg);
    }
    if (rc == 0) {
        repair_if_due(snapshotter); /* a deleted snapshot is gone on return */
        gabion__change_snapshot_reply__init(&reply);
        reply.snapshot = catalog_find(&snapshotter->catalog, message->id);
        rpc_reply(request->rpc, &reply.base, nullptr, 0, 0);
    } else {
        meta_reply_result(request->rpc, snapshotter->job.shard, rc,
                          msg.text[0] != '\0' ? msg.text : nullptr);
    }
}

static bool is_open_to_clients(const Gabion__ChangeSnapshotRequest *request)
{
    switch (request->action) {
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_HOLD:
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_RELEASE:
        return snapshot_open_hold_prefix(request->name) != nullptr;
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_REPORT_BACKUP:
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_FORGET_BACKUP:
        return request->backup != nullptr &&
               backup_job_is_of_client(request->backup);
    default:
        return false;
    }
}

static bool exceeds_role(struct rpc_request *rpc)
{
    struct rpc_caller caller;

    return rpc_request_caller(rpc, &caller) == 0 &&
           caller.role.kind == ROLE_CLIENT &&
           !is_open_to_clients(
               (const Gabion__ChangeSnapshotRequest *)rpc_request_message(rpc));
}

void snapshotter_serve(struct snapshotter *snapshotter, struct rpc_request *rpc)
{
    if (exceeds_role(rpc)) {
        meta_reply_error(rpc, EACCES, "only administrators may do that");
        return;
    }
    if (snapshotter == nullptr) {
        meta_reply_error(rpc, EINVAL, "snapshots are managed by shard 0");
        return;
    }
    if (shard_job_should_abort(snapshotter)) {
        meta_reply_not_leader(rpc, shard_leader_node(snapshotter->job.shard));
        return;
    }
    if (shard_job_enqueue(&snapshotter->job, rpc) != 0) {
        meta_reply_error(rpc, EBUSY, "too many snapshot commands are waiting");
    }
}

/* --------------------------------------------------------------- the worker */

static int64_t maintain(struct snapshotter *snapshotter)
{
    int64_t wait_ms;

    if (shard_job_should_abort(snapshotter)) {
        return WORKER_NO_TIMER;
    }
    if (catalog_load(&snapshotter->catalog) != 0) {
        return RETRY_MS;
    }
    if (snapshotter->catalog.list->version == 0) {
        return WORKER_NO_TIMER;
    }
    if (schedule_run(snapshotter, &wait_ms) != 0) {
        return RETRY_MS;
    }
    wait_ms += clock_mono_ms();
    repair_if_due(snapshotter);
    wait_ms = MIN(wait_ms, snapshotter->compare_ms) - clock_mono_ms();
    return MAX(wait_ms, 0);
}

/* worker_step: requests and schedules take turns. */
static int64_t step(void *context)
{
    struct snapshotter *snapshotter = context;
    struct shard_job_request request;
    int64_t wait_ms;

    if (shard_job_take(&snapshotter->job, 1, &request) > 0) {
        run_request(snapshotter, &request);
        worker_wake(&snapshotter->job.worker);
    }
    wait_ms = maintain(snapshotter);
    shard_calls_close(&snapshotter->calls);
    if (wait_ms != 0) {
        catalog_close(&snapshotter->catalog);
    }
    return wait_ms;
}

void snapshotter_wake(struct snapshotter *snapshotter)
{
    if (snapshotter != nullptr) {
        atomic_store(&snapshotter->may_differ, true);
        worker_wake(&snapshotter->job.worker);
    }
}

static int init_job(void *state)
{
    struct snapshotter *snapshotter = state;

    snapshotter->catalog.shard = snapshotter->job.shard;
    snapshotter->calls.rpc = snapshotter->job.host->rpc;
    snapshotter->calls.should_abort = shard_job_should_abort;
    snapshotter->calls.context = snapshotter;
    return 0;
}

static void close_job(void *state)
{
    struct snapshotter *snapshotter = state;

    catalog_close(&snapshotter->catalog);
    cluster_map_unref(snapshotter->map);
}

const struct shard_job_type snapshotter_job = {
    .name = "snapshotter",
    .size = sizeof(struct snapshotter),
    .lead = step,
    .follow = step,
    .init = init_job,
    .close = close_job,
};

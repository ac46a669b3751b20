#include "storaged/meta/service/meta_service.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "cluster/map/level_floor.h"
#include "cluster/meta/op_table.h"
#include "common/clock.h"
#include "common/container.h"
#include "common/log.h"
#include "common/op_flags.h"
#include "storaged/meta/jobs/dormancy.h"
#include "storaged/meta/jobs/object_copier.h"
#include "storaged/meta/jobs/reservations.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/service/meta_moves.h"
#include "storaged/meta/service/meta_service_impl.h"
#include "storaged/meta/session/lease_rules.h"
#include "storaged/meta/session/session_dormancy.h"
#include "storaged/meta/session/session_loader.h"

/* ------------------------------------------------------- committed entries */

/* Shard 0: pass on the cluster map that the database has. */
static void publish_map(struct meta_service *service)
{
    struct cluster_map *map = nullptr;
    int rc;

    if (service->map_news == nullptr || shard_number(service->shard) != 0) {
        return;
    }
    /* If the database is being replaced, the next leader publishes it. */
    rc = SHARD_QUERY(service->shard, meta_read_map, &map);
    if (rc == 0) {
        service->map_news(service->news_context, map);
        cluster_map_unref(map);
    } else if (rc != -ENOENT && rc != -EREMCHG) {
        log_error("cluster map not readable error=\"%s\"", err_text(rc));
    }
}

/* shard_config.leased: also called on followers. */
static void leased(void *context, const struct meta_lease_conflict *leased)
{
    struct meta_service *service = context;

    lease_service_block(service->lease_service, leased);
}

static void after_unblocking(struct meta_service *service, const Gabion__Op *)
{
    if (serves(service)) {
        txn_shard_wake(meta_submit_txns(service->submit));
    }
}

static void after_mark_objects(struct meta_service *service,
                               const Gabion__Op *op)
{
    healer_apply_marks(service->healer, op->mark_objects);
}

static void after_take_digest(struct meta_service *service,
                              const Gabion__Op *op)
{
    replica_compare_capture(service->compare, op->take_digest->comparison);
}

static void after_set_attr(struct meta_service *service, const Gabion__Op *op)
{
    if ((op->set_attr->valid & SET_ATTR_POLICY) != 0) {
        rewriter_urge(service->rewriter);
        coding_search_restart(service->codings);
    }
}

static void after_move_slots(struct meta_service *service, const Gabion__Op *op)
{
    coding_search_restart(service->codings);
    if (serves(service)) {
        feed_service_wake(service->feed);
        worker_wake(&service->reservations->worker);
        meta_moves_applied(service->shard, service->sessions,
                           service->lease_service, op->move_slots);
    }
}

static void after_migrate(struct meta_service *service, const Gabion__Op *op)
{
    log_info("shard database migrated shard=%" PRIu32 " level=%" PRIu32,
             shard_number(service->shard), op->migrate->feature_level);
}

static void after_set_map(struct meta_service *service, const Gabion__Op *)
{
    snapshotter_wake(service->snapshotter);
    publish_map(service);
}

typedef void (*after_cb)(struct meta_service *service, const Gabion__Op *op);

static after_cb after_of(const Gabion__Op *op)
{
    OP_RETURN_CELL(OP_ROWS, AFTER, nullptr);
}

/* Runs after each entry, and wakes the jobs that it may have created work for.
 */
static void applied(void *context, const Gabion__Batch *batch)
{
    struct meta_service *service = context;

    lease_service_applied(service->lease_service, batch);
    usage_service_wake(service->usage, batch);
    feed_service_applied(service->feed);
    reservations_applied(service->reservations);
    for (size_t i = 0; i < batch->n_op; i++) {
        after_cb after = after_of(batch->op[i]);

        if (after != nullptr) {
            after(service, batch->op[i]);
        }
        if (batch->op[i]->session != 0 && service->jobs.copier != nullptr) {
            object_copier_note_client(service->jobs.copier);
        }
        if (op_has(batch->op[i], OP_ORPHANS)) {
            worker_wake(&service->reaper->worker);
        }
        if (op_has(batch->op[i], OP_FREES)) {
            garbage_wake(service->garbage);
        }
    }
}

/* --------------------------------------------------------------- lifecycle */

/* Start serving as the leader. First a linearizable read confirms the
 * leadership and that all committed entries are applied. Then the database
 * reaches the cluster's feature level, and the apply thread loads the sessions.
 */
static void begin_to_serve(struct meta_service *service)
{
    uint64_t leads = __atomic_load_n(&service->leads, __ATOMIC_ACQUIRE);

    if (leads != 0 && !service->is_beginning) {
        service->is_beginning = true;
        service->begin_term = leads;
        shard_read(service->shard, &service->begin);
    }
}

static void begin_ready(struct shard_read *read, int rc)
{
    struct meta_service *service =
        CONTAINER_OF(read, struct meta_service, begin);

    service->begin_rc = rc;
    pool_task_post(&service->begin_task);
}

static void migration_done(struct shard_request *request)
{
    begin_ready(request->context, request->rc);
}

/* Return whether a migration was submitted, as it is for every new database.
 * It bypasses the admission, so a full disk does not refuse it. If it fails,
 * begin_step() starts over. */
static bool begin_migration(struct meta_service *service)
{
    struct cluster_map *map = service->view->map(service->view->context);
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__Op *ops[] = { &op };

    migrate.feature_level = level_floor_target(map);
    cluster_map_unref(map);
    if (migrate.feature_level <= shard_feature_level(service->shard)) {
        return false;
    }
    op.body_case = GABION__OP__BODY_MIGRATE;
    op.migrate = &migrate;
    service->is_beginning = true;
    service->migration = (struct shard_request){ .ops = ops,
                                                 .n_ops = 1,
                                                 .done = migration_done,
                                                 .context = &service->begin };
    shard_submit(service->shard, &service->migration);
    return true;
}

static void begin_step(struct pool_task *task)
{
    struct meta_service *service =
        CONTAINER_OF(task, struct meta_service, begin_task);
    uint64_t leads = __atomic_load_n(&service->leads, __ATOMIC_ACQUIRE);
    int rc = service->begin_rc;

    service->is_beginning = false;
    if (leads == 0) {
        return;
    }
    if (rc == 0 && leads == service->begin_term) {
        if (begin_migration(service)) {
            return;
        }
        rc = session_loader_run(service->shard, leads, service->sessions,
                                service->shared_leases);
    }
    if (rc != 0 || leads != service->begin_term) {
        begin_to_serve(service);
        return;
    }
    lease_service_lead(service->lease_service, true);
    meta_submit_lead(service->submit, true);
    service->jobs.term = leads;
    log_info("this node now leads metadata shard=%" PRIu32 " term=%" PRIu64,
             shard_number(service->shard), leads);
    worker_wake(&service->reaper->worker);
    garbage_wake(service->garbage);
    snapshotter_wake(service->snapshotter);
    healer_wake(service->healer);
    usage_service_wake(service->usage, nullptr);
    feed_service_wake(service->feed);
    rewriter_wake(service->rewriter);
    cleaner_wake(service->cleaner);
    coding_search_restart(service->codings);
    worker_wake(&service->reservations->worker);
}

/* shard_config.led: on the apply thread. */
static void led(void *context, bool leads, uint64_t term)
{
    struct meta_service *service = context;

    service->jobs.term = 0;
    __atomic_store_n(&service->leads, leads ? term : 0, __ATOMIC_RELEASE);
    meta_submit_lead(service->submit, false);
    lease_service_lead(service->lease_service, false);
    meta_pause_end(service->pause);
    feed_service_wake(service->feed);
    if (!leads) {
        sessions_clear(service->sessions);
    } else {
        publish_map(service);
        begin_to_serve(service);
    }
}

/* shard_jobs.has_room */
static bool has_room(void *context, uint64_t size)
{
    struct meta_service *service = context;

    return meta_admission_take_bytes(service->admission, size) == 0;
}

/* shard_jobs.is_recalling */
static bool is_recalling(void *context)
{
    struct meta_service *service = context;
    uint64_t ticket = 0;

    return shared_leases_check(service->shared_leases, SHARED_LEASES_LISTENER,
                               &ticket) == -EAGAIN;
}

/* shard_jobs.reply_after_recalls */
static void reply_after_recalls(void *context,
                                struct rpc_request *rpc,
                                const ProtobufCMessage *reply)
{
    struct meta_service *service = context;

    lease_service_reply(service->lease_service, SHARED_LEASES_LISTENER, rpc,
                        reply);
}

/* sessions_change_cb */
static void sessions_changed(void *context)
{
    struct meta_service *service = context;

    worker_wake(&service->dormancy->worker);
    worker_wake(&service->reaper->worker);
}

static int jobs_new(struct meta_service *service,
                    const struct meta_service_config *config)
{
    const struct pin_guard_config pins = { config->rpc, config->view,
                                           meta_methods_submit, service };
    struct shard_jobs *jobs = &service->jobs;

    *jobs = (struct shard_jobs){ .shard = service->shard,
                                 .sessions = service->sessions,
                                 .rpc = config->rpc,
                                 .view = config->view,
                                 .instances = config->instances,
                                 .copier = config->copier,
                                 .deletions = config->deletions,
                                 .keys = config->keys,
                                 .time = config->time,
                                 .node = config->node,
                                 .has_room = has_room,
                                 .is_recalling = is_recalling,
                                 .reply_after_recalls = reply_after_recalls,
                                 .context = service };
    service->reaper = shard_job_new(jobs, &reaper_job);
    service->dormancy = shard_job_new(jobs, &dormancy_job);
    sessions_on_change(service->sessions, sessions_changed, service);
    service->garbage = shard_job_new(jobs, &garbage_job);
    service->healer = shard_job_new(jobs, &healer_job);
    service->rewriter = shard_job_new(jobs, &rewriter_job);
    service->cleaner = shard_job_new(jobs, &cleaner_job);
    service->codings = shard_job_new(jobs, &coding_search_job);
    service->reservations = shard_job_new(jobs, &reservations_job);
    if (service->reservations != nullptr) {
        healer_connect(service->healer, &service->reservations->worker);
        cleaner_connect(
            service->cleaner, rewriter_get_mover(service->rewriter),
            &(struct freeing){ .reaper = service->reaper,
                               .reservations = service->reservations,
                               .garbage = service->garbage });
    }
    service->checker = shard_job_new(jobs, &checker_job);
    service->usage = shard_job_new(jobs, &usage_service_job);
    service->feed = shard_job_new(jobs, &feed_service_job);
    service->closes = shard_job_new(jobs, &close_probe_job);
    service->compare = shard_job_new(jobs, &replica_compare_job);
    if (shard_number(service->shard) == 0) {
        service->planner = shard_job_new(jobs, &planner_job);
        service->snapshotter = shard_job_new(jobs, &snapshotter_job);
    }
    meta_reads_set_jobs(service->reads, service->healer, service->rewriter,
                        service->codings, config->keys);
    return jobs->rc != 0 ? jobs->rc : pin_guard_new(&pins, &service->pins);
}

static uint64_t log_room(void *context)
{
    struct meta_service *service = context;

    return meta_admission_log_room(service->admission);
}

static int admission_new(struct meta_service *service,
                         const struct meta_service_config *config)
{
    const struct meta_admission_config admission = {
        service->shard,  config->shard.path,     config->reserve,
        config->resign,  config->resign_context, config->followers,
        config->n_shards
    };

    return meta_admission_new(&admission, &service->admission);
}

static int submit_new(struct meta_service *service,
                      const struct meta_service_config *config)
{
    struct meta_submit_config submit = {
        service->shard,         config->time, service->sessions,
        service->admission,     config->txns, service->shared_leases,
        service->lease_service, config->view
    };

    return meta_submit_new(&submit, &service->submit);
}

/* Create the components that depend on the shard. */
static int parts_new(struct meta_service *service,
                     const struct meta_service_config *config)
{
    int rc = admission_new(service, config);

    if (rc == 0) {
        rc = sessions_new(service->expiry_ms,
                          config->mono_ms != nullptr ? config->mono_ms
                                                     : clock_mono_ms,
                          &service->sessions);
    }
    if (rc == 0) {
        session_loader_connect(service->sessions, service->shared_leases);
        rc = lease_service_new(service->shard, service->sessions,
                               service->shared_leases, config->channels,
                               &service->lease_service);
    }
    if (rc == 0) {
        rc = submit_new(service, config);
    }
    if (rc == 0) {
        lease_service_set_timer(service->lease_service,
                                meta_submit_txns(service->submit));
        rc = meta_reads_new(service->shard, meta_submit_txns(service->submit),
                            service->shared_leases, service->lease_service,
                            config->view, &service->reads);
    }
    if (rc == 0) {
        rc = meta_pause_new(service->shard, meta_submit_txns(service->submit),
                            &service->pause);
    }
    return rc != 0 ? rc : jobs_new(service, config);
}

int meta_service_new(const struct meta_service_config *config,
                     struct meta_service **ret_service,
                     struct errmsg *msg)
{
    struct meta_service *service = calloc(1, sizeof *service);
    struct shard_config shard = config->shard;
    int rc;

    if (service == nullptr) {
        errmsg_set(msg, "out of memory");
        return -ENOMEM;
    }
    service->view = config->view;
    service->time = config->time;
    service->expiry_ms =
        config->expiry_ms != 0 ? config->expiry_ms : META_EXPIRY_MS;
    service->map_news = config->map_news;
    service->news_context = config->news_context;
    service->begin.ready = begin_ready;
    shard.applied = applied;
    shard.leased = leased;
    shard.led = led;
    shard.log_room = log_room;
    shard.reserve = config->reserve;
    shard.context = service;
    pool_task_init(&service->begin_task, shard.host->appliers, shard.id.shard,
                   begin_step);
    rc = shared_leases_new(clock_mono_ms, &service->shared_leases);
    if (rc == 0) {
        shard.observer = lease_rules_observer(service->shared_leases);
        rc = shard_new(&shard, &service->shard);
    }
    if (rc == 0) {
        rc = parts_new(service, config);
    }
    if (rc < 0) {
        errmsg_set(msg, "metadata service: %s", err_text(rc));
        meta_service_free(service);
        return rc;
    }
    *ret_service = service;
    return 0;
}

void meta_service_free(struct meta_service *service)
{
    if (service == nullptr) {
        return;
    }
    pin_guard_free(service->pins);
    shard_jobs_free(&service->jobs);
    meta_submit_free(service->submit);
    meta_pause_free(service->pause);
    meta_reads_free(service->reads);
    lease_service_free(service->lease_service);
    shard_free(service->shard);
    shared_leases_free(service->shared_leases);
    sessions_free(service->sessions);
    meta_admission_free(service->admission);
    free(service);
}

int meta_service_start(struct meta_service *service,
                       const struct raft_saved *first,
                       struct errmsg *msg)
{
    int rc = shard_start(service->shard, first, msg);

    return rc != 0 ? rc : shard_jobs_start(&service->jobs);
}

/* Stop the background jobs, which use the shard. */
static void stop_users(struct meta_service *service)
{
    pin_guard_stop(service->pins);
    shard_jobs_stop(&service->jobs);
}

static void stop_rest(struct meta_service *service)
{
    __atomic_store_n(&service->leads, 0, __ATOMIC_RELEASE);
    pool_task_cancel(&service->begin_task);
    lease_service_lead(service->lease_service, false);
    meta_submit_free(service->submit);
    service->submit = nullptr;
}

void meta_service_stop(struct meta_service *service)
{
    stop_users(service);
    shard_stop(service->shard);
    stop_rest(service);
}

int meta_service_leave(struct meta_service *service)
{
    int rc;

    stop_users(service);
    rc = shard_leave(service->shard);
    stop_rest(service);
    return rc;
}

int meta_service_get_stats(struct meta_service *service,
                           Gabion__ShardStatsReply **ret_reply)
{
    return meta_reads_get_stats(service->reads, ret_reply);
}

struct usage_service *meta_service_usage(struct meta_service *service)
{
    return service->usage;
}

struct shard *meta_service_shard(struct meta_service *service)
{
    return service->shard;
}

#include "storaged/block/service/block_service.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "cluster/validate/validate.h"
#include "common/checksum.h"
#include "common/clock.h"
#include "common/container.h"
#include "common/log.h"
#include "common/rpc/express/express_payload.h"
#include "common/rpc/rpc_metrics.h"
#include "common/text/path.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"
#include "proto/block.pb-c.h"
#include "proto/services.pb-c.h"
#include "proto/space.pb-c.h"
#include "storaged/block/block_aside.h"
#include "storaged/block/block_compact.h"
#include "storaged/block/direct_buf.h"
#include "storaged/block/direct_io.h"
#include "storaged/block/disk_scheduler.h"
#include "storaged/block/service/background_gets.h"
#include "storaged/block/service/block_list.h"
#include "storaged/block/service/block_service_state.h"
#include "storaged/block/service/get_request.h"
#include "storaged/block/service/read_ahead.h"
#include "storaged/block/service/request_job.h"

constexpr unsigned DELETE_OBJECTS_MAX = 1024;

/* Minimum interval between log messages about invalid requests. */
constexpr int REFUSED_PERIOD_MS = 60000;

/* After a put has blocked a poller for PUT_SLOW_MS, puts go to the thread pool
 * for PUT_AVOID_MS. */
constexpr int PUT_SLOW_MS = 5;
constexpr int PUT_AVOID_MS = 1000;

/* Deletions that wait together share one sync. */
constexpr unsigned DELETE_THREADS = 16;

/* A put that does not fit waits at most this long while space is being freed.
 */
constexpr int ROOM_MS = 2000;
constexpr int ROOM_POLL_MS = 10;

struct room_job {
    struct pool_job job;           /* first */
    struct block_service *service; /* borrowed */
    struct rpc_request *put;       /* owned, or NULL */
    int64_t until_ms;
};

/* A SyncBlocks request that waits for the next sync. */
struct sync_waiter {
    struct rpc_request *request; /* owned */
    struct sync_waiter *next;    /* owned */
};

int32_t block_outcome_error(struct block_service *service,
                            const struct rpc_request *request,
                            const struct outcome *outcome)
{
    uint64_t n_dropped;

    if ((outcome->rc == -EINVAL || outcome->rc == -ESTALE) &&
        log_limit_allow(&service->refused, REFUSED_PERIOD_MS, &n_dropped) !=
            0) {
        log_warn("request refused method=%s detail=\"%s\" more=%" PRIu64,
                 path_last_name(rpc_request_method(request)->path),
                 outcome->msg.text, n_dropped);
    }
    return -outcome->rc;
}

/* protobuf-c needs a non-const pointer, but does not write to it. */
char *block_outcome_detail(struct outcome *outcome)
{
    if (outcome->rc < 0 && outcome->msg.text[0] == '\0') {
        errmsg_set(&outcome->msg, "%s", err_text(outcome->rc));
    }
    return outcome->msg.text;
}

int block_service_check_cluster(const struct block_service *service,
                                uint64_t cluster,
                                struct errmsg *msg)
{
    if (cluster == service->cluster) {
        return 0;
    }
    errmsg_set(msg,
               "this node belongs to cluster %016" PRIx64
               ", but the request is for cluster %016" PRIx64,
               service->cluster, cluster);
    return -ESTALE;
}

/* ------------------------------------------------------------------- puts */

static int check_put(const struct block_service *service,
                     const struct rpc_request *request,
                     struct block_key *ret_key,
                     struct errmsg *msg)
{
    const Gabion__PutBlockRequest *message =
        (const void *)rpc_request_message(request);
    int rc = block_service_check_cluster(service, message->cluster, msg);

    if (rc == 0) {
        rc = validate_block_key(message->key, ret_key, msg);
    }
    if (rc < 0) {
        return rc;
    }
    if (message->length == 0 || message->length > BLOCK_LENGTH_MAX ||
        message->length != rpc_request_payload_size(request)) {
        errmsg_set(msg, "invalid block length %u with %zu bytes of data",
                   message->length, rpc_request_payload_size(request));
        return -EINVAL;
    }
    if (message->n_checksum != checksum_units(message->length)) {
        errmsg_set(msg, "invalid number of checksums: %zu for %u bytes",
                   message->n_checksum, message->length);
        return -EINVAL;
    }
    return 0;
}

static struct outcome try_put(struct block_service *service,
                              struct rpc_request *request,
                              bool is_direct)
{
    const Gabion__PutBlockRequest *message =
        (const void *)rpc_request_message(request);
    struct outcome outcome = { 0, { "" } };
    struct block_payload payload = { .length = message->length,
                                     .checksums = message->checksum };
    struct block_key key;

    outcome.rc = check_put(service, request, &key, &outcome.msg);
    if (outcome.rc == 0) {
        payload.stream = message->stream;
        payload.n_iov = rpc_request_payload_iov(request, &payload.iov);
        outcome.rc =
            message->makes_room
                ? block_store_put_using_reserve(service->store, &key, &payload)
            : is_direct ? block_store_put_direct(service->store, &key, &payload)
                        : block_store_put(service->store, &key, &payload);
    }
    if (outcome.rc == -ENOSPC && message->is_reserved) {
        outcome.rc = block_aside_put(service->store, &key, &payload);
    }
    return outcome;
}

static void reply_put(struct block_service *service,
                      struct rpc_request *request,
                      struct outcome *outcome)
{
    Gabion__PutBlockReply reply;

    gabion__put_block_reply__init(&reply);
    reply.error = block_outcome_error(service, request, outcome);
    reply.detail = block_outcome_detail(outcome);
    reply.instance = block_store_instance(service->store);
    rpc_reply(request, &reply.base, nullptr, 0, 0);
}

static void run_room_job(struct pool_job *pool_job)
{
    struct room_job *job = (struct room_job *)pool_job;
    struct block_service *service = job->service;
    struct backoff backoff = backoff_until(job->until_ms, ROOM_POLL_MS);
    struct outcome outcome = { -ENOSPC, { "" } };
    int rc;

    do {
        rc = clock_mono_ms() < job->until_ms
                 ? block_compact_urgently(service->store)
                 : -ETIMEDOUT;
        if (job->put != nullptr) {
            outcome = try_put(service, job->put, false);
        }
    } while (outcome.rc == -ENOSPC &&
             (rc == 0 || (rc == -EAGAIN && backoff_wait(&backoff) == 0)));
    if (job->put != nullptr) {
        reply_put(service, job->put, &outcome);
    } else {
        service->is_making_room = false;
    }
    free(job);
}

/* Have the store compacted until `put` fits, and then reply to it. Without a
 * put, go on while there is waste. Returns false for lack of memory. */
static bool make_room(struct block_service *service, struct rpc_request *put)
{
    struct room_job *job = malloc(sizeof *job);

    if (job == nullptr) {
        return false;
    }
    *job = (struct room_job){
        .job = { .run = run_room_job },
        .service = service,
        .put = put,
        .until_ms = clock_mono_ms() + (put != nullptr ? ROOM_MS : ROOM_MS / 4),
    };
    thread_pool_submit(service->room, &job->job);
    return true;
}

static void put_block(struct block_service *service,
                      struct rpc_request *request,
                      bool is_direct)
{
    struct outcome outcome = try_put(service, request, is_direct);

    if (outcome.rc != -ENOSPC || !make_room(service, request)) {
        reply_put(service, request, &outcome);
    }
}

static void serve_put(struct rpc_request *request, void *context)
{
    put_block(context, request, false);
}

static void serve_direct_put(struct rpc_request *request, void *context)
{
    struct block_service *service = context;

    put_block(service, request, true);
    service->n_direct--;
}

/* ------------------------------------------------------------------ syncs */

static void reply_sync(struct block_service *service,
                       struct rpc_request *request,
                       struct outcome *outcome)
{
    Gabion__SyncBlocksReply reply;

    gabion__sync_blocks_reply__init(&reply);
    reply.error = block_outcome_error(service, request, outcome);
    reply.detail = block_outcome_detail(outcome);
    reply.instance = block_store_instance(service->store);
    rpc_reply(request, &reply.base, nullptr, 0, 0);
}

/* Run one sync for all requests that are waiting now. */
static void run_sync(struct pool_job *job)
{
    struct block_service *service =
        CONTAINER_OF(job, struct block_service, sync_job);
    struct outcome outcome = { 0, { "" } };
    struct sync_waiter *waiters;

    (void)pthread_mutex_lock(&service->lock);
    waiters = service->waiters;
    service->waiters = nullptr;
    (void)pthread_mutex_unlock(&service->lock);
    outcome.rc = block_store_sync(service->store);
    while (waiters != nullptr) {
        struct sync_waiter *waiter = waiters;

        waiters = waiter->next;
        reply_sync(service, waiter->request, &outcome);
        free(waiter);
    }
}

static void wait_for_sync(struct block_service *service,
                          struct rpc_request *request)
{
    struct sync_waiter *waiter = malloc(sizeof *waiter);
    bool is_first;

    if (waiter == nullptr) {
        rpc_reject(request, -ENOMEM, "out of memory");
        return;
    }
    (void)pthread_mutex_lock(&service->lock);
    is_first = service->waiters == nullptr;
    *waiter = (struct sync_waiter){ request, service->waiters };
    service->waiters = waiter;
    (void)pthread_mutex_unlock(&service->lock);
    if (is_first) {
        thread_pool_submit(service->syncs, &service->sync_job);
    }
}

/* -------------------------------------------------------------- deletions */

static int delete_objects(struct block_service *service,
                          const Gabion__DeleteObjectsRequest *message,
                          uint64_t *ret_n_blocks,
                          struct errmsg *msg)
{
    struct object_id objects[DELETE_OBJECTS_MAX];
    int rc = block_service_check_cluster(service, message->cluster, msg);

    if (rc < 0) {
        return rc;
    }
    if (message->n_object > DELETE_OBJECTS_MAX) {
        errmsg_set(msg, "too many objects: %zu, the limit is %u",
                   message->n_object, DELETE_OBJECTS_MAX);
        return -EINVAL;
    }
    for (size_t i = 0; i < message->n_object; i++) {
        if (message->object[i].len != OBJECT_ID_SIZE) {
            errmsg_set(msg, "invalid object id of %zu bytes",
                       message->object[i].len);
            return -EINVAL;
        }
        object_id_decode(message->object[i].data, &objects[i]);
    }
    return block_store_delete_objects(service->store, objects,
                                      message->n_object, ret_n_blocks);
}

static void serve_delete(struct rpc_request *request, void *context)
{
    struct block_service *service = context;
    struct outcome outcome = { 0, { "" } };
    Gabion__DeleteObjectsReply reply;

    gabion__delete_objects_reply__init(&reply);
    outcome.rc =
        delete_objects(service, (const void *)rpc_request_message(request),
                       &reply.n_blocks, &outcome.msg);
    reply.error = block_outcome_error(service, request, &outcome);
    reply.detail = block_outcome_detail(&outcome);
    rpc_reply(request, &reply.base, nullptr, 0, 0);
}

/* ------------------------------------------------------------------ lists */

static void serve_list(struct rpc_request *request, void *context)
{
    struct block_service *service = context;
    const Gabion__ListBlocksRequest *message =
        (const void *)rpc_request_message(request);
    struct outcome outcome = { 0, { "" } };
    struct block_list list = { nullptr, nullptr, nullptr, 0 };
    Gabion__ListBlocksReply reply;

    gabion__list_blocks_reply__init(&reply);
    outcome.rc =
        block_service_check_cluster(service, message->cluster, &outcome.msg);
    if (outcome.rc == 0) {
        outcome.rc =
            block_list_read(service->store, message, &list, &outcome.msg);
    }
    reply.error = block_outcome_error(service, request, &outcome);
    reply.detail = block_outcome_detail(&outcome);
    reply.n_block = list.n;
    reply.block = list.infos;
    reply.more = outcome.rc == 0 && list.n == message->limit;
    rpc_reply(request, &reply.base, nullptr, 0, 0);
    block_list_close(&list);
}

/* ----------------------------------------------------------- verification */

static void serve_verify(struct rpc_request *request, void *context)
{
    struct block_service *service = context;
    const Gabion__VerifyBlockRequest *message =
        (const void *)rpc_request_message(request);
    struct outcome outcome = { 0, { "" } };
    Gabion__VerifyBlockReply reply;
    struct block_key key;

    gabion__verify_block_reply__init(&reply);
    outcome.rc =
        block_service_check_cluster(service, message->cluster, &outcome.msg);
    if (outcome.rc == 0) {
        outcome.rc = validate_block_key(message->key, &key, &outcome.msg);
    }
    if (outcome.rc == 0) {
        outcome.rc = get_request_verify(service, &key);
    }
    reply.error = block_outcome_error(service, request, &outcome);
    reply.detail = block_outcome_detail(&outcome);
    rpc_reply(request, &reply.base, nullptr, 0, 0);
}

/* ------------------------------------------------------------- statistics */

/* A failed store must not count as redundancy, unless its disk is only full. */
static int get_stats(struct block_service *service,
                     struct block_store_stats *ret_stats,
                     struct errmsg *msg)
{
    struct errmsg why = { "" };
    int rc = block_store_check_files(service->store, &why);

    if (rc != 0 && rc != -ENOSPC && rc != -EDQUOT) {
        *msg = why;
        return -EIO;
    }
    rc = block_store_stats(service->store, ret_stats);
    /* A writer that waits for space polls these figures. */
    if (rc == 0 && block_compact_is_urgent(ret_stats) &&
        !atomic_exchange(&service->is_making_room, true) &&
        !make_room(service, nullptr)) {
        service->is_making_room = false;
    }
    return rc;
}

static void set_instances(struct block_service *service,
                          Gabion__NodeStatsReply *reply)
{
    int64_t now_ms = clock_mono_ms();
    int64_t first_ms = 0;
    uint64_t n_forgotten = service->n_forgotten;
    struct block_history history;

    if (!atomic_compare_exchange_strong(&service->first_stats_ms, &first_ms,
                                        now_ms) &&
        first_ms < now_ms) {
        reply->serving_ms = (uint64_t)(now_ms - first_ms);
    }
    block_store_get_history(service->store, &history);
    reply->instance = block_store_instance(service->store) + n_forgotten;
    reply->log_end = history.log_end;
    if (n_forgotten == 0) {
        reply->previous_instance =
            block_store_previous_instance(service->store);
        reply->last_instance = history.last_instance;
        reply->intact_end = history.intact_end;
    }
}

void block_service_forget_history(struct block_service *service)
{
    service->n_forgotten++;
}

static void serve_stats(struct rpc_request *request, void *context)
{
    struct block_service *service = context;
    const Gabion__NodeStatsRequest *message =
        (const void *)rpc_request_message(request);
    struct outcome outcome = { 0, { "" } };
    struct block_store_stats stats;
    struct errmsg conf_warning;
    Gabion__NodeStatsReply reply;

    gabion__node_stats_reply__init(&reply);
    outcome.rc =
        block_service_check_cluster(service, message->cluster, &outcome.msg);
    if (outcome.rc == 0 && !message->instance_only) {
        outcome.rc = get_stats(service, &stats, &outcome.msg);
    }
    if (outcome.rc == 0) {
        reply.node = service->node;
        set_instances(service, &reply);
    }
    if (outcome.rc == 0 && !message->instance_only) {
        reply.total = stats.total;
        reply.available = stats.available;
        reply.compaction_room = stats.headroom;
        reply.used = stats.used;
        reply.filesystem = stats.filesystem;
        reply.n_blocks = stats.n_blocks;
        reply.block_bytes = stats.block_bytes;
        reply.put_bytes = stats.counts.put_bytes;
        reply.get_bytes = stats.counts.get_bytes;
        reply.incarnation = service->incarnation;
        reply.now_ns = clock_local_ns();
        reply.n_held_orphans =
            service->n_held_orphans != nullptr ? *service->n_held_orphans : 0;
        (void)pthread_mutex_lock(&service->lock);
        conf_warning = service->conf_warning;
        (void)pthread_mutex_unlock(&service->lock);
        reply.conf_warning = conf_warning.text;
        if (service->send_stats != nullptr) {
            service->send_stats(service->stats_context, request, &reply);
            return;
        }
    }
    reply.error = block_outcome_error(service, request, &outcome);
    reply.detail = block_outcome_detail(&outcome);
    rpc_reply(request, &reply.base, nullptr, 0, 0);
}

static void serve_set_aside(struct rpc_request *request, void *context)
{
    struct block_service *service = context;
    const Gabion__SetAsideRequest *message =
        (const void *)rpc_request_message(request);
    Gabion__SetAsideReply reply;
    struct outcome outcome = { 0, { "" } };
    struct block_aside_result result = { 0 };

    gabion__set_aside_reply__init(&reply);
    outcome.rc = message->owner < SHARDS_MAX && message->size <= SET_ASIDE_MAX
                     ? block_service_check_cluster(service, message->cluster,
                                                   &outcome.msg)
                     : -EINVAL;
    if (outcome.rc == 0) {
        outcome.rc =
            block_aside_set(service->store, message->owner,
                            (struct set_aside_request){
                                message->term, message->serial, message->size },
                            &result);
    }
    reply.error = block_outcome_error(service, request, &outcome);
    reply.detail = block_outcome_detail(&outcome);
    reply.filesystem = result.filesystem;
    reply.is_overdrawn = result.is_overdrawn;
    rpc_reply(request, &reply.base, nullptr, 0, 0);
}

/* --------------------------------------------------------------- handlers */

static void count_load(struct block_service *service, bool is_background)
{
    if (!is_background) {
        disk_scheduler_note_request(block_store_scheduler(service->store));
    }
}

void block_service_on_stats(struct block_service *service,
                            block_service_stats_cb *send,
                            void *context)
{
    service->send_stats = send;
    service->stats_context = context;
}

void block_service_set_conf_warning(struct block_service *service,
                                    const char *warning)
{
    LOCK_GUARD(&service->lock);
    errmsg_set(&service->conf_warning, "%s", warning);
}

void block_service_report_alarm(struct block_service *service,
                                const _Atomic uint64_t *n_held_orphans)
{
    service->n_held_orphans = n_held_orphans;
}

void block_service_on_damage(struct block_service *service,
                             void (*damaged)(void *context),
                             void *context)
{
    service->damaged = damaged;
    service->damaged_context = context;
}

/* A thread switch adds a fifth to the time of a put, and a buffered write
 * rarely blocks, so the poller serves puts itself. If one does block, the disk
 * is saturated, and puts go to the thread pool for a while. They also do
 * while a direct put may hold the kernel's lock of the file, or a sync is due.
 */
static void on_put(struct rpc_request *request, void *context)
{
    const Gabion__PutBlockRequest *message =
        (const void *)rpc_request_message(request);
    struct block_service *service = context;
    int64_t start_ms = clock_mono_ms();
    int64_t end_ms;

    count_load(service, message->keeper);
    if (direct_io_suits_put(service->store, message->length)) {
        service->n_direct++;
        if (!request_job_submit(service->direct, request, serve_direct_put,
                                service)) {
            service->n_direct--;
        }
        return;
    }
    if (service->n_direct > 0 || block_store_is_sync_due(service->store) ||
        start_ms < __atomic_load_n(&service->slow_until_ms, __ATOMIC_RELAXED)) {
        (void)request_job_submit(service->transfers, request, serve_put,
                                 service);
        return;
    }
    serve_put(request, service);
    end_ms = clock_mono_ms();
    if (end_ms - start_ms >= PUT_SLOW_MS) {
        __atomic_store_n(&service->slow_until_ms, end_ms + PUT_AVOID_MS,
                         __ATOMIC_RELAXED);
    }
}

static void on_get(struct rpc_request *request, void *context)
{
    const Gabion__GetBlockRequest *message =
        (const void *)rpc_request_message(request);
    struct block_service *service = context;

    count_load(service, message->keeper);
    if (message->keeper) {
        background_gets_submit(service->gets, request);
    } else {
        get_request_start(service, request);
    }
}

static void on_sync(struct rpc_request *request, void *context)
{
    const Gabion__SyncBlocksRequest *message =
        (const void *)rpc_request_message(request);
    struct block_service *service = context;
    struct outcome outcome = { 0, { "" } };

    outcome.rc =
        block_service_check_cluster(service, message->cluster, &outcome.msg);
    if (outcome.rc < 0) {
        reply_sync(service, request, &outcome);
        return;
    }
    count_load(service, message->keeper);
    wait_for_sync(service, request);
}

static void on_delete(struct rpc_request *request, void *context)
{
    struct block_service *service = context;

    (void)request_job_submit(service->deletes, request, serve_delete, service);
}

static void on_list(struct rpc_request *request, void *context)
{
    struct block_service *service = context;

    (void)request_job_submit(service->admin, request, serve_list, service);
}

static void on_verify(struct rpc_request *request, void *context)
{
    struct block_service *service = context;

    (void)request_job_submit(service->admin, request, serve_verify, service);
}

static void on_set_aside(struct rpc_request *request, void *context)
{
    struct block_service *service = context;

    (void)request_job_submit(service->stats, request, serve_set_aside, service);
}

static void on_stats(struct rpc_request *request, void *context)
{
    const Gabion__NodeStatsRequest *message =
        (const void *)rpc_request_message(request);
    struct block_service *service = context;

    if (message->clock_only && message->cluster == service->cluster &&
        service->send_stats != nullptr) {
        Gabion__NodeStatsReply reply;

        gabion__node_stats_reply__init(&reply);
        reply.now_ns = clock_local_ns();
        service->send_stats(service->stats_context, request, &reply);
    } else if (message->instance_only) {
        serve_stats(request, service);
    } else {
        (void)request_job_submit(service->stats, request, serve_stats, service);
    }
}

int block_service_new(const struct block_service_options *options,
                      struct block_service **ret_service)
{
    struct block_service *service = calloc(1, sizeof *service);
    int rc;

    if (service == nullptr) {
        return -ENOMEM;
    }
    service->store = options->store;
    service->cluster = options->cluster;
    service->node = options->node;
    service->incarnation = options->incarnation;
    service->sync_job.run = run_sync;
    (void)pthread_mutex_init(&service->lock, nullptr);
    rc = thread_pool_new("block-io",
                         options->n_threads > 0 ? options->n_threads
                                                : BLOCK_SERVICE_THREADS,
                         &service->transfers);
    if (rc == 0) {
        rc = background_gets_new(service->store, get_request_serve, service,
                                 &service->gets);
    }
    if (rc == 0) {
        rc = thread_pool_new("block-direct", 1, &service->direct);
    }
    if (rc == 0) {
        rc = read_ahead_new(service->store, get_request_finish, service,
                            &service->ahead);
    }
    if (rc == 0) {
        rc = thread_pool_new("block-sync", 1, &service->syncs);
    }
    if (rc == 0) {
        rc = thread_pool_new_shared("block-admin", 1, &service->admin);
    }
    if (rc == 0) {
        rc = thread_pool_new_shared("block-delete", DELETE_THREADS,
                                    &service->deletes);
    }
    if (rc == 0) {
        rc = thread_pool_new_shared("block-stats", 1, &service->stats);
    }
    if (rc == 0) {
        rc = thread_pool_new_shared("block-room", 1, &service->room);
    }
    if (rc < 0) {
        block_service_free(service);
        return rc;
    }
    *ret_service = service;
    return 0;
}

void block_service_bind(struct block_service *service,
                        struct rpc_bindings *bindings)
{
    RPC_BIND_ALL(bindings, RPCS_OF_BLOCK_SERVICE, service);
    express_payload_place(&rpc_block_put_block, direct_buf_place);
}

void block_service_free(struct block_service *service)
{
    if (service == nullptr) {
        return;
    }
    background_gets_free(service->gets);
    thread_pool_free(service->direct);
    read_ahead_free(service->ahead);
    thread_pool_free(service->transfers);
    thread_pool_free(service->syncs);
    thread_pool_free(service->admin);
    thread_pool_free(service->deletes);
    thread_pool_free(service->stats);
    thread_pool_free(service->room); /* the others submit to it */
    (void)pthread_mutex_destroy(&service->lock);
    free(service);
}

#include "storaged/block/service/block_service.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "common/checksum.h"
#include "common/clock.h"
#include "common/container.h"
#include "common/log.h"
#include "proto/block.pb-c.h"
#include "proto/validate.h"
#include "storaged/block/block_span.h"
#include "storaged/block/direct_io.h"
#include "storaged/block/disk_scheduler.h"
#include "storaged/block/service/background_gets.h"
#include "storaged/block/service/block_list.h"
#include "storaged/block/service/more_ranges.h"
#include "storaged/block/service/read_ahead.h"
#include "storaged/block/service/request_job.h"

#define DELETE_OBJECTS_MAX 1024u

/* Minimum interval between log messages about invalid requests. */
#define REFUSED_PERIOD_MS 60000

/* After a put has blocked a poller for PUT_SLOW_MS, puts go to the thread pool
 * for PUT_AVOID_MS. */
#define PUT_SLOW_MS  5
#define PUT_AVOID_MS 1000

/* Deletions that wait together share one sync. */
#define DELETE_THREADS 16u

#define N_METHODS 7u

struct block_service {
    struct block_store *store;     /* borrowed */
    struct read_ahead *ahead;      /* owned */
    uint64_t cluster;              /* id */
    uint32_t node;                 /* id */
    uint64_t incarnation;          /* of the data directory */
    struct background_gets *gets;  /* owned */
    struct thread_pool *transfers; /* owned: puts and gets */
    struct thread_pool *syncs;     /* owned: one thread */
    struct thread_pool *deletes;   /* owned */
    struct thread_pool *stats;     /* owned: one thread */
    struct thread_pool *admin;  /* owned: one thread for all other requests */
    int64_t slow_until_ms;      /* atomic: until then pollers do no puts */
    struct thread_pool *direct; /* owned: one thread for direct puts */
    atomic_uint n_direct;       /* puts in that pool */
    block_service_stats_cb *send_stats; /* may be NULL */
    void *stats_context;                /* borrowed */
    _Atomic int64_t first_stats_ms; /* of the first NodeStats reply; 0: none */
    const _Atomic uint64_t *n_held_orphans; /* borrowed; may be NULL */
    void (*damaged)(void *context);         /* see block_service_on_damage() */
    void *damaged_context;                  /* borrowed */
    struct log_limit refused;               /* limits warnings about requests */
    struct pool_job sync_job;    /* in `syncs` while there are waiters */
    pthread_mutex_t lock;        /* guards what follows */
    struct sync_waiter *waiters; /* owned: for the next sync */
    struct errmsg conf_warning;
    struct rpc_method methods[N_METHODS];
};

/* A SyncBlocks request that waits for the next sync. */
struct sync_waiter {
    struct rpc_request *request; /* owned */
    struct sync_waiter *next;    /* owned */
};

/* The result and the error text that every reply contains. */
struct outcome {
    int rc;            /* 0 or negative errno */
    struct errmsg msg; /* "": the usual text of rc */
};

static int32_t outcome_error(struct block_service *service,
                             const char *method,
                             const struct outcome *outcome)
{
    uint64_t n_dropped;

    if ((outcome->rc == -EINVAL || outcome->rc == -ESTALE) &&
        log_limit_allow(&service->refused, REFUSED_PERIOD_MS, &n_dropped) !=
            0) {
        log_warn("request refused method=%s detail=\"%s\" more=%" PRIu64,
                 method, outcome->msg.text, n_dropped);
    }
    return -outcome->rc;
}

/* protobuf-c needs a non-const pointer, but does not write to it. */
static char *outcome_detail(struct outcome *outcome)
{
    if (outcome->rc < 0 && outcome->msg.text[0] == '\0') {
        errmsg_set(&outcome->msg, "%s", err_text(outcome->rc));
    }
    return outcome->msg.text;
}

static int check_cluster(const struct block_service *service,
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
    int rc = check_cluster(service, message->cluster, msg);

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

static void put_block(struct block_service *service,
                      struct rpc_request *request,
                      bool is_direct)
{
    const Gabion__PutBlockRequest *message =
        (const void *)rpc_request_message(request);
    struct outcome outcome = { 0, { "" } };
    struct block_payload payload = { .length = message->length,
                                     .checksums = message->checksum };
    Gabion__PutBlockReply reply;
    struct block_key key;

    outcome.rc = check_put(service, request, &key, &outcome.msg);
    if (outcome.rc == 0) {
        payload.n_iov = rpc_request_payload_iov(request, &payload.iov);
        outcome.rc =
            message->makes_room
                ? block_store_put_using_reserve(service->store, &key, &payload)
            : is_direct ? block_store_put_direct(service->store, &key, &payload)
                        : block_store_put(service->store, &key, &payload);
    }
    gabion__put_block_reply__init(&reply);
    reply.error = outcome_error(service, "PutBlock", &outcome);
    reply.detail = outcome_detail(&outcome);
    reply.instance = block_store_instance(service->store);
    rpc_reply(request, &reply.base, NULL, 0, 0);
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

/* ------------------------------------------------------------------- gets */

/* Verify a block, and trigger its repair if it is damaged.
 * Errors: those of block_store_verify() */
static int verify_block(struct block_service *service,
                        const struct block_key *key)
{
    int rc = block_store_verify(service->store, key);

    if ((rc == -EBADMSG || rc == -EIO) && service->damaged != NULL) {
        service->damaged(service->damaged_context);
    }
    return rc;
}

static int check_get(const struct block_service *service,
                     const Gabion__GetBlockRequest *message,
                     struct block_key *ret_key,
                     struct errmsg *msg)
{
    int rc = check_cluster(service, message->cluster, msg);

    if (rc == 0) {
        rc = validate_block_key(message->key, ret_key, msg);
    }
    return rc != 0 ? rc : more_ranges_check(message, msg);
}

static int get_piece(struct block_service *service,
                     const Gabion__GetBlockRequest *message,
                     const struct block_key *key,
                     bool cached,
                     struct block_piece *ret_piece,
                     struct errmsg *msg)
{
    int rc;

    if (!message->keeper &&
        direct_io_suits_get(service->store, message->length)) {
        if (cached) {
            return -EAGAIN;
        }
        if (block_span_get_direct(service->store, key, message->offset,
                                  message->length, ret_piece) == 0) {
            return 0;
        }
    }
    rc = block_store_get(service->store, key, message->offset, message->length,
                         cached, ret_piece);
    if (rc == -EINVAL) {
        errmsg_set(msg, "offset %u, length %u is outside the block",
                   message->offset, message->length);
    } else if (rc == -EBADMSG || rc == -EIO) {
        (void)verify_block(service, key);
    }
    return rc;
}

static void reply_get(struct block_service *service,
                      struct rpc_request *request,
                      struct outcome *outcome,
                      struct block_piece *piece,
                      struct more_ranges *more)
{
    Gabion__GetBlockReply reply;

    gabion__get_block_reply__init(&reply);
    reply.error = outcome_error(service, "GetBlock", outcome);
    reply.detail = outcome_detail(outcome);
    if (outcome->rc == 0) {
        reply.block_length = piece->block_length;
        reply.offset = piece->offset;
        reply.n_checksum = checksum_units(piece->length);
        reply.checksum = piece->checksums;
    }
    reply.n_more = more->n;
    reply.more = more->replies;
    rpc_reply(request, &reply.base, piece->buf, piece->start,
              piece->buf != NULL ? piece->length : 0);
}

/* Reply to a GetBlock. With `cached`, return false instead of blocking on the
 * disk. */
static bool try_get(struct block_service *service,
                    struct rpc_request *request,
                    bool cached)
{
    const Gabion__GetBlockRequest *message =
        (const void *)rpc_request_message(request);
    struct outcome outcome = { 0, { "" } };
    struct block_piece piece = { .buf = NULL };
    struct more_ranges more; /* big: only what is used is set */
    struct block_key key;
    bool is_read = true;

    more.n = 0;
    outcome.rc = check_get(service, message, &key, &outcome.msg);
    if (outcome.rc == 0) {
        outcome.rc =
            get_piece(service, message, &key, cached, &piece, &outcome.msg);
        is_read = more_ranges_read(&more, service->store, message, cached) &&
                  !(cached && outcome.rc == -EAGAIN);
    }
    if (is_read) {
        reply_get(service, request, &outcome, &piece, &more);
    }
    buf_unref(piece.buf);
    more_ranges_close(&more);
    return is_read;
}

static void serve_get(struct rpc_request *request, void *context)
{
    (void)try_get(context, request, false);
}

/* read_ahead_cb */
static void finish_get(void *context, void *request, struct block_piece *piece)
{
    struct block_service *service = context;
    struct outcome outcome = { 0, { "" } };
    struct more_ranges more;

    if (piece == NULL) {
        (void)request_job_submit(service->transfers, request, serve_get,
                                 service);
        return;
    }
    more.n = 0;
    reply_get(service, request, &outcome, piece, &more);
    buf_unref(piece->buf);
}

/* Serve a get from memory, or leave it to read-ahead or to a thread. */
static void start_get(struct block_service *service,
                      struct rpc_request *request)
{
    const Gabion__GetBlockRequest *message =
        (const void *)rpc_request_message(request);
    struct ahead_get get = { .offset = message->offset, .request = request };
    struct block_piece piece;
    struct errmsg msg;
    int rc = -ENOENT;

    if (message->n_more == 0 &&
        check_get(service, message, &get.key, &msg) == 0) {
        get.length = message->length;
        rc = read_ahead_get(service->ahead, &get, &piece);
    }
    if (rc == 0) {
        finish_get(service, request, &piece);
    } else if (rc == -ENOENT && !try_get(service, request, true)) {
        read_ahead_note_miss(service->ahead, &get);
        finish_get(service, request, NULL);
    }
}

/* ------------------------------------------------------------------ syncs */

static void reply_sync(struct block_service *service,
                       struct rpc_request *request,
                       struct outcome *outcome)
{
    Gabion__SyncBlocksReply reply;

    gabion__sync_blocks_reply__init(&reply);
    reply.error = outcome_error(service, "SyncBlocks", outcome);
    reply.detail = outcome_detail(outcome);
    reply.instance = block_store_instance(service->store);
    rpc_reply(request, &reply.base, NULL, 0, 0);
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
    service->waiters = NULL;
    (void)pthread_mutex_unlock(&service->lock);
    outcome.rc = block_store_sync(service->store);
    while (waiters != NULL) {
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

    if (waiter == NULL) {
        rpc_reject(request, -ENOMEM, "out of memory");
        return;
    }
    (void)pthread_mutex_lock(&service->lock);
    is_first = service->waiters == NULL;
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
    int rc = check_cluster(service, message->cluster, msg);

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
    reply.error = outcome_error(service, "DeleteObjects", &outcome);
    reply.detail = outcome_detail(&outcome);
    rpc_reply(request, &reply.base, NULL, 0, 0);
}

/* ------------------------------------------------------------------ lists */

static void serve_list(struct rpc_request *request, void *context)
{
    struct block_service *service = context;
    const Gabion__ListBlocksRequest *message =
        (const void *)rpc_request_message(request);
    struct outcome outcome = { 0, { "" } };
    struct block_list list = { NULL, NULL, NULL, 0 };
    Gabion__ListBlocksReply reply;

    gabion__list_blocks_reply__init(&reply);
    outcome.rc = check_cluster(service, message->cluster, &outcome.msg);
    if (outcome.rc == 0) {
        outcome.rc =
            block_list_read(service->store, message, &list, &outcome.msg);
    }
    reply.error = outcome_error(service, "ListBlocks", &outcome);
    reply.detail = outcome_detail(&outcome);
    reply.n_block = list.n;
    reply.block = list.infos;
    reply.more = outcome.rc == 0 && list.n == message->limit;
    rpc_reply(request, &reply.base, NULL, 0, 0);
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
    outcome.rc = check_cluster(service, message->cluster, &outcome.msg);
    if (outcome.rc == 0) {
        outcome.rc = validate_block_key(message->key, &key, &outcome.msg);
    }
    if (outcome.rc == 0) {
        outcome.rc = verify_block(service, &key);
    }
    reply.error = outcome_error(service, "VerifyBlock", &outcome);
    reply.detail = outcome_detail(&outcome);
    rpc_reply(request, &reply.base, NULL, 0, 0);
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
    return block_store_stats(service->store, ret_stats);
}

static void set_instances(struct block_service *service,
                          Gabion__NodeStatsReply *reply)
{
    int64_t now_ms = clock_mono_ms();
    int64_t first_ms = 0;
    struct block_history history;

    if (!atomic_compare_exchange_strong(&service->first_stats_ms, &first_ms,
                                        now_ms) &&
        first_ms < now_ms) {
        reply->serving_ms = (uint64_t)(now_ms - first_ms);
    }
    block_store_get_history(service->store, &history);
    reply->instance = block_store_instance(service->store);
    reply->previous_instance = block_store_previous_instance(service->store);
    reply->last_instance = history.last_instance;
    reply->intact_end = history.intact_end;
    reply->log_end = history.log_end;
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
    outcome.rc = check_cluster(service, message->cluster, &outcome.msg);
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
        reply.used = stats.used;
        reply.filesystem = stats.filesystem;
        reply.n_blocks = stats.n_blocks;
        reply.block_bytes = stats.block_bytes;
        reply.put_bytes = stats.counts.put_bytes;
        reply.get_bytes = stats.counts.get_bytes;
        reply.incarnation = service->incarnation;
        reply.now_ns = clock_local_ns();
        reply.n_held_orphans =
            service->n_held_orphans != NULL ? *service->n_held_orphans : 0;
        (void)pthread_mutex_lock(&service->lock);
        conf_warning = service->conf_warning;
        (void)pthread_mutex_unlock(&service->lock);
        reply.conf_warning = conf_warning.text;
        if (service->send_stats != NULL) {
            service->send_stats(service->stats_context, request, &reply);
            return;
        }
    }
    reply.error = outcome_error(service, "NodeStats", &outcome);
    reply.detail = outcome_detail(&outcome);
    rpc_reply(request, &reply.base, NULL, 0, 0);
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
    (void)pthread_mutex_lock(&service->lock);
    errmsg_set(&service->conf_warning, "%s", warning);
    (void)pthread_mutex_unlock(&service->lock);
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
 * while a direct put may hold the kernel's lock of the file. */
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
    if (service->n_direct > 0 ||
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
        start_get(service, request);
    }
}

static void on_sync(struct rpc_request *request, void *context)
{
    const Gabion__SyncBlocksRequest *message =
        (const void *)rpc_request_message(request);
    struct block_service *service = context;
    struct outcome outcome = { 0, { "" } };

    outcome.rc = check_cluster(service, message->cluster, &outcome.msg);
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

static void on_stats(struct rpc_request *request, void *context)
{
    const Gabion__NodeStatsRequest *message =
        (const void *)rpc_request_message(request);
    struct block_service *service = context;

    if (message->clock_only && message->cluster == service->cluster &&
        service->send_stats != NULL) {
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

static void set_methods(struct block_service *service)
{
    const struct rpc_method methods[] = {
        { "/gabion.Block/PutBlock", &gabion__put_block_request__descriptor,
          on_put, service },
        { "/gabion.Block/GetBlock", &gabion__get_block_request__descriptor,
          on_get, service },
        { "/gabion.Block/SyncBlocks", &gabion__sync_blocks_request__descriptor,
          on_sync, service },
        { "/gabion.Block/DeleteObjects",
          &gabion__delete_objects_request__descriptor, on_delete, service },
        { "/gabion.Block/ListBlocks", &gabion__list_blocks_request__descriptor,
          on_list, service },
        { "/gabion.Block/VerifyBlock",
          &gabion__verify_block_request__descriptor, on_verify, service },
        { "/gabion.Block/NodeStats", &gabion__node_stats_request__descriptor,
          on_stats, service },
    };

    _Static_assert(sizeof methods == sizeof service->methods, "N_METHODS");
    memcpy(service->methods, methods, sizeof methods);
}

int block_service_new(const struct block_service_options *options,
                      struct block_service **ret_service)
{
    struct block_service *service = calloc(1, sizeof *service);
    int rc;

    if (service == NULL) {
        return -ENOMEM;
    }
    service->store = options->store;
    service->cluster = options->cluster;
    service->node = options->node;
    service->incarnation = options->incarnation;
    service->sync_job.run = run_sync;
    (void)pthread_mutex_init(&service->lock, NULL);
    set_methods(service);
    rc = thread_pool_new("block-io",
                         options->n_threads > 0 ? options->n_threads
                                                : BLOCK_SERVICE_THREADS,
                         &service->transfers);
    if (rc == 0) {
        rc = background_gets_new(service->store, serve_get, service,
                                 &service->gets);
    }
    if (rc == 0) {
        rc = thread_pool_new("block-direct", 1, &service->direct);
    }
    if (rc == 0) {
        rc = read_ahead_new(service->store, finish_get, service,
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
    if (rc < 0) {
        block_service_free(service);
        return rc;
    }
    *ret_service = service;
    return 0;
}

const struct rpc_method *block_service_methods(struct block_service *service,
                                               size_t *ret_n)
{
    *ret_n = N_METHODS;
    return service->methods;
}

void block_service_free(struct block_service *service)
{
    if (service == NULL) {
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
    (void)pthread_mutex_destroy(&service->lock);
    free(service);
}

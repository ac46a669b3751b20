#include "storaged/block/service/restore_service.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/calls/block_client.h"
#include "cluster/map/cluster_classes.h"
#include "cluster/validate/validate.h"
#include "common/array.h"
#include "common/checksum.h"
#include "common/clock.h"
#include "common/object/restore_stream.h"
#include "common/object/stripe.h"
#include "common/object/write_outage.h"
#include "common/thread/lock_guard.h"
#include "common/token_bucket.h"
#include "proto/block.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/block/block_presence.h"
#include "storaged/block/deleted_objects.h"
#include "storaged/block/disk_scheduler.h"
#include "storaged/block/service/request_job.h"

constexpr unsigned OBJECTS_MAX = 1024;

/* Size of a bitmap with one bit for each stripe of the largest object. */
constexpr unsigned STRIPE_WORDS = STRIPES_MAX / 64u;

/* So many such bitmaps fill half of the largest message. */
constexpr unsigned PARTIALS_MAX = 2048;

/* Timeout for the k reads of one block, and for writing one stripe. */
constexpr int TRANSFER_TIMEOUT_MS = 5000;

/* Repair pauses only between runs of this many bytes. With a repair limit, a
 * run has at most the bytes of one second. */
constexpr unsigned RUN_SIZE = 16u << 20;

struct restore_service {
    struct restore_options options;
    struct block_client *client;  /* owned */
    struct objio *objio;          /* owned */
    struct thread_pool *checks;   /* owned: one thread */
    struct thread_pool *restores; /* owned: RESTORE_THREADS */
    unsigned n_restores;          /* atomic: requests in `restores` */
    uint64_t bytes;               /* atomic: of blocks restored so far */
    /* Held while a request transfers blocks, so that the disks see one
     * sequence. Taken before `lock`. */
    pthread_mutex_t stream_lock;
    pthread_mutex_t lock;   /* guards what follows */
    pthread_cond_t changed; /* `stopping` or `limit` */
    bool stopping;
    struct token_count limit; /* the map's repair_limit */
    struct token_bucket bucket;
    struct rebuild_meter meter;
};

/* Whether `layout` is that of the node's newest map. */
static bool has_layout(const struct restore_service *service, uint64_t layout)
{
    const struct restore_options *options = &service->options;
    struct cluster_map *map = options->newest(options->context);
    bool has = cluster_map_layout(map) == layout;

    cluster_map_unref(map);
    return has;
}

/* ------------------------------------------------------------------- checks */

/* Validate and decode a CheckObjects request. `objects` has OBJECTS_MAX
 * elements. */
static int parse_check(const struct restore_service *service,
                       const Gabion__CheckObjectsRequest *message,
                       struct object_info *objects,
                       struct errmsg *msg)
{
    int rc = 0;

    if (message->cluster != service->options.map->id) {
        errmsg_set(msg, "this node belongs to another cluster");
        return -ESTALE;
    }
    if (!has_layout(service, message->layout)) {
        errmsg_set(msg, "this node's cluster map has a different layout");
        return -EAGAIN;
    }
    if (message->n_object > OBJECTS_MAX) {
        errmsg_set(msg, "too many objects: %zu, the limit is %u",
                   message->n_object, OBJECTS_MAX);
        return -EINVAL;
    }
    for (size_t i = 0; i < message->n_object && rc == 0; i++) {
        rc = validate_stored_object(message->object[i], &objects[i], msg);
    }
    return rc;
}

/* Append a partial block to the reply. Errors: -EIO, -ENOSPC, -ENOMEM */
static int add_partial(struct block_store *store,
                       const struct object_info *objects,
                       uint32_t position,
                       uint32_t index,
                       Gabion__CheckObjectsReply *reply)
{
    const struct object_info *object = &objects[position];
    size_t n_words =
        howmany(stripe_count(object->size, object->k, object_unit(object)), 64);
    int rc = ARRAY_GROW(&reply->partial, reply->n_partial);
    /* The bitmap follows the message. */
    Gabion__PartialBlock *partial =
        rc == 0 ? malloc(sizeof *partial + n_words * sizeof(uint64_t))
                : nullptr;

    if (partial == nullptr) {
        return -ENOMEM;
    }
    gabion__partial_block__init(partial);
    partial->object = position;
    partial->index = index;
    partial->stripes = (uint64_t *)(partial + 1);
    partial->n_stripes = n_words;
    reply->partial[reply->n_partial++] = partial;
    return block_presence_stripes(store, object, index, partial->stripes);
}

/* Fill in `reply->held`, which has room for `n`, and `reply->partial`. The
 * caller frees the latter and its elements, also after an error. */
static int find_blocks(struct block_store *store,
                       const struct object_info *objects,
                       size_t n,
                       Gabion__CheckObjectsReply *reply)
{
    uint32_t partial[OBJECTS_MAX];
    int rc = block_presence(store, objects, n, reply->held, partial);

    for (uint32_t i = 0; i < n && rc == 0; i++) {
        for (uint32_t left = partial[i];
             left != 0 && rc == 0 && reply->n_partial < PARTIALS_MAX;
             left &= left - 1) {
            rc = add_partial(store, objects, i, (uint32_t)__builtin_ctz(left),
                             reply);
        }
    }
    return rc;
}

static void run_check(struct rpc_request *request, void *context)
{
    struct restore_service *service = context;
    const Gabion__CheckObjectsRequest *message =
        (const void *)rpc_request_message(request);
    struct object_info objects[OBJECTS_MAX];
    uint32_t held[OBJECTS_MAX];
    struct errmsg msg = { "" };
    Gabion__CheckObjectsReply reply;
    int rc;

    gabion__check_objects_reply__init(&reply);
    reply.held = held;
    block_store_lock_placement(service->options.store);
    rc = parse_check(service, message, objects, &msg);
    if (rc == 0) {
        rc = find_blocks(service->options.store, objects, message->n_object,
                         &reply);
    }
    /* An earlier sync would miss the blocks that have arrived meanwhile. */
    if (rc == 0 && message->sync) {
        rc = block_store_sync(service->options.store);
    }
    reply.n_held = rc == 0 ? message->n_object : 0;
    block_store_unlock_placement(service->options.store);
    reply.error = -rc;
    reply.detail = msg.text;
    rpc_reply(request, &reply.base, nullptr, 0, 0);
    for (size_t i = 0; i < reply.n_partial; i++) {
        free(reply.partial[i]);
    }
    free(reply.partial);
}

/* ----------------------------------------------------------------- restores */

/* A RestoreBlocks being served. */
struct restore {
    struct restore_service *service; /* borrowed */
    uint64_t layout;                 /* of the request */
    uint64_t generation;             /* of deletions, when it arrived */
    struct restore_stream *stream;   /* owned; a context is an int32_t errno */
    uint64_t run_size;               /* bytes added to the stream in this run */
    int64_t resume_ms;               /* when the limit allows the next run */
    uint64_t bytes;                  /* stored so far */
};

static bool is_stopping(struct restore_service *service)
{
    LOCK_GUARD(&service->lock);
    return service->stopping;
}

/* A change of the limit ends the pause, which may be long under a low one. */
static void sleep_until(struct restore_service *service, int64_t until_ms)
{
    LOCK_GUARD(&service->lock);
    uint64_t limit = service->limit.bytes;

    while (!service->stopping && service->limit.bytes == limit &&
           clock_cond_wait(&service->changed, &service->lock, until_ms)) {
    }
}

/* Charge restored bytes to the limit. Returns how long to wait for them. */
static int64_t charge_ms(struct restore_service *service, uint64_t bytes)
{
    const struct token_count cost = { .bytes = bytes };
    int64_t now_ns = clock_mono_ms() * 1000000;
    int64_t wait_ns = 0;

    (void)pthread_mutex_lock(&service->lock);
    if (service->limit.bytes != 0) {
        token_bucket_take(&service->bucket, &service->limit, &cost, now_ns);
        wait_ns = token_bucket_wait_ns(&service->bucket, &cost, now_ns);
    }
    (void)pthread_mutex_unlock(&service->lock);
    return wait_ns / 1000000;
}

static uint64_t run_size_max(struct restore_service *service)
{
    LOCK_GUARD(&service->lock);
    return service->limit.bytes != 0 ? MIN(service->limit.bytes, RUN_SIZE)
                                     : RUN_SIZE;
}

static struct disk_scheduler *scheduler_of(const struct restore *restore)
{
    return block_store_scheduler(restore->service->options.store);
}

static int store_block(struct restore *restore,
                       const struct restored_block *block)
{
    struct restore_service *service = restore->service;
    uint32_t checksums[RECORD_UNITS_MAX];
    struct iovec iov = { block->data, block->length };
    struct block_payload payload = {
        .iov = &iov, .n_iov = 1, .length = block->length, .checksums = checksums
    };
    struct disk_turn turn =
        disk_scheduler_begin(scheduler_of(restore), DISK_REPAIR);
    int rc;

    checksum_compute(block->data, block->length, checksums);
    rc = block_store_put_unless_deleted(
        service->options.store, restore->generation, &block->key, &payload);
    disk_scheduler_end(&turn);
    if (rc == 0) {
        restore->bytes += block->length;
        restore->resume_ms =
            clock_mono_ms() + charge_ms(service, block->length);
        (void)__atomic_add_fetch(&service->bytes, block->length,
                                 __ATOMIC_RELAXED);
    }
    return rc;
}

/* Whether to restore further stripes of a block with this result so far. EIO
 * means that one stripe is lost. Any other error would recur. */
static bool may_continue(int32_t result)
{
    return result == 0 || result == EIO;
}

/* Store the stream's oldest block. */
static void finish_oldest(struct restore *restore)
{
    int32_t *result = restore_stream_context(restore->stream);
    struct restored_block block;
    int rc = may_continue(*result) ? 0 : -*result;

    while (rc == 0) {
        if (is_stopping(restore->service)) {
            rc = -ECANCELED;
        } else if (restore_stream_wait(restore->stream)) {
            break;
        }
    }
    if (rc == 0) {
        rc = restore_stream_get(restore->stream, &block);
    }
    if (rc == 0) {
        rc = store_block(restore, &block);
    }
    if (rc != 0) {
        *result = -rc;
    }
    restore_stream_remove(restore->stream);
}

/* Finish all blocks, and wait until the repair limit allows more. */
static void drain(struct restore *restore)
{
    while (!restore_stream_is_empty(restore->stream)) {
        finish_oldest(restore);
    }
    sleep_until(restore->service, restore->resume_ms);
    restore->resume_ms = 0;
}

static int sync_blocks(struct restore *restore)
{
    struct disk_turn turn =
        disk_scheduler_begin(scheduler_of(restore), DISK_REPAIR);
    int rc = block_store_sync(restore->service->options.store);

    disk_scheduler_end(&turn);
    return rc;
}

static void wait_for_turn(struct restore *restore)
{
    sleep_until(restore->service,
                clock_mono_ms() + disk_scheduler_delay_ms(scheduler_of(restore),
                                                          DISK_REPAIR));
}

/* No get is in flight during a pause for the limit, which can be long.
 *
 * On a disk that clients use, each run is synced. That charges its writes to
 * repair, and leaves no backlog for a client's sync. If it fails, so does the
 * final sync. */
static void end_run(struct restore *restore)
{
    if (restore->run_size < RUN_SIZE || restore->resume_ms > clock_mono_ms()) {
        drain(restore);
    }
    if (disk_scheduler_has_requests(scheduler_of(restore))) {
        (void)sync_blocks(restore);
        wait_for_turn(restore);
    }
    restore->run_size = 0;
}

static void add_stripe(struct restore *restore,
                       const struct lost_block *block,
                       int32_t *result)
{
    const struct object_info *object = block->object;

    if (restore->run_size >= run_size_max(restore->service)) {
        end_run(restore);
    }
    while (restore_stream_is_full(restore->stream)) {
        finish_oldest(restore);
    }
    restore_stream_add(restore->stream, block, result);
    restore->run_size += stripe_length(object->size, object->k,
                                       object_unit(object), block->stripe) /
                         object->k;
}

/* Find the stripes whose block is already stored. The shard will rely on those
 * blocks, so the layout is compared under block_store_lock_placement(). An
 * object with one stripe needs no lookup. Errors: -EAGAIN the layout has
 * changed */
static int find_stripes(struct restore *restore,
                        const struct object_info *object,
                        uint32_t index,
                        uint64_t *ret_stripes)
{
    struct restore_service *service = restore->service;
    struct block_store *store = service->options.store;
    int rc = 0;

    block_store_lock_placement(store);
    if (!has_layout(service, restore->layout)) {
        rc = -EAGAIN;
    } else if (stripe_count(object->size, object->k, object_unit(object)) > 1) {
        rc = block_presence_stripes(store, object, index, ret_stripes);
    }
    block_store_unlock_placement(store);
    return rc;
}

static bool has_bit(const uint64_t *words, size_t n_words, uint32_t bit)
{
    return bit / 64 < n_words && (words[bit / 64] & 1ull << bit % 64) != 0;
}

/* Begin to restore the block of each stripe that lacks it. `*result` is final
 * once the stream is empty. */
static void add_block(struct restore *restore,
                      const Gabion__RestoredBlock *block,
                      int32_t *result)
{
    uint64_t stripes[STRIPE_WORDS] = { 0 };
    uint32_t n_stripes = 0;
    struct object_info object;
    int rc = block->object != nullptr
                 ? validate_stored_object(block->object, &object, nullptr)
                 : -EINVAL;

    if (rc == 0 && block->index >= object.k + object.m) {
        rc = -EINVAL;
    }
    if (rc == 0 && is_stopping(restore->service)) {
        rc = -ECANCELED;
    }
    if (rc == 0) {
        n_stripes = stripe_count(object.size, object.k, object_unit(&object));
        rc = find_stripes(restore, &object, block->index, stripes);
    }
    *result = -rc;
    for (uint32_t i = 0; rc == 0 && i < n_stripes && may_continue(*result);
         i++) {
        const struct lost_block lost = { &object, i, block->index,
                                         block->source };

        if (has_bit(stripes, STRIPE_WORDS, i)) {
            continue;
        }
        if (has_bit(block->skipped, block->n_skipped, i)) {
            *result = EIO;
        } else {
            add_stripe(restore, &lost, result);
        }
    }
}

static struct rebuild_work read_meter(const struct restore *restore)
{
    return (struct rebuild_work){ disk_scheduler_repair_reads(
                                      scheduler_of(restore)),
                                  (uint64_t)clock_mono_ms() };
}

/* A rebalance only copies blocks, which is faster than rebuilding them. */
static void measure(struct restore *restore,
                    const Gabion__RestoreBlocksRequest *message,
                    struct rebuild_work begin)
{
    struct restore_service *service = restore->service;
    bool has_rebuilt = false;
    bool has_changed;

    for (size_t i = 0; i < message->n_block && restore->bytes > 0; i++) {
        has_rebuilt |= message->block[i]->source == 0;
    }
    (void)pthread_mutex_lock(&service->lock);
    has_changed =
        has_rebuilt && rebuild_meter_add(&service->meter, begin,
                                         read_meter(restore), restore->bytes);
    (void)pthread_mutex_unlock(&service->lock);
    if (has_changed) {
        rebuild_meter_save(service->options.store,
                           restore_service_rebuilt(service));
    }
}

/* The next request transfers its blocks while this one syncs. */
static void restore_all(struct restore *restore,
                        const Gabion__RestoreBlocksRequest *message,
                        int32_t *results)
{
    const struct rebuild_work begin = read_meter(restore);
    int rc;

    (void)pthread_mutex_lock(&restore->service->stream_lock);
    wait_for_turn(restore);
    for (size_t i = 0; i < message->n_block; i++) {
        add_block(restore, message->block[i], &results[i]);
    }
    drain(restore);
    (void)pthread_mutex_unlock(&restore->service->stream_lock);
    rc = sync_blocks(restore);
    for (size_t i = 0; i < message->n_block && rc != 0; i++) {
        results[i] = results[i] == 0 ? -rc : results[i];
    }
    if (rc == 0) {
        measure(restore, message, begin);
    }
}

/* Frees the context, which is a `struct restore`. */
static void run_restore(struct rpc_request *request, void *context)
{
    struct restore *restore = context;
    struct restore_service *service = restore->service;
    const Gabion__RestoreBlocksRequest *message =
        (const void *)rpc_request_message(request);
    int32_t results[OBJECTS_MAX];
    Gabion__RestoreBlocksReply reply;

    restore->layout = message->layout;
    gabion__restore_blocks_reply__init(&reply);
    if (message->cluster != service->options.map->id) {
        reply.error = ESTALE;
    } else if (message->n_block > OBJECTS_MAX) {
        reply.error = EINVAL;
    } else if (restore_stream_new(service->objio, &restore->stream) != 0) {
        reply.error = ENOMEM;
    } else {
        restore_all(restore, message, results);
        restore_stream_free(restore->stream);
        reply.n_result = message->n_block;
        reply.result = results;
        reply.bytes = restore->bytes;
    }
    free(restore);
    (void)__atomic_fetch_sub(&service->n_restores, 1, __ATOMIC_RELAXED);
    rpc_reply(request, &reply.base, nullptr, 0, 0);
}

/* ----------------------------------------------------------------- handlers */

static void on_check(struct rpc_request *request, void *context)
{
    struct restore_service *service = context;

    (void)request_job_submit(service->checks, request, run_check, service);
}

static void on_restore(struct rpc_request *request, void *context)
{
    struct restore_service *service = context;
    unsigned n = __atomic_fetch_add(&service->n_restores, 1, __ATOMIC_RELAXED);
    struct restore *restore =
        n < RESTORE_REQUESTS_MAX ? calloc(1, sizeof *restore) : nullptr;
    Gabion__RestoreBlocksReply reply;

    if (restore != nullptr) {
        restore->service = service;
        restore->generation =
            deleted_objects_generation(service->options.store);
        if (request_job_submit(service->restores, request, run_restore,
                               restore)) {
            return;
        }
    }
    (void)__atomic_fetch_sub(&service->n_restores, 1, __ATOMIC_RELAXED);
    if (restore == nullptr) {
        gabion__restore_blocks_reply__init(&reply);
        reply.error = EBUSY;
        rpc_reply(request, &reply.base, nullptr, 0, 0);
    }
    free(restore);
}

/* ---------------------------------------------------------------- lifecycle */

static int make_objio(struct restore_service *service)
{
    struct objio_config config = { .placement = service->options.map->placement,
                                   .timeout_ms = TRANSFER_TIMEOUT_MS,
                                   .keys = service->options.keys };
    int rc = block_client_new(service->options.rpc, service->options.map,
                              &service->client);

    if (rc != 0) {
        return rc;
    }
    block_client_set_background(service->client);
    config.io = block_client_io(service->client);
    config.layout = cluster_map_layout(service->options.map);
    rc = objio_new(&config, &service->objio);
    if (rc == 0) {
        write_outage_ignore_full(service->objio);
        write_outage_allow_narrowing(
            service->objio, cluster_classes_may_narrow(service->options.map));
    }
    return rc;
}

int restore_service_set_map(struct restore_service *service,
                            struct cluster_map *map)
{
    int rc = block_client_set_map(service->client, map);

    (void)pthread_mutex_lock(&service->lock);
    if (service->limit.bytes != map->repair_bytes_per_s) {
        service->limit.bytes = map->repair_bytes_per_s;
        (void)pthread_cond_broadcast(&service->changed);
    }
    (void)pthread_mutex_unlock(&service->lock);
    if (rc == 0) {
        write_outage_allow_narrowing(service->objio,
                                     cluster_classes_may_narrow(map));
        objio_set_placement(service->objio, map->placement,
                            cluster_map_layout(map));
    }
    return rc;
}

int restore_service_new(const struct restore_options *options,
                        struct restore_service **ret_service)
{
    struct restore_service *service = calloc(1, sizeof *service);
    int rc;

    if (service == nullptr) {
        return -ENOMEM;
    }
    service->options = *options;
    service->options.map = cluster_map_ref(options->map);
    service->limit.bytes = options->map->repair_bytes_per_s;
    service->meter.total = rebuild_meter_load(options->store);
    (void)pthread_mutex_init(&service->stream_lock, nullptr);
    (void)pthread_mutex_init(&service->lock, nullptr);
    clock_cond_init(&service->changed);
    rc = make_objio(service);
    if (rc == 0) {
        rc = thread_pool_new_shared("repair-check", 1, &service->checks);
    }
    if (rc == 0) {
        rc = thread_pool_new_shared("repair", RESTORE_THREADS,
                                    &service->restores);
    }
    if (rc != 0) {
        restore_service_free(service);
        return rc;
    }
    *ret_service = service;
    return 0;
}

struct objio *restore_service_objio(struct restore_service *service)
{
    return service->objio;
}

void restore_service_bind(struct restore_service *service,
                          struct rpc_bindings *bindings)
{
    RPC_BIND_ALL(bindings, RPCS_OF_RESTORE_SERVICE, service);
}

uint64_t restore_service_bytes(const struct restore_service *service)
{
    return __atomic_load_n(&service->bytes, __ATOMIC_RELAXED);
}

struct rebuild_work restore_service_rebuilt(struct restore_service *service)
{
    LOCK_GUARD(&service->lock);
    return service->meter.total;
}

void restore_service_stop(struct restore_service *service)
{
    LOCK_GUARD(&service->lock);
    service->stopping = true;
    (void)pthread_cond_broadcast(&service->changed);
}

void restore_service_free(struct restore_service *service)
{
    if (service == nullptr) {
        return;
    }
    thread_pool_free(service->checks);
    thread_pool_free(service->restores);
    objio_free(service->objio);
    block_client_free(service->client);
    (void)pthread_cond_destroy(&service->changed);
    (void)pthread_mutex_destroy(&service->stream_lock);
    (void)pthread_mutex_destroy(&service->lock);
    cluster_map_unref(service->options.map);
    free(service);
}

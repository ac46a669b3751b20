/* Storing, syncing and reading the objects of stripe_log.h. stripe_log.c
 * appends to them. */
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/object/partial_sync.h"
#include "common/object/stripe.h"
#include "common/object/write_quorum.h"

#include "client/data/file_types.h"
#include "client/data/log_discard.h"
#include "client/data/log_env.h"
#include "client/data/log_impl.h"

/* How often a brief wait checks whether it has stalled. */
constexpr int STALL_POLL_MS = 50;

void log_stripe_free(struct stripe *stripe)
{
    buf_unref(stripe->buf);
    free(stripe);
}

static void free_stripes(struct log_object *object)
{
    for (size_t i = 0; i < object->n_stripes; i++) {
        assert(object->stripes[i]->state != STRIPE_QUEUED);
        log_stripe_free(object->stripes[i]);
    }
    free(object->stripes);
    object->stripes = nullptr;
    object->n_stripes = 0;
}

/* A commit that has named the object has failed if a copy was needed. Otherwise
 * it has made the object garbage, or the mount's successor may repeat it. */
static bool is_forsaken(struct log_object *object)
{
    return !object->committed &&
           (!object->was_named || object->copy != nullptr) &&
           log_object_was_sent(object);
}

static void destroy(struct source *source)
{
    struct log_object *object = source->log;

    if (is_forsaken(object)) {
        struct object_info info = object->source.info;

        info.size = object->size;
        info.missing = 0;
        info.layout = 0;
        log_discard_add(object->env->discard, &info);
    }
    free_stripes(object);
    object_writer_free(object->writer);
    log_object_unref(object->copy);
    (void)pthread_cond_destroy(&object->stored);
    (void)pthread_mutex_destroy(&object->sync_lock);
    (void)pthread_mutex_destroy(&object->lock);
    free(object);
}

/* An object without stripes. Takes over the writer. NULL when out of memory. */
static struct log_object *wrap(const struct log_env *env,
                               const struct object_info *info,
                               struct object_writer *writer)
{
    struct log_object *object = calloc(1, sizeof *object);

    if (object == nullptr) {
        object_writer_free(writer);
        return nullptr;
    }
    object->source.info = *info;
    object->source.refs = 1;
    object->source.log = object;
    object->source.destroy = destroy;
    object->env = env;
    object->writer = writer;
    (void)pthread_mutex_init(&object->lock, nullptr);
    (void)pthread_mutex_init(&object->sync_lock, nullptr);
    clock_cond_init(&object->stored);
    return object;
}

struct object_id log_object_new_id(const struct log_env *env, uint32_t pool)
{
    struct object_id id;

    do {
        env->meta->new_object_id(env->meta, pool, &id);
        if (env->policy.disk_class != DISK_CLASS_ANY) {
            object_id_mark(&id);
        }
    } while (object_id_class(&id) != env->policy.disk_class);
    return id;
}

int log_object_new(const struct log_env *env,
                   uint32_t pool,
                   _Atomic int *put_error,
                   struct log_object **ret_object)
{
    struct object_info info = { .k = env->policy.k,
                                .m = env->policy.m,
                                .is_narrow = env->policy.is_narrow };
    struct object_writer *writer;
    struct log_object *object;
    int rc;

    info.id = log_object_new_id(env, pool);
    rc = object_writer_new(env->objio, &env->policy, &info.id, &writer);
    if (rc != 0) {
        return rc;
    }
    info.unit = object_writer_unit(writer);
    object = wrap(env, &info, writer);
    if (object == nullptr) {
        return -ENOMEM;
    }
    object->put_error = put_error;
    *ret_object = object;
    return 0;
}

int log_object_new_unkept(const struct log_env *env,
                          uint32_t pool,
                          struct log_object **ret_object)
{
    int rc = log_object_new(env, pool, nullptr, ret_object);

    if (rc == 0) {
        (*ret_object)->keeping = LOG_UNKEPT;
    }
    return rc;
}

struct log_object *log_object_ref(struct log_object *object)
{
    (void)source_ref(&object->source);
    return object;
}

void log_object_unref(struct log_object *object)
{
    if (object != nullptr) {
        source_unref(&object->source);
    }
}

/* ------------------------------------------------------------------ storing */

/* Store the stripe from a buffer that has room for its padding. */
static int put_stripe(struct stripe *stripe)
{
    struct log_object *object = stripe->object;
    const struct log_env *env = object->env;
    uint32_t k = env->policy.k;
    struct buf *buf;
    int rc;

    if (stripe->buf->size >=
        (size_t)k * stripe_block_size((uint32_t)stripe->length, k)) {
        return object_writer_put(object->writer, stripe->index, stripe->buf,
                                 stripe->length);
    }
    rc = write_memory_take(env->memory, env->stripe_buf_size, true, &buf);
    if (rc != 0) {
        return rc;
    }
    memcpy(buf->data, stripe->buf->data, stripe->length);
    rc = object_writer_put(object->writer, stripe->index, buf, stripe->length);
    buf_unref(buf);
    return rc;
}

static int try_put(struct stripe *stripe)
{
    const struct log_env *env = stripe->object->env;
    int64_t start_ms = clock_mono_ms();
    struct io_sample sample;
    int rc = log_outage_shared_error(env->outage, stripe->queued_ms);

    if (stripe->object->is_too_wide) {
        return -ERR_TOO_WIDE;
    }
    if (rc != 0) {
        return rc;
    }
    /* The object is useless without the stripe that was refused meanwhile. */
    if (stripe->queued_ms < stripe->object->refused_ms) {
        return -ENOSPC;
    }
    sample = io_window_begin(env->window, clock_mono_ns());
    rc = put_stripe(stripe);
    io_window_end(env->window, &sample,
                  rc == 0 && stripe->length == env->stripe_length,
                  clock_mono_ns());
    write_memory_set_window(env->memory, io_window_size(env->window));
    log_outage_note(env->outage, start_ms, rc);
    return rc;
}

static void release_stripe(struct stripe *stripe)
{
    assert(stripe->state == STRIPE_STORED);
    buf_unref(stripe->buf);
    stripe->buf = nullptr;
}

static void run_put(struct pool_job *job)
{
    struct stripe *stripe = (struct stripe *)job;
    struct log_object *object = stripe->object;
    struct write_memory *memory = object->env->memory;
    struct write_attempts attempts = { .first_ms = stripe->queued_ms };
    int rc;

    do {
        attempts.last_ms = clock_mono_ms();
        rc = try_put(stripe);
        attempts.size = rc != 0 ? log_object_size(object) : 0;
    } while (rc != 0 && stripe->queued_ms >= object->refused_ms &&
             !object->is_too_wide &&
             (rc = write_room_await(object->env, rc, &attempts)) == 0);
    if (rc == -ENOSPC && stripe->queued_ms >= object->refused_ms) {
        object->refused_ms = clock_mono_ms();
    }
    (void)pthread_mutex_lock(&object->lock);
    if (rc == -ERR_TOO_WIDE) {
        object->needs_copy = object->is_too_wide = true;
    } else if (rc != 0 && object->put_error != nullptr) {
        *object->put_error = rc;
    }
    stripe->rc = rc;
    stripe->state = rc == 0 ? STRIPE_STORED : STRIPE_FAILED;
    object->n_unstored -= rc == 0;
    if (rc == 0 && object->keeping == LOG_UNKEPT) {
        release_stripe(stripe);
    }
    object->n_queued--;
    (void)pthread_cond_broadcast(&object->stored);
    (void)pthread_mutex_unlock(&object->lock);
    write_memory_done(memory);
    log_object_unref(object);
}

static void mark_queued_locked(struct stripe *stripe)
{
    struct log_object *object = stripe->object;

    stripe->state = STRIPE_QUEUED;
    stripe->queued_ms = clock_mono_ms();
    object->is_synced = false;
    stripe->job.run = run_put;
    object->n_queued++;
    (void)log_object_ref(object);
    write_memory_queued(object->env->memory);
}

void log_stripe_queue_locked(struct stripe *stripe)
{
    mark_queued_locked(stripe);
    io_window_submit(stripe->object->env->window, &stripe->job);
}

void log_object_push(struct log_object *object, bool help)
{
    struct stripe *own = nullptr;

    (void)pthread_mutex_lock(&object->lock);
    for (size_t i = 0; object->n_unstored > 0 && i < object->n_stripes; i++) {
        struct stripe *stripe = object->stripes[i];

        if (stripe->state != STRIPE_READY && stripe->state != STRIPE_FAILED) {
            continue;
        }
        if (help && own == nullptr) {
            mark_queued_locked(stripe);
            own = stripe;
        } else {
            log_stripe_queue_locked(stripe);
        }
    }
    (void)pthread_mutex_unlock(&object->lock);
    if (own != nullptr) {
        run_put(&own->job);
    }
}

/* Some stripe must be queued. */
static bool is_stalled_locked(const struct log_object *object)
{
    size_t i = 0;

    while (object->stripes[i]->state != STRIPE_QUEUED) {
        i++;
    }
    return log_outage_check_stall(object->env->outage, object->env->objio,
                                  object->stripes[i]->queued_ms);
}

static int wait_for_stripes(struct log_object *object, enum log_wait wait)
{
    int rc = 0;

    LOCK_GUARD(&object->lock);
    while (rc == 0 && object->n_queued > 0) {
        if (wait == LOG_WAIT_FULL) {
            (void)pthread_cond_wait(&object->stored, &object->lock);
        } else if (is_stalled_locked(object)) {
            rc = -ETIMEDOUT;
        } else {
            (void)clock_cond_wait(&object->stored, &object->lock,
                                  clock_mono_ms() + STALL_POLL_MS);
        }
    }
    for (size_t i = 0; object->n_unstored > 0 && i < object->n_stripes; i++) {
        if (object->stripes[i]->state == STRIPE_FAILED &&
            !object->is_too_wide) {
            return object->stripes[i]->rc;
        }
    }
    return rc;
}

int log_object_wait(struct log_object *object, enum log_wait wait)
{
    return log_env_report(object->env, wait_for_stripes(object, wait));
}

bool log_object_was_sent(struct log_object *object)
{
    LOCK_GUARD(&object->lock);
    return object->n_stripes > 0 &&
           object->stripes[0]->state != STRIPE_FILLING &&
           object->stripes[0]->state != STRIPE_READY;
}

bool log_object_is_short(struct log_object *object,
                         const uint8_t **ret_data,
                         size_t *ret_length)
{
    const struct stripe *stripe = nullptr;

    LOCK_GUARD(&object->lock);
    if (object->n_stripes == 1 && object->stripes[0]->state == STRIPE_READY) {
        stripe = object->stripes[0];
        *ret_data = stripe->buf->data;
        *ret_length = stripe->length;
    }
    return stripe != nullptr;
}

/* ------------------------------------------------------ committing, reading */

/* The location of the blocks. A concurrent sync may move a missing block to a
 * spare, so the layout is read last. */
static void describe(const struct object_writer *writer,
                     struct object_info *info)
{
    info->missing = object_writer_missing(writer);
    info->layout = object_writer_layout(writer);
}

/* Release the memory of the stripes that are durable. sync_lock is held. */
static void release_durable_locked(struct log_object *object)
{
    assert(object->keeping == LOG_WHOLE || object->keeping == LOG_PARTIAL);
    for (size_t i = 0; i < object->n_stripes; i++) {
        struct stripe *stripe = object->stripes[i];

        if (stripe->state == STRIPE_STORED && stripe->buf != nullptr &&
            (object->is_synced ||
             object_writer_is_durable(object->writer, stripe->index))) {
            release_stripe(stripe); /* W7 */
            object->keeping = LOG_PARTIAL;
        }
    }
}

static bool may_shed_locked(const struct log_object *object)
{
    return object->keeping == LOG_WHOLE || object->keeping == LOG_PARTIAL;
}

/* Release what is needed only until the object is durable. Returns its writer,
 * which the caller frees without the lock. */
static struct object_writer *finish_locked(struct log_object *object)
{
    struct object_writer *writer = object->writer;

    assert(object->n_unstored == 0);
    object->is_synced = true;
    describe(writer, &object->source.info);
    object->writer = nullptr;
    if (may_shed_locked(object) && object->size > LOG_KEPT_MAX) {
        release_durable_locked(object);
    }
    return writer;
}

int log_object_sync(struct log_object *object, enum log_wait wait)
{
    struct object_writer *done = nullptr;
    bool is_outdated; /* it has needed a waiver that has ended since */
    int rc = 0;

    (void)pthread_mutex_lock(&object->sync_lock);
    if (!object->is_synced) {
        rc = object->is_too_wide     ? -ERR_TOO_WIDE
             : wait == LOG_WAIT_FULL ? object_writer_sync(object->writer)
                                     : object_writer_try_sync(object->writer);
        object->needs_copy = rc != 0;
        if (rc == 0) {
            LOCK_GUARD(&object->lock);
            done = finish_locked(object);
        }
    }
    is_outdated = rc == 0 && object->source.info.layout == LAYOUT_UNPROTECTED &&
                  !write_quorum_is_waived(object->env->objio);
    if (is_outdated) {
        object->needs_copy = true;
    }
    (void)pthread_mutex_unlock(&object->sync_lock);
    object_writer_free(done);
    return rc == -ERR_TOO_WIDE || is_outdated ? -EIO
                                              : log_env_report(object->env, rc);
}

static bool may_shed(struct log_object *object)
{
    LOCK_GUARD(&object->lock);
    return may_shed_locked(object) && object->n_unstored < object->n_stripes;
}

int log_object_shed(struct log_object *object, uint64_t mark)
{
    int rc = 0;

    if (!may_shed(object) || pthread_mutex_trylock(&object->sync_lock) != 0) {
        return 0;
    }
    if (!object->is_synced && !object->needs_copy) {
        rc = object_writer_sync_before(object->writer, mark);
    }
    (void)pthread_mutex_lock(&object->lock);
    if (may_shed_locked(object)) { /* a close may have pinned it meanwhile */
        release_durable_locked(object);
    }
    (void)pthread_mutex_unlock(&object->lock);
    (void)pthread_mutex_unlock(&object->sync_lock);
    return rc;
}

bool log_object_pin(struct log_object *object)
{
    LOCK_GUARD(&object->lock);
    if (object->keeping == LOG_WHOLE) {
        object->keeping = LOG_PINNED;
    }
    return object->keeping == LOG_PINNED;
}

void log_object_retire(struct log_object *object)
{
    for (; object != nullptr; object = object->copy) {
        LOCK_GUARD(&object->lock);
        object->put_error = nullptr;
        if (object->n_queued > 0) {
            object_writer_cancel(object->writer);
        }
        if (object->committed) {
            assert(object->is_synced); /* W7 */
            object->keeping = LOG_UNKEPT;
            free_stripes(object);
        }
    }
}

bool log_object_info(struct log_object *object, struct object_info *ret_info)
{
    LOCK_GUARD(&object->lock);
    *ret_info = object->source.info;
    ret_info->size = object->size;
    if (object->writer != nullptr) {
        describe(object->writer, ret_info);
    }
    return object->committed;
}

void log_object_locate(struct log_object *object,
                       uint64_t offset,
                       size_t length,
                       struct buf **ret_buf,
                       const uint8_t **ret_data,
                       size_t *ret_length)
{
    size_t stripe_length = object->env->stripe_length;
    size_t n = 0;

    *ret_buf = nullptr;
    LOCK_GUARD(&object->lock);
    assert(offset + length <= object->size);
    while (n < length && object->n_stripes > 0) {
        uint64_t pos = offset + n;
        struct stripe *stripe = object->stripes[pos / stripe_length];
        size_t in_stripe = pos % stripe_length;

        if (stripe->buf != nullptr) {
            if (n == 0) {
                *ret_buf = buf_ref(stripe->buf);
                *ret_data = stripe->buf->data + in_stripe;
                n = stripe->length - in_stripe;
            }
            break;
        }
        n += stripe_length - in_stripe;
    }
    *ret_length = n < length && n > 0 ? n : length;
}

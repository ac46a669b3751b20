/* Appending to objects. log_object.c stores and syncs them. The bytes of one
 * write take this path, under the lock of their file:
 *
 * 1. stripe_log_reserve() begins an object if the log has none, and a second
 *    one if the bytes will not fit into the first. reserve_stripe() gives each
 *    stripe that they touch a large enough buffer.
 * 2. stripe_log_append() copies the bytes, and returns their location. append()
 *    queues each stripe that becomes full, and an I/O thread stores it.
 * 3. When a flush takes the data, stripe_log_seal() ends the object. Its short
 *    last stripe is not sent yet, because the flush may pack it or put it
 *    inline.
 *
 * Only step 1 can fail, usually because the write memory is used up. trim()
 * then returns what was reserved, so the log is unchanged, and the writer can
 * wait without holding memory. A flush appends with log_object_append(), which
 * exceeds the limit instead, because only flushes free that memory.
 *
 * A stripe that the nodes do not take keeps its buffer. Its error reaches the
 * file through `put_error`, and the next flush queues it again.
 *
 * An I/O thread reads a queued stripe without a lock, so only a stripe that is
 * still filling may be overwritten or get another buffer. */
#include "client/data/stripe_log.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"

#include "client/data/file_types.h"
#include "client/data/log_impl.h"
#include "client/ledger/ledger_journal.h"

/* Sizes in which the first stripe's buffer grows: many files are small. */
constexpr unsigned BUF_SMALL = 64u << 10;
constexpr unsigned BUF_MEDIUM = 256u << 10;

/* A small buffer that gets this many bytes at once is in the journal, like all
 * full ones. Smaller writes are copied there, and so can be overwritten. */
constexpr unsigned JOURNALED_MIN = 32u << 10;

/* Such a write is probably its file's last, unless it is a multiple of this. */
constexpr unsigned CHUNK_ALIGNMENT = 4096;

constexpr unsigned STREAM_STEP_MIN = 512u << 10;

/* The unreserved bytes that an object with reserved ones may have. */
constexpr unsigned STRAY_MAX = 1u << 20;

/* ---------------------------------------------------------------- appending */

/* Data bytes that the stripe's buffer has room for. */
static size_t room(const struct stripe *stripe)
{
    size_t stripe_length = stripe->object->env->stripe_length;

    return MIN(stripe->buf->size, stripe_length);
}

/* Size of a buffer for `length` bytes of the stripe `index`. Only the first
 * stripe starts small, because a writer that has filled one will probably fill
 * more. */
static size_t choose_size(const struct log_env *env,
                          size_t length,
                          size_t index)
{
    assert(length > 0 && length <= env->stripe_length);
    if (index == 0 && length <= BUF_SMALL && env->stripe_length > BUF_SMALL) {
        return BUF_SMALL;
    }
    if (index == 0 && length <= BUF_MEDIUM && env->stripe_length > BUF_MEDIUM) {
        return BUF_MEDIUM;
    }
    return env->stripe_buf_size;
}

/* Take a buffer for `length` bytes, of which the stripe has `old_length`. */
static int take_buffer(const struct log_object *object,
                       size_t index,
                       size_t old_length,
                       size_t length,
                       bool force,
                       struct buf **ret_buf)
{
    const struct log_env *env = object->env;
    size_t size = choose_size(env, length, index);
    struct ledger *ledger =
        size == env->stripe_buf_size || length - old_length >= JOURNALED_MIN
            ? object->ledger
            : nullptr;

    if (ledger != nullptr && size < env->stripe_length && old_length == 0 &&
        length % CHUNK_ALIGNMENT != 0) {
        size = roundup(length, CHUNK_ALIGNMENT);
    }
    return write_memory_take_journaled(env->memory, ledger, size,
                                       MIN(size, env->stripe_length), force,
                                       ret_buf);
}

/* Append an empty stripe; takes over the buffer unless it fails. */
static int add_stripe(struct log_object *object, struct buf *buf)
{
    struct stripe *stripe = calloc(1, sizeof *stripe);
    LOCK_GUARD(&object->lock);

    if (stripe == nullptr ||
        ARRAY_GROW(&object->stripes, object->n_stripes) != 0) {
        free(stripe);
        return -ENOMEM;
    }
    stripe->object = object;
    stripe->index = (uint32_t)object->n_stripes;
    stripe->buf = buf;
    object->stripes[object->n_stripes++] = stripe;
    object->n_unstored++;
    return 0;
}

/* Give the stripe `index`, the last one or the one to add, room for `length`
 * bytes in all.
 *
 * Once a reservation has a buffer, `*force` lets it exceed the limit for the
 * rest. Otherwise it would return that buffer, take this for memory that has
 * become free, and try again without end. */
static int reserve_stripe(struct log_object *object,
                          size_t index,
                          size_t length,
                          bool *force)
{
    struct stripe *stripe = nullptr;
    struct buf *buf;
    int rc;

    assert(index <= object->n_stripes);
    if (index < object->n_stripes) {
        stripe = object->stripes[index];
        if (room(stripe) >= length) {
            return 0;
        }
    }
    rc = take_buffer(object, index, stripe != nullptr ? stripe->length : 0,
                     length, *force, &buf);
    if (rc != 0) {
        return rc;
    }
    *force = true;
    if (stripe == nullptr) {
        rc = add_stripe(object, buf);
        if (rc != 0) {
            buf_unref(buf);
        }
        return rc;
    }
    assert(stripe->state == STRIPE_FILLING);
    memcpy(buf->data, stripe->buf->data, stripe->length);
    (void)pthread_mutex_lock(&object->lock);
    struct buf *old = stripe->buf;

    stripe->buf = buf;
    (void)pthread_mutex_unlock(&object->lock);
    buf_unref(old);
    return 0;
}

static int reserve(struct log_object *object, size_t length, bool *force)
{
    size_t stripe_length = object->env->stripe_length;
    uint64_t end = object->size + length;
    int rc = 0;

    assert(end <= OBJECT_SIZE_MAX);
    for (size_t i = object->size / stripe_length;
         rc == 0 && i * stripe_length < end; i++) {
        uint64_t in_stripe = end - i * stripe_length;

        rc = reserve_stripe(object, i, MIN(in_stripe, stripe_length), force);
    }
    return rc;
}

/* Append reserved bytes; full stripes are queued. */
static void append(struct log_object *object,
                   const uint8_t *data,
                   size_t length)
{
    size_t stripe_length = object->env->stripe_length;

    assert(object->size + length <= object->n_stripes * stripe_length);
    while (length > 0) {
        struct stripe *stripe = object->stripes[object->size / stripe_length];
        size_t n = room(stripe) - stripe->length;

        n = MIN(n, length);
        assert(n > 0 && stripe->state == STRIPE_FILLING);
        memcpy(stripe->buf->data + stripe->length, data, n);
        (void)pthread_mutex_lock(&object->lock);
        stripe->length += n;
        object->size += n;
        if (stripe->length == stripe_length) {
            log_stripe_queue_locked(stripe);
        }
        (void)pthread_mutex_unlock(&object->lock);
        data += n;
        length -= n;
    }
}

int log_object_append(struct log_object *object,
                      const uint8_t *data,
                      size_t length,
                      uint64_t *ret_offset)
{
    bool force = true;
    int rc = reserve(object, length, &force);

    if (rc == 0) {
        *ret_offset = object->size;
        append(object, data, length);
    }
    return rc;
}

uint64_t log_object_size(struct log_object *object)
{
    LOCK_GUARD(&object->lock);
    return object->size;
}

/* Drop the stripes that were reserved and not used. */
static void trim_locked(struct log_object *object)
{
    while (object->n_stripes > 0) {
        struct stripe *stripe = object->stripes[object->n_stripes - 1];

        if (stripe->state != STRIPE_FILLING || stripe->length > 0) {
            break;
        }
        assert(object->n_unstored > object->n_queued);
        log_stripe_free(stripe);
        object->n_stripes--;
        object->n_unstored--;
    }
}

void log_object_seal(struct log_object *object)
{
    LOCK_GUARD(&object->lock);
    object->source.info.size = object->size;
    trim_locked(object);
    if (object->n_stripes > 0 &&
        object->stripes[object->n_stripes - 1]->state == STRIPE_FILLING) {
        object->stripes[object->n_stripes - 1]->state = STRIPE_READY;
    }
}

/* ---------------------------------------------------------------------- log */

/* Release unused reservations. The log must not wait for memory that it holds
 * itself, nor keep an object id until the shard rejects it as too old. */
static void trim(struct stripe_log *log)
{
    if (log->current != nullptr) {
        LOCK_GUARD(&log->current->lock);
        trim_locked(log->current);
    }
    if (log->current != nullptr && log->current->size == 0) {
        log_object_unref(log->current);
        log->current = nullptr;
    }
    log_object_unref(log->next);
    log->next = nullptr;
}

/* Flushes cut a file into objects. They form one stream until little is
 * appended between two flushes. */
static int begin_object(struct stripe_log *log, struct log_object **ret_object)
{
    int rc = log_object_new(log->env, log->pool, log->put_error, ret_object);

    if (rc != 0) {
        return rc;
    }
    if (!log->env->policy.is_encrypted) { /* J3 */
        (*ret_object)->ledger = log->env->meta->ledger;
    }
    if (MAX(log->size, log->previous_size) < STREAM_STEP_MIN) {
        log->stream = (*ret_object)->source.info.id.serial;
    }
    object_writer_join_stream((*ret_object)->writer, log->stream);
    return 0;
}

/* The next object of a stream begins with a full buffer. */
static int reserve_for_log(const struct stripe_log *log,
                           struct log_object *object,
                           size_t length,
                           bool *force)
{
    size_t stripe_length = log->env->stripe_length;
    bool continues = object->size == 0 &&
                     MAX(log->size, log->previous_size) >= stripe_length;

    return reserve(object, continues ? MAX(length, stripe_length) : length,
                   force);
}

int stripe_log_reserve(struct stripe_log *log, size_t length)
{
    const struct log_env *env = log->env;
    bool force = false;
    uint64_t left;
    int rc = 0;

    assert(length <= env->object_size_max);
    if (log->current == nullptr) {
        rc = begin_object(log, &log->current);
        if (rc != 0) {
            return rc;
        }
    }
    assert(log->current->env == env);
    left = env->object_size_max - log->current->size;
    if (length > left && log->next == nullptr) {
        rc = begin_object(log, &log->next);
    }
    if (rc == 0) {
        rc = reserve_for_log(log, log->current, MIN(length, left), &force);
    }
    if (rc == 0 && length > left) {
        rc = reserve_for_log(log, log->next, length - (size_t)left, &force);
    }
    if (rc != 0) {
        trim(log);
    }
    return rc;
}

void stripe_log_append(struct stripe_log *log,
                       const uint8_t *data,
                       size_t length,
                       struct log_range *ret_range)
{
    struct log_object *object = log->current;
    uint64_t left = log->env->object_size_max - object->size;

    if (left == 0) {
        log_object_seal(object);
        log_object_unref(object);
        object = log->next;
        log->current = object;
        log->next = nullptr;
        left = log->env->object_size_max;
    }
    assert(object != nullptr);
    ret_range->object = object;
    ret_range->offset = object->size;
    ret_range->length = MIN(length, left);
    append(object, data, ret_range->length);
    log->size += ret_range->length;
}

bool stripe_log_overwrite(struct stripe_log *log,
                          const struct source *source,
                          uint64_t offset,
                          const uint8_t *data,
                          size_t length)
{
    struct log_object *object = log->current;
    struct stripe *stripe;
    size_t stripe_length = log->env->stripe_length;
    uint64_t start;

    if (object == nullptr || source != &object->source) {
        return false;
    }
    start = object->size / stripe_length * stripe_length;
    if (offset < start || offset + length > object->size) {
        return false;
    }
    stripe = object->stripes[start / stripe_length];
    assert(stripe->state == STRIPE_FILLING);
    if (ledger_find_stripe(object->ledger, stripe->buf->data) != nullptr) {
        return false; /* earlier pieces refer to these bytes */
    }
    memcpy(stripe->buf->data + (offset - start), data, length);
    return true;
}

bool stripe_log_is_at_boundary(const struct stripe_log *log, size_t length)
{
    return log->current == nullptr ||
           log->current->size + length > log->env->object_size_max;
}

static void end_object(struct stripe_log *log)
{
    assert(!log->is_counted || log->env->is_large);
    if (log->is_counted) {
        write_memory_remove_stream(log->env->memory, log->env->stripe_buf_size);
        log->is_counted = false;
    }
    if (log->current != nullptr) {
        log_object_seal(log->current);
        log_object_unref(log->current);
        log->current = nullptr;
    }
    assert(log->next == nullptr || log->next->size == 0);
    log_object_unref(log->next);
    log->next = nullptr;
    log->stray_size = 0;
}

bool stripe_log_switch(struct stripe_log *log, const struct log_env *env)
{
    if (log->env == env && log->is_counted == env->is_large) {
        return true;
    }
    if (env->is_large &&
        !write_memory_add_stream(env->memory, env->stripe_buf_size)) {
        return false;
    }
    end_object(log);
    log->is_counted = env->is_large;
    log->env = env;
    return true;
}

void stripe_log_limit(struct stripe_log *log)
{
    struct log_object *object = log->current;

    if (object != nullptr && object->size < log->env->object_size_max &&
        object->size >= write_room_object_size(log->env)) {
        log->current = nullptr;
        log->stray_size = 0;
        trim(log);
        log_object_seal(object);
        log_object_push(object, false);
        log_object_unref(object);
    }
}

void log_object_use_set_aside(struct log_object *object)
{
    assert(object->writer != nullptr);
    object->is_reserved = true;
    object_writer_use_set_aside(object->writer);
}

void stripe_log_classify(struct stripe_log *log, size_t length, size_t reserved)
{
    const struct log_object *object = log->current;

    assert(reserved <= length);
    if (object != nullptr && object->is_reserved) {
        log->stray_size += length - reserved;
    } else {
        log->stray_size = object != nullptr && reserved > 0 ? object->size : 0;
    }
    if (log->stray_size > STRAY_MAX) {
        end_object(log);
    }
}

void stripe_log_use_set_aside(struct stripe_log *log)
{
    log_object_use_set_aside(log->current);
    if (log->next != nullptr) {
        log_object_use_set_aside(log->next);
    }
}

void stripe_log_seal(struct stripe_log *log)
{
    end_object(log);
    log->previous_size = log->size;
    log->size = 0;
}

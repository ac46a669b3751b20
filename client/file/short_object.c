#include "client/file/short_object.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"

#include "client/data/log_env.h"
#include "client/data/write_room.h"
#include "client/file/file_store.h"

/* Short objects may hold this fraction of cache_size, which is a third of the
 * write memory. */
constexpr int CACHE_PART = 8;

/* Attempts to store an object while more and more nodes fail. */
constexpr unsigned CODES_MAX = 4;

static bool has_stripe_buffer(const struct short_object *object)
{
    return object->size > FILE_INLINE_MAX;
}

/* Errors: -ENOBUFS, -ENOMEM */
static int take_stripe_buffer(struct file_store *store,
                              size_t size,
                              struct buf **ret_buf)
{
    uint64_t held = atomic_fetch_add(&store->short_bytes, size) + size;
    int rc = held <= store->config.cache_size / CACHE_PART
                 ? write_memory_take(store->memory, size, false, ret_buf)
                 : -EAGAIN;

    if (rc != 0) {
        store->short_bytes -= size;
    }
    return rc == -EAGAIN ? -ENOBUFS : rc;
}

/* Provide a buffer for `size` bytes in all. */
static int reserve(struct short_object *object, size_t size)
{
    const struct log_env *env;
    struct buf *buf;
    int rc;

    if (size <= FILE_INLINE_MAX) {
        object->buf =
            object->buf != nullptr ? object->buf : buf_new(FILE_INLINE_MAX);
        return object->buf != nullptr ? 0 : -ENOMEM;
    }
    if (!has_stripe_buffer(object)) {
        object->resolved = file_store_resolve(object->store, object->policy);
    }
    env = file_store_env(object->store, object->resolved);
    if (env == nullptr || size > env->stripe_length) {
        return env == nullptr ? -ENOMEM : -ENOBUFS;
    }
    if (has_stripe_buffer(object)) {
        return 0;
    }
    rc = take_stripe_buffer(object->store, env->stripe_buf_size, &buf);
    if (rc != 0) {
        return rc;
    }
    if (object->buf != nullptr) {
        memcpy(buf->data, object->buf->data, object->size);
        buf_unref(object->buf);
    }
    object->buf = buf;
    return 0;
}

int short_object_append(struct short_object *object,
                        const uint8_t *data,
                        size_t size)
{
    int rc = reserve(object, object->size + size);

    if (rc == 0) {
        memcpy(object->buf->data + object->size, data, size);
        object->size += size;
    }
    return rc;
}

static int put_stripe(const struct log_env *env,
                      struct object_writer *writer,
                      uint32_t index,
                      struct buf *buf,
                      size_t length)
{
    struct write_attempts attempts = { .first_ms = clock_mono_ms(),
                                       .size = length };
    int rc;

    do {
        attempts.last_ms = clock_mono_ms();
        rc = object_writer_put(writer, index, buf, length);
    } while (rc != 0 && (rc = write_room_await(env, rc, &attempts)) == 0);
    return rc;
}

/* For another code than the buffer was made for. Its parity might not fit, or
 * overwrite the data of the next stripe. */
static int put_in_parts(const struct short_object *object,
                        const struct log_env *env,
                        struct object_writer *writer)
{
    int rc = 0;

    for (size_t at = 0; rc == 0 && at < object->size;
         at += env->stripe_length) {
        size_t length = MIN(object->size - at, env->stripe_length);
        struct buf *buf = buf_new(env->stripe_buf_size);

        if (buf == nullptr) {
            return -ENOMEM;
        }
        memcpy(buf->data, object->buf->data + at, length);
        rc = put_stripe(env, writer, (uint32_t)(at / env->stripe_length), buf,
                        length);
        buf_unref(buf);
    }
    return rc;
}

static int store_in(const struct short_object *object,
                    const struct log_env *env,
                    uint32_t pool,
                    struct object_info *ret_info)
{
    struct object_writer *writer;
    int rc;

    *ret_info = (struct object_info){ .size = object->size,
                                      .k = env->policy.k,
                                      .m = env->policy.m,
                                      .is_narrow = env->policy.is_narrow };
    ret_info->id = log_object_new_id(env, pool);
    rc = object_writer_new(env->objio, &env->policy, &ret_info->id, &writer);
    if (rc != 0) {
        return rc;
    }
    ret_info->unit = object_writer_unit(writer);
    rc = env != file_store_env(object->store, object->resolved)
             ? put_in_parts(object, env, writer)
             : put_stripe(env, writer, 0, object->buf, object->size);
    if (rc == 0) {
        rc = object_writer_sync(writer);
    }
    ret_info->missing = object_writer_missing(writer);
    ret_info->layout = object_writer_layout(writer);
    object_writer_free(writer);
    return log_env_report(env, rc);
}

int short_object_store(const struct short_object *object,
                       uint64_t ino,
                       struct object_info *ret_info)
{
    struct file_meta *meta = object->store->config.meta;
    const struct log_env *env = file_store_env(object->store, object->resolved);
    int64_t start_ms = clock_mono_ms();
    int rc = -ERR_TOO_WIDE;

    assert(has_stripe_buffer(object) && env != nullptr);
    for (unsigned i = 0; i < CODES_MAX && rc == -ERR_TOO_WIDE; i++) {
        rc =
            store_in(object, log_env_fit(env), meta->pool(meta, ino), ret_info);
    }
    if (rc == -ERR_TOO_WIDE) {
        return write_room_has_spilled(env, start_ms) ? -ENOSPC : -EHOSTUNREACH;
    }
    return rc;
}

void short_object_clear(struct short_object *object)
{
    if (has_stripe_buffer(object)) {
        object->store->short_bytes -= object->buf->size;
    }
    buf_unref(object->buf);
    object->buf = nullptr;
    object->size = 0;
}

#include "client/file/short_object.h"

#include <assert.h>
#include <string.h>

#include "client/file/file_store.h"

/* Short objects may hold this fraction of cache_size, which is a third of the
 * write memory. */
#define CACHE_PART 8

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
            object->buf != NULL ? object->buf : buf_new(FILE_INLINE_MAX);
        return object->buf != NULL ? 0 : -ENOMEM;
    }
    if (!has_stripe_buffer(object)) {
        object->resolved = file_store_resolve(object->store, object->policy);
    }
    env = file_store_env(object->store, object->resolved);
    if (env == NULL || size > env->stripe_length) {
        return env == NULL ? -ENOMEM : -ENOBUFS;
    }
    if (has_stripe_buffer(object)) {
        return 0;
    }
    rc = take_stripe_buffer(object->store, env->stripe_buf_size, &buf);
    if (rc != 0) {
        return rc;
    }
    if (object->buf != NULL) {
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

int short_object_store(const struct short_object *object,
                       uint64_t ino,
                       struct object_info *ret_info)
{
    struct file_meta *meta = object->store->config.meta;
    const struct log_env *env = file_store_env(object->store, object->resolved);
    struct object_writer *writer;
    int rc;

    assert(has_stripe_buffer(object) && env != NULL);
    *ret_info = (struct object_info){ .size = object->size,
                                      .k = env->policy.k,
                                      .m = env->policy.m };
    ret_info->id = log_object_new_id(env, meta->pool(meta, ino));
    rc = object_writer_new(env->objio, &env->policy, &ret_info->id, &writer);
    if (rc != 0) {
        return rc;
    }
    ret_info->unit = object_writer_unit(writer);
    rc = object_writer_put(writer, 0, object->buf, object->size);
    if (rc == 0) {
        rc = object_writer_sync(writer);
    }
    ret_info->missing = object_writer_missing(writer);
    ret_info->layout =
        ret_info->missing == 0 ? object_writer_layout(writer) : 0;
    object_writer_free(writer);
    return rc;
}

void short_object_clear(struct short_object *object)
{
    if (has_stripe_buffer(object)) {
        object->store->short_bytes -= object->buf->size;
    }
    buf_unref(object->buf);
    object->buf = NULL;
    object->size = 0;
}

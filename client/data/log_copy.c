/* Sending an uncommitted object again after its sync has failed, its code has
 * turned out too wide, the map has begun to require redundancy that it lacks,
 * its id has been refused, or its file has moved to another shard.
 *
 * Stripes that have left the memory are durable, and are read back. The
 * copy has the same bytes at the same offsets under a new id, and goes to the
 * nodes that are up now. */

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"

#include "client/data/log_env.h"
#include "client/data/log_impl.h"

/* Nodes that lose so many copies in a row fail the call. The data is kept. */
constexpr unsigned COPIES_MAX = 4;

/* Append the object's next stripe to its copy. `space` has room for a stripe.
 */
static int copy_stripe(struct log_object *object,
                       const struct object_info *info,
                       uint8_t *space)
{
    uint64_t offset = log_object_size(object->copy);
    size_t length = MIN(info->size - offset, object->env->stripe_length);
    const uint8_t *data = space;
    struct buf *buf;
    int rc = 0;

    log_object_locate(object, offset, length, &buf, &data, &length);
    if (buf == nullptr) {
        rc = objio_read(object->env->objio, info, offset, length, space);
    }
    if (rc == 0) {
        rc = log_object_append(object->copy, data, length, &offset);
    }
    buf_unref(buf);
    return rc == -EIO ? -ENODATA : rc;
}

/* One stripe at a time, because appends are not subject to the memory limit. */
static int copy_stripes(struct log_object *object, enum log_wait wait)
{
    uint8_t *space = malloc(object->env->stripe_length);
    struct object_info info;
    int rc = space != nullptr ? 0 : -ENOMEM;

    (void)log_object_info(object, &info);
    log_object_push(object->copy, false); /* what has failed before */
    while (rc == 0 && log_object_size(object->copy) < info.size) {
        rc = log_object_wait(object->copy, wait);
        if (rc == 0) {
            rc = object->copy->is_too_wide ? -EIO
                                           : copy_stripe(object, &info, space);
        }
    }
    free(space);
    return rc;
}

static int try_copy(struct log_object *object,
                    const struct log_env *env,
                    uint32_t pool,
                    enum log_wait wait)
{
    const struct log_env *fit = log_env_fit(env);
    int rc = 0;

    if (object->copy != nullptr &&
        (object->copy->needs_copy ||
         (object->copy->env->policy.m == 0 && fit->policy.m > 0) ||
         object_id_pool(&object->copy->source.info.id) != pool)) {
        log_object_retire(object->copy);
        log_object_unref(object->copy);
        object->copy = nullptr;
    }
    if (object->copy == nullptr) {
        rc = log_object_new_unkept(fit, pool, &object->copy);
        if (rc == 0 && object->is_reserved) {
            log_object_use_set_aside(object->copy);
        }
    }
    if (rc == 0) {
        rc = copy_stripes(object, wait);
    }
    if (rc == 0) {
        log_object_seal(object->copy);
        log_object_push(object->copy, wait == LOG_WAIT_FULL);
        rc = log_object_wait(object->copy, wait);
    }
    return rc != 0 ? rc : log_object_sync(object->copy, wait);
}

int log_copy_get(struct log_object *object,
                 const struct log_env *env,
                 uint32_t pool,
                 enum log_wait wait,
                 struct log_object **ret_copy)
{
    int64_t start_ms = clock_mono_ms();
    int rc = try_copy(object, env, pool, wait);

    for (unsigned n = 1; n < COPIES_MAX && rc == -EIO &&
                         object->copy != nullptr && object->copy->needs_copy;
         n++) {
        rc = try_copy(object, env, pool, wait);
    }
    if (rc == 0) {
        *ret_copy = object->copy;
    }
    return rc == -EIO && object->copy != nullptr && object->copy->is_too_wide &&
                   write_room_has_spilled(env, start_ms)
               ? -ENOSPC
               : rc;
}

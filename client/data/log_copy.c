#include "client/data/log_copy.h"

#include <errno.h>
#include <stdlib.h>

/* One stripe at a time, because appends are not subject to the memory limit. */
static int copy_stripes(const struct object_info *info, struct log_object *copy)
{
    const struct log_env *env = log_object_env(copy);
    uint8_t *data = malloc(env->stripe_length);
    int rc = data != NULL ? 0 : -ENOMEM;

    for (uint64_t at = 0; rc == 0 && at < info->size;
         at += env->stripe_length) {
        size_t length = info->size - at < env->stripe_length
                            ? (size_t)(info->size - at)
                            : env->stripe_length;
        uint64_t offset;

        rc = objio_read(env->objio, info, at, length, data);
        rc = rc == -EIO ? -ESTALE : rc;
        if (rc == 0) {
            rc = log_object_append(copy, data, length, &offset);
        }
        if (rc == 0) {
            rc = log_object_wait(copy);
        }
    }
    free(data);
    return rc;
}

int log_copy_new(struct log_object *object,
                 uint32_t pool,
                 struct log_object **ret_copy)
{
    struct log_object *copy = NULL;
    struct object_info info;
    int rc;

    (void)log_object_info(object, &info);
    rc = log_object_new(log_object_env(object), pool, NULL, NULL, &copy);
    if (rc == 0) {
        rc = copy_stripes(&info, copy);
    }
    if (rc == 0) {
        rc = log_object_store(copy);
    }
    if (rc != 0) {
        log_object_unref(copy);
        return rc;
    }
    *ret_copy = copy;
    return 0;
}

#include "common/object/object_rebuild.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/object/object_writer.h"

int object_writer_store_again(struct object_writer *writer)
{
    const struct objio_policy *policy = &writer->policy;
    const struct object_info info = { .id = writer->id,
                                      .size = writer->size,
                                      .k = policy->k,
                                      .m = policy->m,
                                      .unit = object_writer_unit(writer),
                                      .may_be_deleted = !writer->is_rebuild };
    uint64_t capacity = (uint64_t)policy->k * policy->unit;
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i * capacity < info.size; i++) {
        size_t length = (size_t)MIN(capacity, info.size - i * capacity);
        struct buf *buf = buf_new(objio_stripe_buf_size(policy));

        rc = buf != NULL ? objio_read(writer->objio, &info, i * capacity,
                                      length, buf->data)
                         : -ENOMEM;
        if (rc == 0) {
            rc = object_writer_put(writer, i, buf, length);
        }
        buf_unref(buf);
    }
    return rc;
}

/* A writer keeps the placement that it began with, so this takes a new one. It
 * must use the object's key, and not be assigned the newest. */
static int new_writer(const struct object_writer *old,
                      struct object_writer **ret_writer)
{
    struct objio_policy keyless = old->policy;
    struct object_id id = old->id;
    int rc;

    keyless.is_encrypted = false;
    rc = object_writer_new(old->objio, &keyless, &id, ret_writer);
    if (rc == 0) {
        (*ret_writer)->policy = old->policy;
        (*ret_writer)->key = old->key;
        (*ret_writer)->key_version = old->key_version;
        (*ret_writer)->size = old->size;
        (*ret_writer)->is_rebuild = true;
    }
    return rc;
}

int object_rebuild(struct object_writer *writer)
{
    struct object_writer *again = NULL;
    int rc = new_writer(writer, &again);

    if (rc == 0) {
        rc = object_writer_store_again(again);
    }
    if (rc == 0) {
        rc = object_writer_sync(again);
    }
    if (rc == 0) {
        __atomic_store_n(&writer->has_misplaced, true, __ATOMIC_RELAXED);
        __atomic_store_n(&writer->missing, object_writer_missing(again),
                         __ATOMIC_RELAXED);
    }
    object_writer_free(again);
    return rc;
}

/* No node has the instance 0, so a sync treats all as having restarted. */
static int assume_stored(struct object_writer *writer)
{
    uint64_t capacity = (uint64_t)writer->policy.k * writer->policy.unit;
    size_t n_stripes = howmany(writer->size, capacity);

    writer->placed =
        calloc(n_stripes * writer->n_blocks, sizeof *writer->placed);
    writer->is_put = calloc(n_stripes, sizeof *writer->is_put);
    if (writer->placed == NULL || writer->is_put == NULL) {
        return -ENOMEM;
    }
    writer->n_stripes = (uint32_t)n_stripes;
    for (size_t i = 0; i < n_stripes * writer->n_blocks; i++) {
        uint8_t node = (uint8_t)(i % writer->n_blocks);

        writer->is_put[i / writer->n_blocks] = true;
        if (node < writer->n_nodes) {
            writer->placed[i] =
                (struct placed){ .node = node, .state = PLACED_STORED };
        }
    }
    return 0;
}

int object_writer_adopt(struct objio *objio,
                        const struct object_info *object,
                        uint32_t min_write,
                        struct object_writer **ret_writer)
{
    const struct objio_policy keyless = { .k = object->k,
                                          .m = object->m,
                                          .unit = object_unit(object),
                                          .min_write = min_write,
                                          .is_compressed =
                                              object_is_compressed(object) };
    struct object_id id = object->id;
    struct object_writer *writer;
    int rc = object_writer_new(objio, &keyless, &id, &writer);

    if (rc != 0) {
        return rc;
    }
    writer->size = object->size;
    writer->key_version = object_key_version(object);
    writer->policy.is_encrypted = writer->key_version != 0;
    rc = assume_stored(writer);
    if (rc == 0 && writer->policy.is_encrypted) {
        rc = key_ring_get(objio->config.keys, &id, writer->key_version,
                          &writer->key);
    }
    if (rc != 0) {
        object_writer_free(writer);
        return rc;
    }
    *ret_writer = writer;
    return 0;
}

#include "common/object/legacy_adopt.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/object/object_writer.h"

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

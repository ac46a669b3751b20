#include "common/object/block_restore.h"

#include <errno.h>
#include <string.h>

#include "common/object/compressed_read.h"
#include "common/object/objio_impl.h"
#include "common/object/stripe.h"

/* One stripe of an uncompressed object or of a view (compressed_read.h). */
struct place {
    const struct object_info *object; /* borrowed */
    uint32_t stripe;
    uint32_t length;     /* bytes of the object in it */
    uint32_t block_size; /* of each of its blocks */
};

size_t block_restore_buf_size(const struct object_info *object)
{
    return (size_t)(object->k + object->m) * object_unit(object);
}

/* Read bytes of the stripe, padded with zeros as the writer encoded them. */
static int read_padded(struct objio *objio,
                       const struct place *place,
                       uint32_t start,
                       uint32_t length,
                       uint8_t *target)
{
    struct object_info object = *place->object;
    uint64_t begin = (uint64_t)place->stripe * object.k * object_unit(&object);
    uint32_t n = start >= place->length           ? 0
                 : length > place->length - start ? place->length - start
                                                  : length;
    int rc = 0;

    object.as_stored = true;
    if (n > 0) {
        rc = objio_read(objio, &object, begin + start, n, target);
    }
    memset(target + n, 0, length - n);
    return rc;
}

/* Compute a parity block from the whole stripe. */
static int rebuild_parity(struct objio *objio,
                          const struct place *place,
                          struct buf *buf)
{
    const struct object_info *object = place->object;
    uint8_t *blocks[EC_BLOCKS_MAX];
    const struct ec *codec;
    int rc = objio_codec(objio, object->k, object->m, &codec);

    if (rc == 0) {
        rc = read_padded(objio, place, 0, object->k * place->block_size,
                         buf->data);
    }
    if (rc != 0) {
        return rc;
    }
    for (uint32_t i = 0; i < object->k + object->m; i++) {
        blocks[i] = buf->data + (size_t)i * place->block_size;
    }
    ec_encode(codec, blocks, blocks + object->k, place->block_size);
    return 0;
}

static bool is_valid(const struct lost_block *block)
{
    const struct object_info *object = block->object;

    return object_is_valid(object) && block->index < object->k + object->m &&
           block->stripe <
               stripe_count(object->size, object->k, object_unit(object));
}

int block_restore(struct objio *objio,
                  const struct lost_block *block,
                  struct buf *buf,
                  size_t *ret_offset,
                  uint32_t *ret_length)
{
    struct object_info object = *block->object;
    struct place place = { .object = &object, .stripe = block->stripe };

    if (!is_valid(block)) {
        return -EINVAL;
    }
    *ret_offset = 0;
    if (object_is_compressed(&object)) {
        int rc =
            compressed_read_view(objio, block->object, block->stripe, &object);

        if (rc != 0) {
            return rc;
        }
    }
    place.length = stripe_length(object.size, object.k, object_unit(&object),
                                 block->stripe);
    place.block_size = stripe_block_size(place.length, object.k);
    *ret_length = place.block_size;
    if (block->index < object.k) {
        return read_padded(objio, &place, block->index * place.block_size,
                           place.block_size, buf->data);
    }
    *ret_offset = (size_t)block->index * place.block_size;
    return rebuild_parity(objio, &place, buf);
}

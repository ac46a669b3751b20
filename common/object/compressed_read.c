#include "common/object/compressed_read.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/log.h"
#include "common/object/objio_impl.h"

/* A stripe of a compressed object. */
struct stripe {
    struct objio *objio;              /* borrowed */
    const struct object_info *object; /* borrowed */
    uint32_t number;
    uint64_t offset;          /* of its first byte in the object */
    struct frame_table table; /* `ends` are 0 unless is_compressed() */
};

static void stripe_init(struct stripe *stripe,
                        struct objio *objio,
                        const struct object_info *object,
                        uint32_t number)
{
    uint32_t unit = object_unit(object);
    uint32_t length = stripe_length(object->size, object->k, unit, number);

    *stripe = (struct stripe){
        .objio = objio,
        .object = object,
        .number = number,
        .offset = (uint64_t)number * object->k * unit,
        .table = { length, stripe_block_size(length, object->k), { 0 } },
    };
}

static bool is_compressed(const struct stripe *stripe)
{
    return stripe->table.block_size <
           stripe_block_size(stripe->table.length, stripe->object->k);
}

static struct object_info view_of(const struct stripe *stripe)
{
    struct object_info view = *stripe->object;

    view.unit &= ~OBJECT_COMPRESSED;
    view.size = stripe->offset + (is_compressed(stripe)
                                      ? view.k * stripe->table.block_size
                                      : stripe->table.length);
    return view;
}

/* Read the head of the stripe as if it had the smallest possible blocks, and
 * record their real size. A stripe that is too short to be compressed is not
 * read. `head` has room for COMPRESSION_HEAD_MAX bytes.
 * Errors: -EBADMSG no such stripe has that block size; those of objio_read() */
static int read_head(struct stripe *stripe, bool as_stored, uint8_t *head)
{
    struct frame_table *table = &stripe->table;
    uint32_t head_size = compression_head_size(table->length);
    struct object_info view;
    int rc;

    if (table->block_size <= head_size) {
        return 0;
    }
    table->block_size = head_size;
    view = view_of(stripe);
    view.as_stored = as_stored;
    rc = object_read_uncompressed(stripe->objio, &view, stripe->offset,
                                  head_size, head, &table->block_size);
    if (rc == 0 && !object_allows_block_size(stripe->object, stripe->number,
                                             table->block_size)) {
        return -EBADMSG;
    }
    return rc;
}

static int load_table(struct stripe *stripe)
{
    struct frame_cache *cache = &stripe->objio->frame_cache;
    const struct object_info *object = stripe->object;
    uint8_t head[COMPRESSION_HEAD_MAX];
    int rc;

    if (frame_cache_get(cache, &object->id, stripe->number, &stripe->table)) {
        return 0;
    }
    rc = read_head(stripe, false, head);
    if (rc == 0 && is_compressed(stripe)) {
        rc = compression_parse_table(head, object->k, &stripe->table);
    }
    if (rc == 0) {
        frame_cache_put(cache, &object->id, stripe->number, &stripe->table);
    }
    return rc;
}

static int read_stored(const struct stripe *stripe,
                       struct block_range range,
                       uint8_t *target)
{
    struct object_info view = view_of(stripe);

    return object_read_uncompressed(stripe->objio, &view,
                                    stripe->offset + range.start, range.length,
                                    target, nullptr);
}

static int read_frames(const struct stripe *stripe,
                       struct block_range wanted,
                       uint8_t *target)
{
    struct block_range range = compression_locate(&stripe->table, wanted);
    uint8_t *frames = malloc(range.length);
    int rc = frames != nullptr ? read_stored(stripe, range, frames) : -ENOMEM;

    if (rc == 0) {
        rc = compression_decode(&stripe->objio->decompressors, &stripe->table,
                                wanted, frames, target);
    }
    free(frames);
    return rc;
}

/* Callers handle a malformed stripe like one whose blocks are lost. */
static int to_read_error(const struct stripe *stripe, int rc)
{
    if (rc != -EBADMSG) {
        return rc;
    }
    OBJIO_COUNT(stripe->objio, blocks_damaged);
    log_debug("malformed compressed stripe object=%016" PRIx64 ":%" PRIx64
              " stripe=%" PRIu32,
              stripe->object->id.session, stripe->object->id.serial,
              stripe->number);
    return -EIO;
}

int compressed_read(struct objio *objio,
                    const struct object_info *object,
                    uint64_t offset,
                    size_t length,
                    uint8_t *target)
{
    uint32_t capacity = object->k * object_unit(object);
    uint64_t end = offset + length;

    while (offset < end) {
        uint32_t start = (uint32_t)(offset % capacity);
        struct block_range wanted = { start, (uint32_t)MIN(end - offset,
                                                           capacity - start) };
        struct stripe stripe;
        int rc;

        stripe_init(&stripe, objio, object, (uint32_t)(offset / capacity));
        rc = load_table(&stripe);
        if (rc == 0) {
            rc = is_compressed(&stripe) ? read_frames(&stripe, wanted, target)
                                        : read_stored(&stripe, wanted, target);
        }
        if (rc != 0) {
            return to_read_error(&stripe, rc);
        }
        offset += wanted.length;
        target += wanted.length;
    }
    return 0;
}

int compressed_read_view(struct objio *objio,
                         const struct object_info *object,
                         uint32_t stripe,
                         struct object_info *ret_view)
{
    uint8_t head[COMPRESSION_HEAD_MAX];
    struct stripe found;
    int rc;

    stripe_init(&found, objio, object, stripe);
    rc = read_head(&found, true, head);
    if (rc == 0) {
        *ret_view = view_of(&found);
    }
    return to_read_error(&found, rc);
}

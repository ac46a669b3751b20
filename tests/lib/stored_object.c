#include "tests/lib/stored_object.h"

#include <check.h>

#include "common/object/stripe.h"

struct block_fake *fake;
struct placement *placement;
struct objio *objio;
const struct objio_policy policy = { .k = K,
                                     .m = M,
                                     .unit = UNIT,
                                     .min_write = K + 1 };
struct object_info object;

void put_object(void)
{
    struct objio_policy used = policy;
    struct object_writer *writer;

    used.is_compressed = object_is_compressed(&object);
    ck_assert_int_eq(object_writer_new(objio, &used, &object.id, &writer), 0);
    for (uint32_t i = 0; i < 3; i++) {
        struct buf *stripe = buf_new(objio_stripe_buf_size(&policy));
        uint32_t length = stripe_length(SIZE, K, UNIT, i);

        for (uint32_t j = 0; j < length; j++) {
            stripe->data[j] = (uint8_t)(j * 7 + i + j / 251);
        }
        ck_assert_int_eq(object_writer_put(writer, i, stripe, length), 0);
        buf_unref(stripe);
    }
    ck_assert_int_eq(object_writer_sync(writer), 0);
    ck_assert_uint_eq(object_writer_missing(writer), 0);
    object_writer_free(writer);
}

uint32_t home(uint32_t index)
{
    return placement_nodes(placement, &object.id)[index];
}

void open_nodes(void)
{
    struct placement_node nodes[NODES];
    struct objio_config config = { .timeout_ms = 30000 };

    for (uint32_t i = 0; i < NODES; i++) {
        nodes[i] = (struct placement_node){ .id = i + 1, .weight = 1 };
    }
    ck_assert_int_eq(placement_new(nodes, NODES, NODES, &placement), 0);
    fake = block_fake_new(NODES, 1);
    config.io = block_fake_io(fake);
    config.placement = placement;
    ck_assert_int_eq(objio_new(&config, &objio), 0);
    object = (struct object_info){
        .id = { 3, 4 }, .size = SIZE, .k = K, .m = M, .unit = UNIT
    };
}

void close_nodes(void)
{
    objio_free(objio);
    block_fake_free(fake);
    placement_unref(placement);
}

#include <assert.h>
#include <errno.h>
#include <stddef.h>
#include <string.h>

#include "common/bounds.h"
#include "common/clock.h"
#include "common/memory/slices.h"
#include "common/object/compressed_read.h"
#include "common/object/small_read.h"
#include "common/object/stripe_read.h"

/* Limits on the transfers that one call has in flight. */
constexpr unsigned STRIPES_IN_FLIGHT = 4;
constexpr unsigned BLOCKS_IN_FLIGHT = 24;

/* The slices of a shorter block would pin too much of their neighbours. */
constexpr unsigned LENT_SIZE_MIN = 512u << 10;

/* Where the bytes of a read go. */
struct read_target {
    uint8_t *data;         /* borrowed */
    struct slices *slices; /* borrowed, or NULL: see read_context */
};

/* One call of objio_read(): a window of stripes moves over the range. */
struct object_read {
    struct read_context context;
    uint64_t next;   /* offset in the object where the next stripe begins */
    uint64_t end;    /* of the range */
    uint8_t *target; /* borrowed: where byte `next` goes */
    int rc;          /* the first failure */
    uint32_t active; /* bit i: stripes[i] is in use */
    struct stripe_read stripes[STRIPES_IN_FLIGHT];
};

static bool has_room(const struct object_read *read)
{
    return read->active == 0 ||
           (read->active != bit_mask(STRIPES_IN_FLIGHT) &&
            read->context.n_running + read->context.object->k <=
                BLOCKS_IN_FLIGHT);
}

static void begin_stripe(struct object_read *read, int64_t now_ms)
{
    const struct object_info *object = read->context.object;
    uint32_t slot = (uint32_t)__builtin_ctz(~read->active);
    struct stripe_read *stripe = &read->stripes[slot];
    uint32_t capacity = object->k * object_unit(object);
    uint32_t start = (uint32_t)(read->next % capacity);
    uint64_t length = read->end - read->next;

    if (length > capacity - start) {
        length = capacity - start;
    }
    stripe->stripe = (uint32_t)(read->next / capacity);
    stripe->start = start;
    stripe->length = (uint32_t)length;
    stripe->target = read->target;
    read->active |= 1u << slot;
    read->next += length;
    read->target += length;
    stripe_read_begin(stripe, &read->context, now_ms);
}

static void fail(struct object_read *read, int rc)
{
    read->rc = rc;
    read->next = read->end;
    for (uint32_t i = 0; i < STRIPES_IN_FLIGHT; i++) {
        if (read->active & 1u << i) {
            stripe_read_abort(&read->stripes[i], rc);
        }
    }
}

/* Step the active stripes; release those that are done. */
static void step_stripes(struct object_read *read, int64_t now_ms)
{
    for (uint32_t i = 0; i < STRIPES_IN_FLIGHT; i++) {
        struct stripe_read *stripe = &read->stripes[i];

        if ((read->active & 1u << i) && stripe_read_step(stripe, now_ms)) {
            read->active &= ~(1u << i);
            stripe_read_close(stripe);
            if (stripe->rc != 0 && read->rc == 0) {
                fail(read, stripe->rc);
            }
        }
    }
}

static void wait_for_transfers(struct object_read *read, int64_t now_ms)
{
    struct block_io *io = read->context.objio->config.io;
    int64_t wake_ms = read->context.deadline_ms;

    if (wake_ms <= now_ms) {
        wake_ms = now_ms + RETRY_MS_MAX; /* only cancelled transfers are left */
    }
    for (uint32_t i = 0; i < STRIPES_IN_FLIGHT; i++) {
        if (read->active & 1u << i) {
            wake_ms = earlier(wake_ms, stripe_read_wake_ms(&read->stripes[i]));
        }
    }
    (void)io->wait(io, read->context.queue, wake_ms);
}

static int run(struct object_read *read, int64_t now_ms)
{
    while (read->next < read->end || read->active != 0) {
        while (read->next < read->end && has_room(read)) {
            begin_stripe(read, now_ms);
        }
        wait_for_transfers(read, now_ms);
        now_ms = clock_mono_ms();
        step_stripes(read, now_ms);
    }
    assert(read->context.n_running == 0);
    return read->rc;
}

/* Read the range from the nodes of one placement. */
static int read_by(struct object_read *read,
                   const struct placement *placement,
                   uint64_t offset,
                   size_t length,
                   uint8_t *target)
{
    const struct object_id *id = &read->context.object->id;
    int64_t now_ms = clock_mono_ms();

    read->context.placement = placement;
    read->context.n_nodes = 0;
    read->context.n_listed = placement_n_listed(placement, id);
    memcpy(read->context.nodes, placement_nodes(placement, id),
           read->context.n_listed * sizeof *read->context.nodes);
    read->context.n_running = 0;
    read->next = offset;
    read->end = offset + length;
    read->target = target;
    read->rc = 0;
    read->active = 0;
    return run(read, now_ms);
}

/* The placement to retry with after `tried` yielded too few blocks; `tried`
 * itself if there is no newer one. The cluster is not queried for an object
 * that may have been deleted: a caller that finds that it still exists reads
 * again. */
static struct placement *next_placement(struct objio *objio,
                                        const struct object_info *object,
                                        const struct placement *tried)
{
    const struct objio_config *config = &objio->config;
    struct placement *newest = objio_take_place(objio).placement;

    if (newest == tried && config->find_newest != nullptr &&
        !object->may_be_deleted) {
        placement_unref(newest);
        config->find_newest(config->context);
        newest = objio_take_place(objio).placement;
    }
    return newest;
}

static bool should_merge(const struct objio_config *config, size_t length)
{
    return length > 0 && length <= BLOCK_MORE_LENGTH_MAX &&
           config->is_cpu_bound != nullptr && config->is_cpu_bound();
}

/* The blocks may have moved, so a read that fails with -EIO is retried with a
 * newer placement. */
static int read_stored(struct objio *objio,
                       const struct object_info *object,
                       uint64_t offset,
                       size_t length,
                       struct read_target target,
                       uint32_t *ret_block_size)
{
    const struct objio_config *config = &objio->config;
    struct placement *placement;
    struct placement *tried = nullptr;
    const struct small_read small = { object, offset, length, target.data,
                                      false };
    struct object_read read; /* big: only what is used is set */
    int64_t begin_ms = clock_mono_ms();
    int rc;

    read.context.deadline_ms = begin_ms + config->timeout_ms;
    if (ret_block_size == nullptr && should_merge(config, length) &&
        small_read_merged(objio, &small,
                          earlier(stripe_read_slow_ms(objio, length, begin_ms),
                                  read.context.deadline_ms))) {
        stripe_read_learn(objio, length, clock_mono_ms() - begin_ms);
        return 0;
    }
    read.context.waited_ms = clock_mono_ms() - begin_ms;
    rc = objio_codec(objio, object->k, object->m, &read.context.codec);
    if (rc != 0) {
        return rc;
    }
    read.context.objio = objio;
    read.context.block_size_seen = 0;
    read.context.object = object;
    read.context.slices = target.slices;
    read.context.queue = config->io->queue(config->io);
    if (read.context.queue == nullptr) {
        return -ENOMEM;
    }
    placement = objio_take_place(objio).placement;
    do {
        placement_unref(tried);
        tried = placement;
        rc = read_by(&read, placement, offset, length, target.data);
        if (rc != 0 && target.slices != nullptr) {
            slices_close(target.slices);
        }
        placement = rc == -EIO ? next_placement(objio, object, tried) : nullptr;
    } while (placement != nullptr && placement != tried);
    placement_unref(placement);
    placement_unref(tried);
    if (ret_block_size != nullptr) {
        *ret_block_size = read.context.block_size_seen;
    }
    return rc;
}

int object_read_uncompressed(struct objio *objio,
                             const struct object_info *object,
                             uint64_t offset,
                             size_t length,
                             uint8_t *target,
                             uint32_t *ret_block_size)
{
    const struct read_target flat = { .data = target };
    struct cipher_key key;
    int rc;

    assert(!object_is_compressed(object));
    if (object_id_key(&object->id) == 0 || object->as_stored) {
        return read_stored(objio, object, offset, length, flat, ret_block_size);
    }
    rc = key_ring_get(objio->config.keys, &object->id,
                      object_key_version(object), &key);
    if (rc != 0) {
        return rc;
    }
    rc = read_stored(objio, object, offset, length, flat, ret_block_size);
    if (rc == 0) {
        rc = cipher_apply(&key, offset, target, length, target);
    }
    cipher_key_wipe(&key);
    return rc;
}

int objio_read(struct objio *objio,
               const struct object_info *object,
               uint64_t offset,
               size_t length,
               uint8_t *target)
{
    if (!object_is_valid(object) ||
        !bounds_contain(object->size, offset, length)) {
        return -EINVAL;
    }
    if (object_is_compressed(object)) {
        assert(!object->as_stored);
        return compressed_read(objio, object, offset, length, target);
    }
    return object_read_uncompressed(objio, object, offset, length, target,
                                    nullptr);
}

/* Whether the range is one block of a full stripe, stored as it is read. */
static bool is_plain_block(const struct object_info *object,
                           uint64_t offset,
                           size_t length)
{
    uint64_t capacity = (uint64_t)object->k * object_unit(object);

    return object_is_valid(object) && !object_is_compressed(object) &&
           object_id_key(&object->id) == 0 && length == object_unit(object) &&
           offset % length == 0 && offset / capacity < object->size / capacity;
}

int objio_read_slices(struct objio *objio,
                      const struct object_info *object,
                      uint64_t offset,
                      size_t length,
                      struct slices *ret_slices)
{
    struct slices lent = { .n_iov = 0 };
    struct read_target target = { slices_init(ret_slices, length), &lent };
    int rc;

    if (target.data == nullptr) {
        return -ENOMEM;
    }
    rc = length >= LENT_SIZE_MIN && is_plain_block(object, offset, length)
             ? read_stored(objio, object, offset, length, target, nullptr)
             : objio_read(objio, object, offset, length, target.data);
    if (rc != 0 || lent.n_iov > 0) {
        slices_close(ret_slices);
        *ret_slices = lent;
    }
    return rc;
}

bool objio_is_degraded(struct objio *objio, const struct object_info *object)
{
    struct block_op op = { .key.object = object->id };

    while (op.key.index < object->k && objio_assign_node(objio, &op)) {
        op.key.index++;
    }
    return op.key.index < object->k ||
           (object->missing & bit_mask(object->k)) != 0;
}

#include "common/object/restore_stream.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/object/objio_impl.h"
#include "common/object/stripe.h"

/* The stream is full with so many blocks, or bytes of their stripes. */
constexpr unsigned SLOTS_MAX = 64;
constexpr unsigned WINDOW_SIZE = 32u << 20;

/* Behind a slow link or disk, so many gets would time out together. So the
 * stream takes one more block for each that arrives within PROMPT_MS, and one
 * fewer for each other. */
constexpr unsigned SLOTS_FIRST = 2;
constexpr int PROMPT_MS = 500;

/* A get may take this many times as long as a single read, because it queues
 * behind the others, and its node puts clients first. */
constexpr int TIMEOUT_FACTOR = 4;

constexpr int WAIT_MS = 200;

/* A block being restored. In the masks, bit i stands for block i of its stripe.
 * The get of the block itself is the copy from its source. */
struct slot {
    struct object_info object;
    struct lost_block block; /* of `object` */
    void *context;           /* borrowed */
    uint32_t size;           /* of the stripe's blocks, unless compressed */
    uint32_t untried;        /* has a node, and no get has been started */
    int64_t begin_ms;
    uint32_t running;
    uint32_t have;
    uint32_t abortable;              /* its node was up when the get began */
    struct buf *bufs[EC_BLOCKS_MAX]; /* owned; may be NULL */
    struct block_op ops[EC_BLOCKS_MAX];
};

struct restore_stream {
    struct objio *objio;       /* borrowed */
    struct block_io *io;       /* borrowed */
    struct block_queue *queue; /* borrowed: the thread's */
    size_t first;              /* the oldest of `slots`, a ring */
    size_t n;
    size_t n_max;
    size_t window; /* bytes of their stripes */
    struct slot slots[SLOTS_MAX];
};

static struct slot *slot_at(struct restore_stream *stream, size_t i)
{
    assert(i < stream->n);
    return &stream->slots[(stream->first + i) % SLOTS_MAX];
}

/* ---------------------------------------------------------------- fetching */

static void fetched(struct block_op *op)
{
    struct slot *slot = op->context;

    slot->running &= ~(1u << op->key.index);
    if (op->rc == 0 && object_allows_block_size(&slot->object, op->key.stripe,
                                                op->result_length)) {
        slot->have |= 1u << op->key.index;
    }
}

static void fetch(struct restore_stream *stream,
                  struct slot *slot,
                  uint32_t index)
{
    struct block_op *op = &slot->ops[index];

    slot->untried &= ~(1u << index);
    slot->bufs[index] = buf_new(slot->size);
    if (slot->bufs[index] == nullptr) {
        return;
    }
    op->type = BLOCK_GET;
    op->key = (struct block_key){ slot->object.id, slot->block.stripe, index };
    op->length = slot->size;
    op->target = slot->bufs[index]->data;
    op->deadline_ms =
        clock_mono_ms() + TIMEOUT_FACTOR * stream->objio->config.timeout_ms;
    op->done = fetched;
    op->context = slot;
    slot->running |= 1u << index;
    stream->io->start(stream->io, stream->queue, op);
}

/* Those of `blocks` whose nodes are up. */
static uint32_t find_up(struct restore_stream *stream,
                        const struct slot *slot,
                        uint32_t blocks)
{
    for (uint32_t left = blocks; left != 0; left &= left - 1) {
        int index = __builtin_ctz(left);

        if (!stream->io->is_up(stream->io, slot->ops[index].node)) {
            blocks &= ~(1u << index);
        }
    }
    return blocks;
}

static bool is_enough(const struct slot *slot, uint32_t blocks)
{
    return (blocks & 1u << slot->block.index) != 0 ||
           count_bits(blocks) >= slot->object.k;
}

/* Start gets until they suffice, if that is possible. */
static void advance(struct restore_stream *stream, struct slot *slot)
{
    uint32_t own = 1u << slot->block.index;

    while (!is_enough(slot, slot->have | slot->running) &&
           is_enough(slot, slot->have | slot->running | slot->untried)) {
        uint32_t up = find_up(stream, slot, slot->untried);
        uint32_t usable = is_enough(slot, slot->have | slot->running | up)
                              ? up
                              : slot->untried;
        uint32_t best = (usable & own) != 0 ? own : up != 0 ? up : usable;
        uint32_t index = (uint32_t)__builtin_ctz(best);

        slot->abortable |= up & 1u << index;
        fetch(stream, slot, index);
    }
}

static void cancel(struct restore_stream *stream,
                   struct slot *slot,
                   uint32_t blocks)
{
    slot->abortable &= ~blocks;
    for (uint32_t left = blocks; left != 0; left &= left - 1) {
        stream->io->cancel(stream->io, &slot->ops[__builtin_ctz(left)]);
    }
}

/* Give up the gets whose nodes are down or slow, if others can replace them. */
static void abort_lagging(struct restore_stream *stream, struct slot *slot)
{
    uint32_t watched = slot->running & slot->abortable;
    uint32_t lagging = watched & ~find_up(stream, slot, watched);

    for (uint32_t left = watched; left != 0; left &= left - 1) {
        int index = __builtin_ctz(left);

        if (block_io_is_slow(stream->io, slot->ops[index].node)) {
            lagging |= 1u << index;
        }
    }
    if (is_enough(slot, slot->have | (slot->running & ~lagging) |
                            find_up(stream, slot, slot->untried))) {
        cancel(stream, slot, lagging);
    }
}

static void find_nodes(struct objio *objio, struct slot *slot)
{
    struct placement *placement = objio_take_place(objio).placement;
    const uint32_t *nodes = placement_nodes(placement, &slot->object.id);

    for (uint32_t i = 0; i < slot->object.k + slot->object.m; i++) {
        if (i == slot->block.index) {
            slot->ops[i].node = slot->block.source;
        } else if (i < placement_n_listed(placement, &slot->object.id)) {
            slot->ops[i].node = nodes[i];
        }
        slot->untried |= slot->ops[i].node != 0 ? 1u << i : 0;
    }
    placement_unref(placement);
}

void restore_stream_add(struct restore_stream *stream,
                        const struct lost_block *block,
                        void *context)
{
    const struct object_info *object = block->object;
    uint32_t length = stripe_length(object->size, object->k,
                                    object_unit(object), block->stripe);
    struct slot *slot;

    assert(!restore_stream_is_full(stream));
    assert(object_is_valid(object) && block->index < object->k + object->m);
    stream->n++;
    slot = slot_at(stream, stream->n - 1);
    *slot = (struct slot){ .object = *object,
                           .block = *block,
                           .context = context,
                           .begin_ms = clock_mono_ms(),
                           .size = stripe_block_size(length, object->k) };
    slot->block.object = &slot->object;
    stream->window += (size_t)slot->size * object->k;
    find_nodes(stream->objio, slot);
    advance(stream, slot);
}

bool restore_stream_wait(struct restore_stream *stream)
{
    int64_t deadline_ms = clock_mono_ms() + WAIT_MS;

    do {
        for (size_t i = 0; i < stream->n; i++) {
            advance(stream, slot_at(stream, i));
        }
        if (slot_at(stream, 0)->running == 0) {
            return true;
        }
    } while (stream->io->wait(stream->io, stream->queue, deadline_ms) == 0);
    for (size_t i = 0; i < stream->n; i++) {
        abort_lagging(stream, slot_at(stream, i));
    }
    return false;
}

/* ----------------------------------------------------------------- results */

/* Give the restored block a new buffer. NULL when out of memory. */
static struct buf *renew_buf(struct slot *slot, size_t size)
{
    struct buf **buf = &slot->bufs[slot->block.index];

    buf_unref(*buf);
    *buf = buf_new(size);
    return *buf;
}

/* Errors: -EIO the blocks differ in length; -ENOMEM */
static int decode(struct objio *objio, struct slot *slot, uint32_t length)
{
    uint8_t *blocks[EC_BLOCKS_MAX] = { nullptr };
    const struct ec *codec;
    int rc = objio_codec(objio, slot->object.k, slot->object.m, &codec);

    if (rc != 0 || renew_buf(slot, length) == nullptr) {
        return -ENOMEM;
    }
    for (uint32_t i = 0; i < EC_BLOCKS_MAX; i++) {
        if ((slot->have & 1u << i) && slot->ops[i].result_length != length) {
            return -EIO;
        }
        blocks[i] = slot->bufs[i] != nullptr ? slot->bufs[i]->data : nullptr;
    }
    return ec_decode(codec, blocks, slot->have, 1u << slot->block.index,
                     length);
}

int restore_stream_get(struct restore_stream *stream,
                       struct restored_block *ret_block)
{
    struct slot *slot = slot_at(stream, 0);
    uint32_t index = slot->block.index;
    uint32_t length = slot->ops[index].result_length;
    size_t offset = 0;
    int rc = (slot->have & 1u << index) != 0 ? 0 : -EIO;

    assert(slot->running == 0);
    if (rc != 0 && is_enough(slot, slot->have)) {
        length = slot->ops[__builtin_ctz(slot->have)].result_length;
        rc = decode(stream->objio, slot, length);
    }
    if (rc == -EIO) {
        struct buf *buf =
            renew_buf(slot, block_restore_buf_size(&slot->object));

        rc = buf != nullptr ? block_restore(stream->objio, &slot->block, buf,
                                            &offset, &length)
                            : -ENOMEM;
    }
    if (rc == 0) {
        ret_block->key =
            (struct block_key){ slot->object.id, slot->block.stripe, index };
        ret_block->data = slot->bufs[index]->data + offset;
        ret_block->length = length;
    }
    return rc;
}

void *restore_stream_context(struct restore_stream *stream)
{
    return slot_at(stream, 0)->context;
}

void restore_stream_remove(struct restore_stream *stream)
{
    struct slot *slot = slot_at(stream, 0);

    cancel(stream, slot, slot->running);
    while (slot->running != 0) {
        (void)stream->io->wait(stream->io, stream->queue,
                               clock_mono_ms() + WAIT_MS);
    }
    for (uint32_t i = 0; i < EC_BLOCKS_MAX; i++) {
        buf_unref(slot->bufs[i]);
    }
    stream->n_max = clock_mono_ms() - slot->begin_ms < PROMPT_MS
                        ? MIN(stream->n_max + 1, SLOTS_MAX)
                        : MAX(MIN(stream->n_max, stream->n) - 1, 1);
    stream->window -= (size_t)slot->size * slot->object.k;
    stream->first = (stream->first + 1) % SLOTS_MAX;
    stream->n--;
}

/* -------------------------------------------------------------- life cycle */

bool restore_stream_is_empty(const struct restore_stream *stream)
{
    return stream->n == 0;
}

/* Even the largest stripes overlap. */
bool restore_stream_is_full(const struct restore_stream *stream)
{
    return stream->n >= stream->n_max ||
           (stream->n > 1 && stream->window >= WINDOW_SIZE);
}

int restore_stream_new(struct objio *objio, struct restore_stream **ret_stream)
{
    struct block_io *io = objio->config.io;
    struct block_queue *queue = io->queue(io);
    struct restore_stream *stream =
        queue != nullptr ? calloc(1, sizeof *stream) : nullptr;

    if (stream == nullptr) {
        return -ENOMEM;
    }
    stream->objio = objio;
    stream->io = io;
    stream->queue = queue;
    stream->n_max = SLOTS_FIRST;
    *ret_stream = stream;
    return 0;
}

void restore_stream_free(struct restore_stream *stream)
{
    while (stream != nullptr && stream->n > 0) {
        restore_stream_remove(stream);
    }
    free(stream);
}

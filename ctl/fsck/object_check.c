#include "ctl/fsck/object_check.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/object/stripe.h"

constexpr int GET_TIMEOUT_MS = 10000;
constexpr unsigned BUF_ALIGN = 64;

/* A stripe being checked. Masks have bit i set for block i. */
struct stripe {
    const struct object_info *object;    /* borrowed */
    uint32_t nodes[PLACEMENT_NODES_MAX]; /* see placement_search_order() */
    uint32_t n_nodes;
    uint32_t number;
    uint32_t n;           /* blocks */
    uint32_t block_size;  /* of each, if the stripe is not compressed */
    uint32_t stored_size; /* of each as stored; 0: not known yet */
    uint32_t good;
    uint32_t damaged;     /* found corrupt; another copy is unlikely */
    uint32_t unreachable; /* a node that may have it is unreachable */
    uint32_t n_running;   /* transfers */
    uint32_t places[EC_BLOCKS_MAX]; /* tried so far */
    struct block_op ops[EC_BLOCKS_MAX];
};

static uint32_t all_of(uint32_t n)
{
    return (uint32_t)((1ull << n) - 1);
}

static uint32_t count(uint32_t mask)
{
    return (uint32_t)__builtin_popcount(mask);
}

enum data_state object_check_classify(uint32_t k,
                                      uint32_t n,
                                      uint32_t good,
                                      uint32_t unreachable)
{
    unreachable &= ~good;
    if (good == all_of(n)) {
        return DATA_INTACT;
    }
    if (count(good) >= k) {
        return (good | unreachable) == all_of(n) ? DATA_UNCHECKED
                                                 : DATA_DEGRADED;
    }
    return count(good | unreachable) >= k ? DATA_UNAVAILABLE : DATA_LOST;
}

/* ----------------------------------------------------------------- fetching */

static void fetched(struct block_op *op)
{
    struct stripe *stripe = op->context;

    stripe->n_running--;
}

/* The next node to try for a block, the assigned one first; 0: none. */
static uint32_t next_node(struct stripe *stripe, uint32_t index)
{
    uint32_t place = stripe->places[index]++;

    if (place == 0 && index < stripe->n_nodes) {
        return stripe->nodes[index];
    }
    place = place > 0 && place <= index ? place - 1 : place;
    return place < stripe->n_nodes ? stripe->nodes[place] : 0;
}

/* Request the block from the next node that is up. False: there is none. */
static bool start(struct object_check *check,
                  struct stripe *stripe,
                  struct block_queue *queue,
                  uint32_t index)
{
    struct block_op *op = &stripe->ops[index];
    uint32_t node = next_node(stripe, index);

    while (node != 0 && !check->io->is_up(check->io, node) &&
           !block_io_is_slow(check->io, node)) {
        stripe->unreachable |= 1u << index;
        node = next_node(stripe, index);
    }
    if (node == 0) {
        return false;
    }
    *op = (struct block_op){
        .type = BLOCK_GET,
        .node = node,
        .key = { stripe->object->id, stripe->number, index },
        .length = stripe->block_size,
        .target = check->buf + (size_t)index * stripe->block_size,
        .deadline_ms = clock_mono_ms() + GET_TIMEOUT_MS,
        .done = fetched,
        .context = stripe,
    };
    stripe->n_running++;
    check->io->start(check->io, queue, op);
    return true;
}

static int note_bad(struct object_check *check, const struct block_op *op)
{
    int rc = ARRAY_GROW(&check->bad, check->n_bad);

    if (rc == 0) {
        check->bad[check->n_bad++] = (struct bad_block){ op->key, op->node };
    }
    return rc;
}

/* The size that most of the blocks just fetched have, among those that the
 * object allows; 0 if there is none. Only compression leaves a choice. */
static uint32_t find_stored_size(const struct stripe *stripe, uint32_t wanted)
{
    uint32_t best = 0;
    uint32_t n_best = 0;

    for (uint32_t i = 0; i < stripe->n; i++) {
        uint32_t size = stripe->ops[i].result_length;
        uint32_t n = 0;

        for (uint32_t j = i; j < stripe->n; j++) {
            n += (wanted & 1u << j) != 0 && stripe->ops[j].rc == 0 &&
                 stripe->ops[j].result_length == size;
        }
        if (n > n_best &&
            object_allows_block_size(stripe->object, stripe->number, size)) {
            best = size;
            n_best = n;
        }
    }
    return best;
}

/* Handle the result of a transfer. */
static int take(struct object_check *check,
                struct stripe *stripe,
                uint32_t index)
{
    const struct block_op *op = &stripe->ops[index];

    if (op->rc == 0 && op->result_length == stripe->stored_size) {
        stripe->good |= 1u << index;
        return 0;
    }
    if (op->rc == 0 || op->rc == -EBADMSG || op->rc == -EIO) {
        stripe->damaged |= 1u << index;
        return note_bad(check, op);
    }
    if (op->rc != -ENOENT) {
        stripe->unreachable |= 1u << index;
    }
    return op->rc == -ENOMEM ? -ENOMEM : 0;
}

/* Fetch each block from any node that has it. */
static int fetch(struct object_check *check, struct stripe *stripe)
{
    struct block_queue *queue = check->io->queue(check->io);
    uint32_t wanted = all_of(stripe->n);
    int rc = queue != nullptr ? 0 : -ENOMEM;

    while (wanted != 0 && rc == 0) {
        for (uint32_t i = 0; i < stripe->n; i++) {
            if ((wanted & 1u << i) != 0 && !start(check, stripe, queue, i)) {
                wanted &= ~(1u << i);
            }
        }
        while (stripe->n_running > 0) {
            (void)check->io->wait(check->io, queue, INT64_MAX);
        }
        if (stripe->stored_size == 0) {
            stripe->stored_size = find_stored_size(stripe, wanted);
        }
        for (uint32_t i = 0; i < stripe->n && rc == 0; i++) {
            if ((wanted & 1u << i) != 0) {
                rc = take(check, stripe, i);
            }
        }
        wanted &= ~stripe->good;
    }
    return rc;
}

/* --------------------------------------------------------------- comparing */

/* Recompute the other blocks from the first k good ones. `*ret_fits`: all good
 * blocks match the result. */
static int compare(struct object_check *check,
                   const struct stripe *stripe,
                   bool *ret_fits)
{
    uint8_t *blocks[EC_BLOCKS_MAX];
    uint8_t *computed = check->buf + (size_t)stripe->n * stripe->block_size;
    uint32_t present = 0;
    uint32_t others;
    int rc;

    for (uint32_t i = 0; count(present) < stripe->object->k; i++) {
        present |= stripe->good & 1u << i;
    }
    others = stripe->good & ~present;
    *ret_fits = true;
    if (others == 0) {
        return 0;
    }
    for (uint32_t i = 0; i < stripe->n; i++) {
        blocks[i] = ((present & 1u << i) != 0 ? check->buf : computed) +
                    (size_t)i * stripe->block_size;
    }
    rc = ec_decode(check->codec, blocks, present, others, stripe->stored_size);
    for (uint32_t i = 0; i < stripe->n && rc == 0; i++) {
        if ((others & 1u << i) != 0 &&
            memcmp(blocks[i], check->buf + (size_t)i * stripe->block_size,
                   stripe->stored_size) != 0) {
            *ret_fits = false;
        }
    }
    return rc;
}

/* ----------------------------------------------------------- decompressing */

/* Whether the stripe is compressed, and its frames are at hand in the clear. */
static bool can_decompress(const struct stripe *stripe)
{
    uint32_t data_blocks = all_of(stripe->object->k);

    return (stripe->good & data_blocks) == data_blocks &&
           stripe->stored_size < stripe->block_size &&
           object_id_key(&stripe->object->id) == 0;
}

/* Decompress the stripe's `length` bytes, which overwrites its blocks.
 * Errors: -EBADMSG it is malformed; -ENOMEM */
static int decompress(struct object_check *check,
                      const struct stripe *stripe,
                      uint32_t length)
{
    struct frame_table table = { length, stripe->stored_size, { 0 } };
    const struct block_range all = { 0, length };
    uint8_t *buf = check->buf;
    int rc;

    for (size_t i = 1; i < stripe->object->k; i++) {
        memmove(buf + i * stripe->stored_size, buf + i * stripe->block_size,
                stripe->stored_size);
    }
    rc = compression_parse_table(buf, stripe->object->k, &table);
    if (rc != 0) {
        return rc;
    }
    return compression_decode(&check->decompressors, &table, all,
                              buf + compression_locate(&table, all).start,
                              buf + (size_t)stripe->n * stripe->block_size);
}

/* --------------------------------------------------------------- an object */

/* Record a stripe's damage. Stripes are added in ascending order. */
static int note_damage(struct object_check *check,
                       uint64_t from,
                       uint64_t end,
                       enum data_state state)
{
    struct data_damage *last =
        check->n_damages > 0 ? &check->damages[check->n_damages - 1] : nullptr;

    check->state = state > check->state ? state : check->state;
    if (last != nullptr && last->end == from && last->state == state) {
        last->end = end;
        return 0;
    }
    if (ARRAY_GROW(&check->damages, check->n_damages) != 0) {
        return -ENOMEM;
    }
    check->damages[check->n_damages++] =
        (struct data_damage){ from, end, state };
    return 0;
}

static int check_stripe(struct object_check *check,
                        const struct object_info *object,
                        uint32_t number)
{
    struct stripe stripe = {
        .object = object,
        .number = number,
        .n = object->k + object->m,
    };
    uint32_t length =
        stripe_length(object->size, object->k, object_unit(object), number);
    uint64_t from = (uint64_t)number * object->k * object_unit(object);
    enum data_state state;
    bool fits = true;
    uint32_t lacking;
    int rc;

    stripe.block_size = stripe_block_size(length, object->k);
    stripe.n_nodes =
        placement_search_order(check->placement, &object->id, stripe.nodes);
    rc = fetch(check, &stripe);
    if (rc != 0) {
        return rc;
    }
    stripe.unreachable &= ~stripe.damaged;
    state = object_check_classify(object->k, stripe.n, stripe.good,
                                  stripe.unreachable);
    lacking = count(all_of(stripe.n) & ~(stripe.good | stripe.unreachable));
    check->n_missing = lacking > check->n_missing ? lacking : check->n_missing;
    if (state < DATA_PARITY_MISMATCH) {
        rc = compare(check, &stripe, &fits);
    }
    if (rc == 0 && fits && can_decompress(&stripe)) {
        rc = decompress(check, &stripe, length);
    }
    if (rc == -EBADMSG) {
        return note_damage(check, from, from + length, DATA_LOST);
    }
    if (rc != 0 || (state == DATA_INTACT && fits)) {
        return rc;
    }
    return note_damage(check, from, from + length,
                       fits ? state : DATA_PARITY_MISMATCH);
}

/* Set up the codec and the buffer for the object's policy. */
static int prepare(struct object_check *check, const struct object_info *object)
{
    size_t size = (size_t)2 * (object->k + object->m) * object_unit(object);

    if (check->codec == nullptr || ec_k(check->codec) != object->k ||
        ec_m(check->codec) != object->m) {
        struct ec *codec;
        int rc = ec_new(object->k, object->m, &codec);

        if (rc != 0) {
            return rc;
        }
        ec_free(check->codec);
        check->codec = codec;
    }
    if (check->buf_size < size) {
        free(check->buf);
        check->buf = aligned_alloc(BUF_ALIGN, size);
        check->buf_size = check->buf != nullptr ? size : 0;
    }
    return check->buf != nullptr ? 0 : -ENOMEM;
}

int object_check_run(struct object_check *check,
                     const struct object_info *object)
{
    uint32_t n;
    int rc;

    check->state = DATA_INTACT;
    check->n_damages = 0;
    check->n_bad = 0;
    check->n_missing = 0;
    if (!object_is_valid(object)) {
        return -EINVAL;
    }
    rc = prepare(check, object);
    n = stripe_count(object->size, object->k, object_unit(object));
    for (uint32_t i = 0; i < n && rc == 0; i++) {
        rc = check_stripe(check, object, i);
    }
    return rc;
}

void object_check_close(struct object_check *check)
{
    ec_free(check->codec);
    free(check->buf);
    decompressor_pool_close(&check->decompressors);
    free(check->damages);
    free(check->bad);
    *check = (struct object_check){ .io = nullptr };
}

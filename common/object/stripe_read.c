#include "common/object/stripe_read.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"

constexpr int64_t NEVER_MS = INT64_MAX;
constexpr unsigned EC_MEM_ALIGN = 16; /* required of block pointers by ec.h */
constexpr unsigned SLOT_ALIGN = 64;

/* Reads up to this size have their own average. */
constexpr unsigned SMALL_READ_MAX = 16u << 10;

constexpr int HEDGE_FACTOR = 4; /* slow: this many times the average */

static uint32_t n_blocks(const struct stripe_read *read)
{
    const struct object_info *object = read->context->object;

    return object->k + object->m;
}

static struct block_io *io_of(const struct stripe_read *read)
{
    return read->context->objio->config.io;
}

static uint64_t *average_of(struct objio *objio, size_t length)
{
    return &objio->latency_us[length > SMALL_READ_MAX];
}

static int64_t *delivered_ms_of(const struct stripe_read *read, uint32_t node)
{
    return &read->context->objio->delivered_ms[node % 64];
}

/* The range of a data block that the caller wants. */
static struct block_range wanted_range(const struct stripe_read *read,
                                       uint32_t index)
{
    return stripe_block_range(read->block_size, index, read->start,
                              read->length);
}

/* Where the wanted bytes of a data block go. */
static uint8_t *wanted_target(const struct stripe_read *read,
                              uint32_t index,
                              struct block_range range)
{
    return read->target +
           ((size_t)index * read->block_size + range.start - read->start);
}

static bool is_same_range(struct block_range a, struct block_range b)
{
    return a.start == b.start && a.length == b.length;
}

/* The places of a block are its assigned node, then the spares, and then the
 * nodes assigned to the other blocks and those that are not listed: after a
 * change of the placement one of those may hold the block until it has been
 * moved. Returns how many places come before that last group. */
static uint32_t n_usual_places(const struct stripe_read *read)
{
    uint32_t n_nodes = read->context->n_listed;

    return n_nodes > n_blocks(read) ? 1 + n_nodes - n_blocks(read) : 1;
}

static bool has_had_unlisted(const struct objio *objio, uint32_t node)
{
    for (uint32_t i = 0; i < OBJIO_UNLISTED_MAX; i++) {
        if (objio->unlisted[i] == node) {
            return true;
        }
    }
    return false;
}

static void note_unlisted(struct objio *objio, uint32_t node)
{
    if (!has_had_unlisted(objio, node)) {
        objio->unlisted[objio->n_unlisted++ % OBJIO_UNLISTED_MAX] = node;
    }
}

/* Add the nodes outside the list, first those on which earlier reads have found
 * blocks. The others may be thousands, and are left out while the object may
 * have been deleted, as in all read-ahead. */
static void widen_search(struct read_context *context)
{
    uint32_t *nodes = context->nodes;
    uint32_t n_likely = context->n_listed;
    uint32_t n;

    if (context->object->may_be_deleted && context->objio->n_unlisted == 0) {
        context->n_nodes = n_likely;
        return;
    }
    n = placement_search_order(context->placement, &context->object->id, nodes);
    for (uint32_t i = n_likely; i < n; i++) {
        uint32_t node = nodes[i];

        if (has_had_unlisted(context->objio, node)) {
            nodes[i] = nodes[n_likely];
            nodes[n_likely++] = node;
        }
    }
    context->n_nodes = context->object->may_be_deleted ? n_likely : n;
}

/* How many nodes may hold block `index`. The last group of places counts only
 * once the assigned node has replied that it does not have the block. A node
 * that is down cannot say that, so a retry tries the whole list. */
static uint32_t n_places(const struct stripe_read *read, uint32_t index)
{
    struct read_context *context = read->context;

    if (index >= context->n_listed) {
        return 0;
    }
    if ((read->absent & 1u << index) == 0) {
        return read->is_retried ? context->n_listed : n_usual_places(read);
    }
    if (context->n_nodes == 0) {
        widen_search(context);
    }
    return context->n_nodes;
}

/* The node at the block's next place. */
static uint32_t place_node(const struct stripe_read *read, uint32_t index)
{
    const uint32_t *nodes = read->context->nodes;
    uint32_t place = read->places[index];

    if (place < n_usual_places(read)) {
        return nodes[place == 0 ? index : n_blocks(read) + place - 1];
    }
    if (place >= read->context->n_listed) {
        return nodes[place];
    }
    place -= n_usual_places(read);
    return nodes[place < index ? place : place + 1];
}

static bool is_place_up(const struct stripe_read *read, uint32_t index)
{
    struct block_io *io = io_of(read);

    return io->is_up(io, place_node(read, index));
}

static uint8_t *slot_of(struct stripe_read *read, uint32_t index)
{
    if (read->slots[index] == nullptr) {
        size_t size = (read->hull.length + SLOT_ALIGN - 1) / SLOT_ALIGN;

        read->slots[index] = aligned_alloc(SLOT_ALIGN, size * SLOT_ALIGN);
    }
    return read->slots[index];
}

static void cancel_running(struct stripe_read *read)
{
    struct block_io *io = io_of(read);

    for (uint32_t i = 0; i < n_blocks(read); i++) {
        if (read->running & 1u << i) {
            io->cancel(io, &read->ops[i]);
        }
    }
}

static void end_fetching(struct stripe_read *read, int rc)
{
    read->phase = STRIPE_READ_ENDING;
    read->rc = rc;
    cancel_running(read);
}

static void take_bytes(struct stripe_read *read, const struct block_op *op)
{
    uint32_t index = op->key.index;
    uint32_t bit = 1u << index;
    struct block_range got = { op->offset, op->length };

    if (is_same_range(got, read->hull)) {
        read->have |= bit;
        read->sources[index] = op->target;
    }
    if (read->wanted & ~read->delivered & bit) {
        struct block_range range = wanted_range(read, index);
        uint8_t *target = wanted_target(read, index, range);

        if (op->target != target) {
            memcpy(target, op->target + (range.start - op->offset),
                   range.length);
        }
        read->delivered |= bit;
    }
    if (read->places[index] >= read->context->n_listed) {
        note_unlisted(read->context->objio, op->node);
    }
    read->context->block_size_seen = op->result_block_size;
    OBJIO_COUNT(read->context->objio, blocks_got);
    if (read->length > SMALL_READ_MAX) {
        __atomic_store_n(delivered_ms_of(read, op->node), clock_mono_ms(),
                         __ATOMIC_RELAXED);
    }
}

/* A node of the last group rarely has the block, so the read does not wait for
 * it while it is down. A slow one does reply, but may take longer than the
 * assigned node needs to return. */
static bool is_worth_trying(const struct stripe_read *read, uint32_t index)
{
    uint32_t node = place_node(read, index);

    for (uint32_t i = 0; i < n_blocks(read); i++) {
        if ((read->absent & 1u << index) == 0 && (read->slow & 1u << i) != 0 &&
            read->ops[i].node == node) {
            return false;
        }
    }
    return is_place_up(read, index) || block_io_is_slow(io_of(read), node);
}

/* Advance to the block's next place. */
static void skip_place(struct stripe_read *read, uint32_t index)
{
    do {
        read->places[index]++;
    } while (read->places[index] >= n_usual_places(read) &&
             read->places[index] < n_places(read, index) &&
             !is_worth_trying(read, index));
}

static void next_place(struct stripe_read *read, const struct block_op *op)
{
    uint32_t index = op->key.index;
    uint32_t bit = 1u << index;

    if (op->rc == -ENOENT && read->places[index] == 0) {
        read->absent |= bit;
    }
    if (objio_is_transient(op->rc)) {
        read->transient |= read->places[index] < n_usual_places(read) ? bit : 0;
        read->transient_rc = op->rc;
    } else if (op->rc != -ENOENT) {
        OBJIO_COUNT(read->context->objio, blocks_damaged);
        log_debug("unreadable block object=%016llx:%llx stripe=%u index=%u "
                  "node=%u error=%s",
                  (unsigned long long)op->key.object.session,
                  (unsigned long long)op->key.object.serial, op->key.stripe,
                  index, op->node, err_text(op->rc));
    }
    skip_place(read, index);
    if (read->places[index] >= n_places(read, index)) {
        *(read->transient & bit ? &read->unavailable : &read->lost) |= bit;
    }
}

static void fetch_done(struct block_op *op)
{
    struct stripe_read *read = op->context;
    uint32_t bit = 1u << op->key.index;

    assert(read->running & bit);
    read->running &= ~bit;
    read->slow &= ~bit;
    read->context->n_running--;
    if (op->rc == 0 && op->result_length != op->length) {
        op->rc = -EBADMSG; /* the block is shorter than the stripe's are */
    }
    if (op->rc == 0) {
        take_bytes(read, op);
    } else if (read->phase == STRIPE_READ_FETCHING) {
        next_place(read, op);
    }
}

/* Start fetching `range` of a block from its next place. */
static void fetch(struct stripe_read *read,
                  uint32_t index,
                  struct block_range range)
{
    struct read_context *context = read->context;
    struct block_io *io = io_of(read);
    struct block_op *op = &read->ops[index];
    uint32_t bit = 1u << index;
    uint8_t *target;

    if ((read->wanted & bit) &&
        is_same_range(range, wanted_range(read, index))) {
        target = wanted_target(read, index, range);
    } else {
        target = slot_of(read, index);
        if (target == nullptr) {
            end_fetching(read, -ENOMEM);
            return;
        }
        target += range.start - read->hull.start;
    }
    memset(op, 0, sizeof *op);
    op->type = BLOCK_GET;
    op->node = place_node(read, index);
    op->key.object = context->object->id;
    op->key.stripe = read->stripe;
    op->key.index = index;
    op->offset = range.start;
    op->length = range.length;
    op->target = target;
    op->slices = read->wanted == bit ? context->slices : nullptr;
    op->deadline_ms = context->deadline_ms;
    op->done = fetch_done;
    op->context = read;
    read->running |= bit;
    read->whole &= ~bit;
    read->whole |= is_same_range(range, read->hull) ? bit : 0;
    context->n_running++;
    io->start(io, context->queue, op);
}

/* The block to fetch next for a rebuild, or -1. In order of priority, prefer
 * nodes that are up, nodes of the list, assigned nodes over spares, and wanted
 * blocks. */
static int next_candidate(const struct stripe_read *read)
{
    uint32_t out = read->have | read->running | read->unavailable | read->lost;
    uint32_t missing = read->wanted & ~read->delivered;
    int best = -1;
    int best_cost = 16;

    for (uint32_t i = 0; i < n_blocks(read); i++) {
        int cost;

        if (out & 1u << i) {
            continue;
        }
        cost = (is_place_up(read, i) ? 0 : 8) +
               (read->places[i] >= read->context->n_listed ? 4 : 0) +
               (read->places[i] > 0 ? 2 : 0) + (missing & 1u << i ? 0 : 1);
        if (cost < best_cost) {
            best = (int)i;
            best_cost = cost;
        }
    }
    return best;
}

int64_t stripe_read_slow_ms(struct objio *objio, size_t length, int64_t now_ms)
{
    int64_t hedge_ms = objio->config.hedge_ms;
    uint64_t average_us =
        __atomic_load_n(average_of(objio, length), __ATOMIC_RELAXED);
    int64_t usual_ms = (int64_t)(average_us / 1000) * HEDGE_FACTOR;

    return hedge_ms <= 0 ? NEVER_MS
                         : now_ms + (hedge_ms > usual_ms ? hedge_ms : usual_ms);
}

static void set_slow_time(struct stripe_read *read, int64_t now_ms)
{
    read->slow_ms =
        stripe_read_slow_ms(read->context->objio, read->length, now_ms);
}

/* Whether a large read only waits for its turn on nodes that are serving other
 * streams. Hedging would then add seeks to disks that are all busy. */
static bool awaits_turn(const struct stripe_read *read, int64_t now_ms)
{
    int64_t hedge_ms = read->context->objio->config.hedge_ms;
    bool awaits = read->length > SMALL_READ_MAX &&
                  now_ms - read->begin_ms < HEDGE_FACTOR * hedge_ms;

    for (uint32_t i = 0; i < n_blocks(read) && awaits; i++) {
        if (read->running & 1u << i) {
            const int64_t *at = delivered_ms_of(read, place_node(read, i));

            awaits = is_place_up(read, i) &&
                     now_ms - __atomic_load_n(at, __ATOMIC_RELAXED) < hedge_ms;
        }
    }
    return awaits;
}

/* Fetch as many more hulls as a rebuild needs, if there are that many. */
static void fetch_for_rebuild(struct stripe_read *read, int64_t now_ms)
{
    uint32_t k = read->context->object->k;
    uint32_t coming = read->have | (read->running & read->whole & ~read->slow);

    for (uint32_t n = count_bits(coming); n < k; n++) {
        int index = next_candidate(read);

        if (index < 0) {
            break;
        }
        fetch(read, (uint32_t)index, read->hull);
        if (read->phase != STRIPE_READ_FETCHING) {
            break;
        }
        set_slow_time(read, now_ms);
    }
}

/* A block is missing, and the read would have to wait for a node. The caller
 * can find out sooner whether the object exists. Blocks that have arrived prove
 * nothing, because the deletion may have come since. */
static bool seems_deleted(const struct stripe_read *read)
{
    const struct object_info *object = read->context->object;

    return object->may_be_deleted && read->absent != 0 && read->running == 0 &&
           (!object->is_uncommitted || (read->have | read->delivered) == 0);
}

/* Whether fewer than k blocks can still be found. */
static bool is_hopeless(const struct stripe_read *read)
{
    const struct object_info *object = read->context->object;
    uint32_t lost = read->lost | (object->may_be_deleted ? read->absent : 0);

    return n_blocks(read) - count_bits(lost) < object->k;
}

/* Only slow transfers remain and no other could be started: fail if too many
 * blocks are lost, otherwise schedule a retry. */
static void pause_or_fail(struct stripe_read *read, int64_t now_ms)
{
    if (is_hopeless(read) || seems_deleted(read)) {
        end_fetching(read, -EIO);
    } else if (read->retry_ms == NEVER_MS) {
        read->retry_ms = now_ms + read->pause_ms;
        read->pause_ms = objio_next_backoff(read->pause_ms);
    }
}

static void retry_unavailable(struct stripe_read *read)
{
    for (uint32_t i = 0; i < n_blocks(read); i++) {
        if (read->unavailable & 1u << i) {
            read->places[i] = 0;
        }
    }
    read->transient &= ~read->unavailable;
    read->unavailable = 0;
    read->is_retried = true;
    read->retry_ms = NEVER_MS;
}

static int unavailable_error(const struct stripe_read *read)
{
    switch (read->transient_rc) {
    case -EHOSTUNREACH:
    case -ENOMEM:
        return read->transient_rc;
    case -ESTALE:
        return -EHOSTUNREACH;
    default:
        return -ETIMEDOUT;
    }
}

static void advance(struct stripe_read *read, int64_t now_ms)
{
    uint32_t missing = read->wanted & ~read->delivered;

    if (missing == 0 || count_bits(read->have) >= read->context->object->k) {
        end_fetching(read, 0);
        return;
    }
    if (now_ms >= read->context->deadline_ms) {
        end_fetching(read, unavailable_error(read));
        return;
    }
    if (now_ms >= read->slow_ms && awaits_turn(read, now_ms)) {
        read->slow_ms = now_ms + read->context->objio->config.hedge_ms / 4 + 1;
    } else if (now_ms >= read->slow_ms) {
        read->slow |= read->running;
        read->slow_ms = NEVER_MS;
    }
    if (now_ms >= read->retry_ms) {
        retry_unavailable(read);
    }
    if (missing & (~read->running | read->slow)) {
        fetch_for_rebuild(read, now_ms);
    }
    if ((read->running & ~read->slow) == 0 &&
        read->phase == STRIPE_READ_FETCHING) {
        pause_or_fail(read, now_ms);
    }
}

/* A pointer to the hull of a block that ec may use; NULL when out of memory. */
static uint8_t *aligned_source(struct stripe_read *read, uint32_t index)
{
    uint8_t *source = read->sources[index];

    if ((uintptr_t)source % EC_MEM_ALIGN != 0) {
        uint8_t *slot = slot_of(read, index);

        if (slot != nullptr) {
            memcpy(slot, source, read->hull.length);
        }
        source = slot;
    }
    return source;
}

/* Where to rebuild the hull of a wanted block: in place where that fits. */
static uint8_t *rebuild_target(struct stripe_read *read, uint32_t index)
{
    struct block_range range = wanted_range(read, index);
    uint8_t *target = wanted_target(read, index, range);

    if (is_same_range(range, read->hull) &&
        (uintptr_t)target % EC_MEM_ALIGN == 0) {
        return target;
    }
    return slot_of(read, index);
}

static int rebuild(struct stripe_read *read, uint32_t missing)
{
    uint8_t *blocks[EC_BLOCKS_MAX] = { nullptr };
    int rc;

    for (uint32_t i = 0; i < n_blocks(read); i++) {
        uint32_t bit = 1u << i;

        if ((read->have | missing) & bit) {
            blocks[i] = read->have & bit ? aligned_source(read, i)
                                         : rebuild_target(read, i);
            if (blocks[i] == nullptr) {
                return -ENOMEM;
            }
        }
    }
    rc = ec_decode(read->context->codec, blocks, read->have, missing,
                   read->hull.length);
    if (rc != 0) {
        return rc;
    }
    for (uint32_t i = 0; i < read->context->object->k; i++) {
        if ((missing & 1u << i) && blocks[i] == read->slots[i]) {
            struct block_range range = wanted_range(read, i);

            memcpy(wanted_target(read, i, range),
                   blocks[i] + (range.start - read->hull.start), range.length);
        }
    }
    OBJIO_COUNT(read->context->objio, reads_degraded);
    return 0;
}

void stripe_read_learn(struct objio *objio, size_t length, int64_t took_ms)
{
    uint64_t *average = average_of(objio, length);
    int64_t old = (int64_t)__atomic_load_n(average, __ATOMIC_RELAXED);
    int64_t new = old + (took_ms * 1000 - old) / 8;

    __atomic_store_n(average, (uint64_t) new, __ATOMIC_RELAXED);
}

static void finish(struct stripe_read *read, int64_t now_ms)
{
    uint32_t missing = read->wanted & ~read->delivered;

    if (read->rc == 0 && missing != 0) {
        read->rc = rebuild(read, missing);
    } else if (read->rc == 0) {
        stripe_read_learn(read->context->objio, read->length,
                          now_ms - read->begin_ms);
    }
    read->phase = STRIPE_READ_DONE;
}

bool stripe_read_step(struct stripe_read *read, int64_t now_ms)
{
    if (read->phase == STRIPE_READ_FETCHING) {
        advance(read, now_ms);
    }
    if (read->phase == STRIPE_READ_ENDING && read->running == 0) {
        finish(read, now_ms);
    }
    return read->phase == STRIPE_READ_DONE;
}

void stripe_read_abort(struct stripe_read *read, int rc)
{
    if (read->phase == STRIPE_READ_FETCHING) {
        end_fetching(read, rc);
    }
}

int64_t stripe_read_wake_ms(const struct stripe_read *read)
{
    if (read->phase == STRIPE_READ_FETCHING) {
        return earlier(read->slow_ms, read->retry_ms);
    }
    return read->running == 0 ? 0 : NEVER_MS;
}

/* Find the wanted blocks, their hull and the blocks without any place. */
static void plan(struct stripe_read *read)
{
    const struct object_info *object = read->context->object;
    uint32_t first, last;

    read->block_size =
        stripe_block_size(stripe_length(object->size, object->k,
                                        object_unit(object), read->stripe),
                          object->k);
    first = read->start / read->block_size;
    last = (read->start + read->length - 1) / read->block_size;
    read->wanted = bit_mask(last + 1) & ~bit_mask(first);
    if (first == last) {
        read->hull =
            block_range_widen(wanted_range(read, first), read->block_size);
    } else {
        read->hull.start = 0;
        read->hull.length = read->block_size;
    }
    for (uint32_t i = 0; i < n_blocks(read); i++) {
        read->lost |= n_places(read, i) == 0 ? 1u << i : 0;
    }
}

void stripe_read_begin(struct stripe_read *read,
                       struct read_context *context,
                       int64_t now_ms)
{
    read->context = context;
    read->phase = STRIPE_READ_FETCHING;
    read->rc = 0;
    read->delivered = read->have = read->running = read->whole = 0;
    read->slow = read->unavailable = read->lost = read->transient =
        read->absent = 0;
    read->transient_rc = 0;
    read->is_retried = false;
    read->begin_ms = now_ms - context->waited_ms;
    read->retry_ms = NEVER_MS;
    read->pause_ms = RETRY_MS_MIN;
    memset(read->places, 0, sizeof read->places);
    memset(read->slots, 0, sizeof read->slots);
    plan(read);
    set_slow_time(read, read->begin_ms);
    for (uint32_t i = 0; i < context->object->k; i++) {
        if ((read->wanted & ~read->lost & 1u << i) &&
            read->phase == STRIPE_READ_FETCHING && is_place_up(read, i)) {
            fetch(read, i,
                  block_range_widen(wanted_range(read, i), read->block_size));
        }
    }
    (void)stripe_read_step(read, now_ms);
}

void stripe_read_close(struct stripe_read *read)
{
    assert(read->phase == STRIPE_READ_DONE);
    for (uint32_t i = 0; i < n_blocks(read); i++) {
        free(read->slots[i]);
    }
}

/* Storing stripes.
 *
 * A block goes to its assigned node. If that node is down or fails, the block
 * goes to a spare that is up, in the failure domain with the fewest blocks of
 * the stripe. If no node is left in this round, the block is skipped: the
 * stripe is complete with min_write blocks. With fewer, failed nodes are
 * retried after a backoff, even while other transfers are in flight. Once none
 * is in flight, the nodes that seem down are tried too and a new round begins,
 * until the deadline, or until write_outage.h ends the wait. */
#include <assert.h>
#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/checksum.h"
#include "common/clock.h"
#include "common/object/object_writer.h"
#include "common/object/partial_sync.h"
#include "common/object/write_outage.h"
#include "common/object/write_quorum.h"
#include "common/thread/lock_guard.h"

constexpr uint32_t NO_NODE = UINT32_MAX;

/* So much of each block is encoded at a time. It is then still in the
 * processor's cache for the checksums. */
constexpr size_t TILE_SIZE = (size_t)8 * CHECKSUM_UNIT;

/* The worst nodes that may be sent a block. */
enum resort {
    RESORT_UP,
    RESORT_SLOW,
    RESORT_DOWN
};

/* One call of object_writer_put(). Masks have bit i set for block i, or for
 * node i of the object's list. */
struct put {
    struct object_writer *writer; /* borrowed */
    struct block_queue *queue;    /* borrowed */
    struct buf *buf;              /* borrowed */
    struct buf *parity;           /* owned; NULL: it follows the data */
    uint32_t *checksums;          /* owned: n_units for each block */
    uint32_t n_units;             /* in a block */
    uint32_t stripe;
    uint32_t block_size;
    int64_t deadline_ms;
    int64_t pause_ms;     /* backoff before failed nodes are retried */
    int64_t retry_ms;     /* time of that retry; INT64_MAX: none */
    int64_t resort_ms;    /* when slow nodes have had their chance */
    int64_t straggler_ms; /* when the remaining puts are cancelled */
    uint32_t stored;      /* blocks */
    uint32_t running;     /* blocks */
    uint32_t taken;       /* spares that hold or are being sent a block */
    uint32_t failed;      /* nodes that failed in this round */
    bool lacks_nodes;     /* counted in the objio's n_waiting */
    int rc;               /* the last failure other than ENOSPC, or 0 */
    struct node_faults faults;
    uint64_t instances[EC_BLOCKS_MAX]; /* of the nodes that stored */
    uint8_t nodes[EC_BLOCKS_MAX];      /* index of the node last tried */
    uint8_t spares[EC_BLOCKS_MAX];     /* see vacate_spares() */
    struct block_op ops[EC_BLOCKS_MAX];
};

static bool is_patient(const struct object_writer *writer)
{
    return writer->is_patient && object_writer_missing(writer) == 0 &&
           !__atomic_load_n(&writer->has_misplaced, __ATOMIC_RELAXED);
}

bool object_writer_skips(const struct object_writer *writer,
                         uint32_t node,
                         int64_t lag_ms)
{
    struct block_io *io = writer->objio->config.io;
    uint32_t id = writer->nodes[node];

    return (lag_ms >= STRAGGLER_POLL_MS || !io->is_up(io, id)) &&
           block_io_is_slow(io, id) && !is_patient(writer);
}

/* Make room in the record for `stripe`. Errors: -ENOMEM */
static int reserve_locked(struct object_writer *writer, uint32_t stripe)
{
    size_t n = writer->n_stripes;
    size_t n_placed = n * writer->n_blocks;

    if (ARRAY_RESERVE(&writer->is_put, &n, (size_t)stripe + 1) != 0 ||
        ARRAY_RESERVE(&writer->placed, &n_placed, n * writer->n_blocks) != 0) {
        return -ENOMEM;
    }
    memset(writer->is_put + writer->n_stripes, 0,
           (n - writer->n_stripes) * sizeof *writer->is_put);
    writer->n_stripes = (uint32_t)n;
    return 0;
}

static int reserve(struct object_writer *writer, uint32_t stripe)
{
    LOCK_GUARD(&writer->lock);
    return reserve_locked(writer, stripe);
}

static void record(struct put *put)
{
    struct object_writer *writer = put->writer;
    uint32_t missing = bit_mask(writer->n_blocks) & ~put->stored;
    uint64_t mark = objio_mark(writer->objio);
    struct placed *placed;
    bool has_misplaced;

    (void)pthread_mutex_lock(&writer->lock);
    has_misplaced = writer->has_misplaced;
    placed = writer->placed + (size_t)put->stripe * writer->n_blocks;
    for (uint32_t i = 0; i < writer->n_blocks; i++) {
        placed[i].state = missing & 1u << i ? PLACED_NOWHERE : PLACED_STORED;
        placed[i].node = put->nodes[i];
        placed[i].instance = put->instances[i];
        placed[i].mark = mark;
        has_misplaced |=
            placed[i].state == PLACED_STORED && placed[i].node != i;
    }
    writer->is_put[put->stripe] = true;
    __atomic_store_n(&writer->has_misplaced, has_misplaced, __ATOMIC_RELAXED);
    __atomic_store_n(&writer->missing, writer->missing | missing,
                     __ATOMIC_RELAXED);
    (void)pthread_mutex_unlock(&writer->lock);
    if (missing != 0) {
        OBJIO_COUNT(writer->objio, writes_degraded);
    }
}

static struct buf *locate(const struct put *put,
                          uint32_t index,
                          size_t *ret_offset)
{
    uint32_t k = put->writer->policy.k;
    bool is_apart = put->parity != nullptr && index >= k;

    *ret_offset = (size_t)(is_apart ? index - k : index) * put->block_size;
    return is_apart ? put->parity : put->buf;
}

static void encode(struct put *put, size_t length)
{
    const struct object_writer *writer = put->writer;
    uint32_t k = writer->policy.k;
    size_t block_size = put->block_size;
    uint8_t *blocks[EC_BLOCKS_MAX];

    memset(put->buf->data + length, 0, k * block_size - length);
    for (size_t at = 0; at < block_size; at += TILE_SIZE) {
        size_t size = MIN(block_size - at, TILE_SIZE);
        uint32_t *checksums = put->checksums + at / CHECKSUM_UNIT;

        for (uint32_t i = 0; i < writer->n_blocks; i++) {
            size_t offset;
            const struct buf *buf = locate(put, i, &offset);

            blocks[i] = buf->data + offset + at;
        }
        ec_encode(writer->codec, blocks, blocks + k, size);
        for (size_t i = 0; i < writer->n_blocks; i++) {
            checksum_compute(blocks[i], size, checksums + i * put->n_units);
        }
    }
}

/* See vacate_spares(). After a failure the block still counts on its spare. */
static void end_move(struct put *put, const struct block_op *op)
{
    uint32_t index = op->key.index;

    if (op->rc == 0) {
        put->taken &= ~(1u << put->spares[index]);
        put->instances[index] = op->result_instance;
    } else {
        put->taken &= ~(1u << index);
        put->failed |= 1u << index;
        put->nodes[index] = put->spares[index];
    }
}

static void put_done(struct block_op *op)
{
    struct put *put = op->context;
    uint32_t bit = 1u << op->key.index;
    uint32_t node = put->nodes[op->key.index];

    assert(put->running & bit);
    put->running &= ~bit;
    write_outage_note(&put->faults, node, op->rc);
    if (put->stored & bit) {
        end_move(put, op);
        return;
    }
    if (op->rc == 0) {
        put->stored |= bit;
        put->instances[op->key.index] = op->result_instance;
        OBJIO_COUNT(put->writer->objio, blocks_put);
        return;
    }
    put->failed |= 1u << node;
    put->taken &= ~(1u << node);
    put->rc = op->rc != -ENOSPC ? op->rc : put->rc;
}

static void start_put(struct put *put, uint32_t index, uint32_t node)
{
    struct object_writer *writer = put->writer;
    struct block_io *io = writer->objio->config.io;
    struct block_op *op = &put->ops[index];

    memset(op, 0, sizeof *op);
    op->type = BLOCK_PUT;
    op->node = writer->nodes[node];
    op->key.object = writer->id;
    op->key.stripe = put->stripe;
    op->key.index = index;
    op->buf = locate(put, index, &op->buf_offset);
    op->checksums = put->checksums + (size_t)index * put->n_units;
    op->length = put->block_size;
    op->stream = writer->stream;
    op->makes_room = writer->makes_room;
    op->is_reserved = writer->is_reserved;
    op->deadline_ms = put->deadline_ms;
    op->done = put_done;
    op->context = put;
    put->nodes[index] = (uint8_t)node;
    put->taken |= 1u << node;
    put->running |= 1u << index;
    io->start(io, put->queue, op);
}

static bool can_take(const struct put *put, uint32_t node, enum resort resort)
{
    const struct object_writer *writer = put->writer;
    struct block_io *io = writer->objio->config.io;

    return node < writer->n_nodes &&
           ((put->failed | put->taken) & 1u << node) == 0 &&
           (resort == RESORT_DOWN || io->is_up(io, writer->nodes[node]) ||
            (resort == RESORT_SLOW &&
             block_io_is_slow(io, writer->nodes[node])));
}

/* A number that grows with the blocks of the stripe that the zone of list entry
 * `node` has, or is about to get at their assigned nodes. The blocks on its
 * host break ties. */
static uint32_t count_in_domain(const struct put *put, uint32_t node)
{
    static const uint32_t costs[] = { [PLACEMENT_APART] = 0,
                                      [PLACEMENT_SAME_ZONE] = EC_BLOCKS_MAX,
                                      [PLACEMENT_SAME_HOST] =
                                          EC_BLOCKS_MAX + 1 };
    const struct object_writer *writer = put->writer;
    uint32_t n = 0;

    for (uint32_t i = 0; i < writer->n_blocks; i++) {
        bool is_sent = ((put->stored | put->running) & 1u << i) != 0;

        if (is_sent || can_take(put, i, RESORT_UP)) {
            uint32_t holder = writer->nodes[is_sent ? put->nodes[i] : i];

            n += costs[placement_overlap(writer->place.placement, holder,
                                         writer->nodes[node])];
        }
    }
    return n;
}

/* The node to try for block `index`: its assigned node, else the first free
 * spare of a failure domain with the fewest blocks. */
static uint32_t choose_node(const struct put *put,
                            uint32_t index,
                            enum resort resort)
{
    const struct object_writer *writer = put->writer;
    uint32_t best = NO_NODE;
    uint32_t best_count = UINT32_MAX;

    if (can_take(put, index, resort)) {
        return index;
    }
    for (uint32_t i = writer->n_blocks; i < writer->n_nodes && best_count > 0;
         i++) {
        uint32_t count =
            can_take(put, i, resort) ? count_in_domain(put, i) : UINT32_MAX;

        if (count < best_count) {
            best = i;
            best_count = count;
        }
    }
    return best;
}

/* Start a put of every block that is neither stored nor in flight, if a node is
 * available for it. */
static void start_puts(struct put *put, enum resort resort)
{
    for (uint32_t i = 0; i < put->writer->n_blocks; i++) {
        if (((put->stored | put->running) & 1u << i) == 0) {
            uint32_t node = choose_node(put, i, resort);

            if (node != NO_NODE) {
                start_put(put, i, node);
            }
        }
    }
}

static bool is_enough(const struct put *put)
{
    return count_bits(put->stored) >= write_quorum_get(put->writer);
}

static bool has_free_spare(const struct put *put, enum resort resort)
{
    const struct object_writer *writer = put->writer;

    for (uint32_t i = writer->n_blocks; i < writer->n_nodes; i++) {
        if (can_take(put, i, resort)) {
            return true;
        }
    }
    return false;
}

static int64_t grace_ms(const struct put *put)
{
    return __atomic_load_n(&put->writer->objio->is_throttled, __ATOMIC_RELAXED)
               ? PUT_THROTTLED_GRACE_MS
               : PUT_GRACE_MS;
}

static bool awaits_only_slow_nodes(const struct put *put, int64_t now_ms)
{
    int64_t lag_ms = now_ms - (put->straggler_ms - grace_ms(put));
    bool are_slow = true;

    for (uint32_t i = 0; i < put->writer->n_blocks; i++) {
        if (put->running & 1u << i) {
            are_slow &= object_writer_skips(put->writer, put->nodes[i], lag_ms);
        }
    }
    return are_slow;
}

/* Whether to cancel the puts in flight: the deadline has passed, or the grace
 * period has and the stripe either has enough blocks or a free spare. Slow
 * nodes get no grace. */
static bool is_held_up(struct put *put, int64_t now_ms)
{
    bool are_slow;

    if (now_ms >= put->deadline_ms) {
        return true;
    }
    if (count_bits(put->stored) < put->writer->policy.k) {
        return false;
    }
    if (put->straggler_ms == INT64_MAX) {
        put->straggler_ms = now_ms + grace_ms(put);
    }
    are_slow = awaits_only_slow_nodes(put, now_ms);
    if (now_ms < put->straggler_ms && !are_slow) {
        return false;
    }
    put->straggler_ms = INT64_MAX;
    return is_enough(put) ||
           has_free_spare(put, are_slow ? RESORT_UP : RESORT_SLOW);
}

static void cancel_running(struct put *put)
{
    struct block_io *io = put->writer->objio->config.io;

    for (uint32_t i = 0; i < put->writer->n_blocks; i++) {
        if (put->running & 1u << i) {
            io->cancel(io, &put->ops[i]);
        }
    }
}

/* Record whether the stripe is waiting because too few nodes are up. The moment
 * before a narrower code takes over does not count. */
static void set_lacking(struct put *put, bool lacks_nodes)
{
    uint32_t *n_waiting = &put->writer->objio->n_waiting;

    lacks_nodes = lacks_nodes && !write_outage_will_narrow(put->writer);
    if (lacks_nodes && !put->lacks_nodes) {
        (void)__atomic_fetch_add(n_waiting, 1, __ATOMIC_RELAXED);
    } else if (!lacks_nodes && put->lacks_nodes) {
        (void)__atomic_fetch_sub(n_waiting, 1, __ATOMIC_RELAXED);
    }
    put->lacks_nodes = lacks_nodes;
}

/* Schedule a retry of the failed nodes if the stripe needs them. */
static void plan_retry(struct put *put, int64_t now_ms)
{
    if (put->failed != 0 && put->retry_ms == INT64_MAX && !is_enough(put)) {
        set_lacking(put, count_bits(put->stored | put->running) <
                             write_quorum_get(put->writer));
        put->retry_ms = now_ms + put->pause_ms;
        put->pause_ms = objio_next_backoff(put->pause_ms);
    }
}

static void allow_all(struct put *put)
{
    put->failed = 0;
    put->retry_ms = INT64_MAX;
}

/* Wait for a put or a timer. Returns the current time. */
static int64_t wait_for_puts(struct put *put, int64_t now_ms)
{
    struct block_io *io = put->writer->objio->config.io;
    int64_t until_ms = earlier(put->straggler_ms, put->deadline_ms);

    plan_retry(put, now_ms);
    until_ms = earlier(until_ms, put->retry_ms);
    if (put->straggler_ms != INT64_MAX) {
        until_ms = earlier(until_ms, now_ms + STRAGGLER_POLL_MS);
    }
    /* Wait for cancelled puts, and notice object_writer_cancel(). */
    if (until_ms <= now_ms || until_ms > now_ms + RETRY_MS_MAX) {
        until_ms = now_ms + RETRY_MS_MAX;
    }
    (void)io->wait(io, put->queue, until_ms);
    now_ms = clock_mono_ms();
    if (put->running != 0 && is_held_up(put, now_ms)) {
        cancel_running(put);
    }
    if (now_ms >= put->retry_ms) {
        allow_all(put);
    }
    return now_ms;
}

/* The error at the deadline. If full nodes were the cause, write_outage.h would
 * have ended the put, so the failures of other nodes come first. */
static int put_error(const struct put *put)
{
    if (put->rc != 0) {
        return object_writer_error(put->rc);
    }
    return put->faults.full != 0 ? -ENOSPC : -ETIMEDOUT;
}

/* Send the blocks on spares to their assigned nodes, if those have returned.
 * That frees the spares for blocks whose nodes may never return. These cannot
 * go to the returned nodes, where readers would not look for them. */
static void vacate_spares(struct put *put)
{
    assert(put->running == 0);
    for (uint32_t i = 0; i < put->writer->n_blocks; i++) {
        if ((put->stored & 1u << i) != 0 && can_take(put, i, RESORT_SLOW)) {
            put->spares[i] = put->nodes[i];
            start_put(put, i, i);
        }
    }
}

/* Back off, then allow all nodes again. Returns the current time. */
static int64_t next_round(struct put *put, int64_t now_ms)
{
    struct block_io *io = put->writer->objio->config.io;

    set_lacking(put, true);
    (void)io->wait(io, put->queue,
                   earlier(now_ms + put->pause_ms, put->deadline_ms));
    put->pause_ms = objio_next_backoff(put->pause_ms);
    allow_all(put);
    if (clock_mono_ms() < put->deadline_ms) {
        vacate_spares(put);
    }
    return clock_mono_ms();
}

/* Nodes that seem down come last, because each may cost a grace period. */
static void start_best_puts(struct put *put, int64_t now_ms)
{
    uint32_t running;

    start_puts(put, is_patient(put->writer) ? RESORT_SLOW : RESORT_UP);
    running = put->running;
    if (count_bits(put->stored | running) < write_quorum_get(put->writer)) {
        start_puts(put, RESORT_SLOW);
    }
    if (put->running != running) {
        put->resort_ms = earlier(put->resort_ms, now_ms + PUT_GRACE_MS);
    }
    if (!is_enough(put) && (put->running == 0 || now_ms >= put->resort_ms)) {
        start_puts(put, RESORT_DOWN);
    }
}

static void add_spare_locked(struct object_writer *writer, uint32_t id)
{
    uint32_t n = writer->n_nodes;

    for (uint32_t i = 0; i < n; i++) {
        if (writer->nodes[i] == id) {
            return;
        }
    }
    if (n < PLACEMENT_WIDTH_MAX) {
        writer->nodes[n] = id;
        writer->n_nodes = n + 1;
    }
}

/* Nodes that have joined since the object began may have replaced some that
 * will never return. */
static void add_new_spares(struct object_writer *writer)
{
    struct placement *newest = objio_take_place(writer->objio).placement;
    const uint32_t *list = placement_nodes(newest, &writer->id);

    (void)pthread_mutex_lock(&writer->lock);
    for (uint32_t i = 0; i < placement_n_listed(newest, &writer->id); i++) {
        add_spare_locked(writer, list[i]);
    }
    (void)pthread_mutex_unlock(&writer->lock);
    placement_unref(newest);
}

static int store(struct put *put)
{
    int64_t now_ms = clock_mono_ms();
    int64_t late_ms = now_ms + PUT_GRACE_MS;
    int rc = write_outage_check(put->writer);

    while (rc == 0) {
        if (put->lacks_nodes || now_ms >= late_ms) {
            add_new_spares(put->writer);
        }
        if (put->writer->is_cancelled) {
            put->deadline_ms = now_ms;
        }
        if (now_ms < put->deadline_ms) {
            start_best_puts(put, now_ms);
        }
        if (put->running != 0) {
            now_ms = wait_for_puts(put, now_ms);
        } else if (is_enough(put)) {
            write_quorum_note(put->writer, count_bits(put->stored));
            return 0;
        } else if (put->writer->is_cancelled) {
            return -ECANCELED;
        } else if ((rc = write_outage_examine(put->writer, put->faults,
                                              now_ms >= put->deadline_ms)) !=
                   0) {
            break;
        } else if (now_ms >= put->deadline_ms &&
                   objio_must_retry(put->writer->objio, put_error(put))) {
            put->deadline_ms = now_ms + put->writer->objio->config.timeout_ms;
        } else if (now_ms >= put->deadline_ms) {
            return put_error(put);
        } else {
            now_ms = next_round(put, now_ms);
        }
    }
    return rc;
}

static int put_stripe(struct object_writer *writer,
                      uint32_t stripe,
                      struct buf *buf,
                      size_t length)
{
    const struct objio_config *config = &writer->objio->config;
    struct put put; /* big: arrays are set when used */
    int rc;

    memset(&put, 0, offsetof(struct put, ops));
    put.writer = writer;
    put.queue = config->io->queue(config->io);
    put.buf = buf;
    put.stripe = stripe;
    put.block_size = stripe_block_size((uint32_t)length, writer->policy.k);
    put.n_units = (uint32_t)checksum_units(put.block_size);
    put.deadline_ms = clock_mono_ms() + config->timeout_ms;
    put.pause_ms = RETRY_MS_MIN;
    put.straggler_ms = INT64_MAX;
    put.retry_ms = INT64_MAX;
    put.resort_ms = INT64_MAX;
    put.checksums =
        malloc((size_t)put.n_units * writer->n_blocks * sizeof *put.checksums);
    if (put.queue == nullptr || put.checksums == nullptr) {
        free(put.checksums);
        return -ENOMEM;
    }
    rc = reserve(writer, stripe);
    if (rc == 0 && buf->size < (size_t)writer->n_blocks * put.block_size) {
        put.parity = buf_new((size_t)writer->policy.m * put.block_size);
        rc = put.parity != nullptr ? 0 : -ENOMEM;
    }
    if (rc == 0) {
        encode(&put, length);
        rc = store(&put);
        set_lacking(&put, false);
    }
    if (rc == 0) {
        record(&put);
    }
    buf_unref(put.parity);
    free(put.checksums);
    return rc;
}

/* Compress and encrypt the stripe's data as the policy requires. `*buf` and
 * `*length` describe the data, and then the result. That is in `scratch` unless
 * it equals the data, which other threads may be reading.
 *
 * The result is never longer than the data, so it uses only the stripe's own
 * part of the key stream. */
static int transform(const struct object_writer *writer,
                     uint32_t stripe,
                     struct buf *scratch,
                     struct buf **buf,
                     size_t *length)
{
    const struct objio_policy *policy = &writer->policy;
    uint32_t compressed = 0;
    int rc = 0;

    if (policy->is_compressed) {
        rc = compression_encode((*buf)->data, (uint32_t)*length, policy->k,
                                scratch->data, &compressed);
    }
    if (compressed > 0) {
        *buf = scratch;
        *length = compressed;
    }
    if (rc == 0 && policy->is_encrypted) {
        rc = cipher_apply(&writer->key,
                          (uint64_t)stripe * policy->k * policy->unit,
                          (*buf)->data, *length, scratch->data);
        *buf = scratch;
    }
    return rc;
}

int object_writer_put(struct object_writer *writer,
                      uint32_t stripe,
                      struct buf *buf,
                      size_t length)
{
    uint32_t k = writer->policy.k;
    size_t capacity = (size_t)k * writer->policy.unit;
    struct buf *scratch;
    int rc;

    if (length == 0 || length > capacity ||
        stripe * (uint64_t)capacity + length > OBJECT_SIZE_MAX ||
        buf->size < (size_t)k * stripe_block_size((uint32_t)length, k)) {
        return -EINVAL;
    }
    (void)pthread_mutex_lock(&writer->lock);
    writer->size = MAX(writer->size, stripe * (uint64_t)capacity + length);
    (void)pthread_mutex_unlock(&writer->lock);
    if (!writer->policy.is_encrypted && !writer->policy.is_compressed) {
        return put_stripe(writer, stripe, buf, length);
    }
    scratch = buf_new(objio_stripe_buf_size(&writer->policy));
    rc = scratch != nullptr ? transform(writer, stripe, scratch, &buf, &length)
                            : -ENOMEM;
    if (rc == 0) {
        rc = put_stripe(writer, stripe, buf, length);
    }
    buf_unref(scratch);
    return rc;
}

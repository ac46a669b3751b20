/* Making an object's blocks durable.
 *
 * SYNC is sent to every node that stored blocks. If the node has not restarted
 * since the puts, that makes the blocks durable. If it has, each block is
 * requested: those that still exist are durable, because SYNC covers everything
 * that the node has.
 *
 * If too many of those nodes have failed or become slow since, but k remain and
 * there are spares, the stripes are read back and stored again. The spares can
 * fail too, so that is repeated at growing intervals. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/checksum.h"
#include "common/clock.h"
#include "common/object/object_writer.h"
#include "common/object/partial_sync.h"
#include "common/object/write_outage.h"
#include "common/object/write_quorum.h"
#include "common/thread/lock_guard.h"

constexpr unsigned CHECKS_IN_FLIGHT = 16;

/* How long failed nodes get to restart before spares replace them. */
constexpr int REPLACE_AFTER_MS = 1000;

/* One call of object_writer_sync(). Masks have bit i set for node i of the
 * object's list. */
struct sync {
    struct object_writer *writer; /* borrowed */
    struct block_queue *queue;    /* borrowed */
    uint64_t mark;                /* taken before the first SYNC */
    int64_t begin_ms;
    int64_t deadline_ms;
    int64_t replace_ms; /* from when spares may be used */
    int64_t replace_pause_ms;
    int64_t straggler_ms; /* when the remaining syncs are cancelled */
    uint32_t running;     /* nodes with a SYNC in flight */
    uint32_t failed;      /* nodes whose SYNC failed in this round */
    uint32_t restarted;   /* nodes that restarted since the puts */
    int rc;               /* the last failure */
    struct node_faults faults;
    struct block_op ops[PLACEMENT_WIDTH_MAX];
};

/* A request that checks whether a node still has a block. */
struct check {
    struct sync *sync;     /* borrowed */
    struct placed *placed; /* borrowed */
    struct block_op op;
    uint8_t bytes[CHECKSUM_UNIT];
};

static size_t n_placed(const struct object_writer *writer)
{
    return (size_t)writer->n_stripes * writer->n_blocks;
}

/* Whether entry `i` of writer->placed waits to become durable. */
static bool is_waiting(const struct object_writer *writer, size_t i)
{
    return writer->is_put[i / writer->n_blocks] &&
           writer->placed[i].state == PLACED_STORED;
}

/* The blocks of a stripe whose state is one of the bits `states`. */
static uint32_t count_blocks(const struct object_writer *writer,
                             uint32_t stripe,
                             uint32_t states)
{
    const struct placed *placed =
        writer->placed + (size_t)stripe * writer->n_blocks;
    uint32_t n = 0;

    for (uint32_t i = 0; i < writer->n_blocks; i++) {
        n += states >> placed[i].state & 1;
    }
    return n;
}

/* The least count_blocks() of the stripes that were put. */
static uint32_t fewest_blocks(const struct object_writer *writer,
                              uint32_t states)
{
    uint32_t fewest = writer->n_blocks;

    for (uint32_t stripe = 0; stripe < writer->n_stripes; stripe++) {
        if (writer->is_put[stripe]) {
            fewest = MIN(fewest, count_blocks(writer, stripe, states));
        }
    }
    return fewest;
}

static bool is_enough(const struct object_writer *writer)
{
    return fewest_blocks(writer, 1u << PLACED_DURABLE) >=
           write_quorum_get(writer);
}

static bool is_hopeless(const struct object_writer *writer)
{
    return fewest_blocks(writer, 1u << PLACED_DURABLE | 1u << PLACED_STORED) <
           write_quorum_get(writer);
}

/* Bit i set: block i of some stripe has one of the states. */
static uint32_t blocks_in(const struct object_writer *writer, uint32_t states)
{
    uint32_t blocks = 0;

    for (size_t i = 0; i < n_placed(writer); i++) {
        if (writer->is_put[i / writer->n_blocks] &&
            (states >> writer->placed[i].state & 1)) {
            blocks |= 1u << i % writer->n_blocks;
        }
    }
    return blocks;
}

/* The node has synced. Its blocks are durable unless it has restarted since it
 * stored them. */
static void note_synced(struct sync *sync, uint32_t node, uint64_t instance)
{
    struct object_writer *writer = sync->writer;

    for (size_t i = 0; i < n_placed(writer); i++) {
        struct placed *placed = &writer->placed[i];

        if (!is_waiting(writer, i) || placed->node != node) {
            continue;
        }
        if (placed->instance == instance) {
            placed->state = PLACED_DURABLE;
        } else {
            sync->restarted |= 1u << node;
        }
    }
}

static void sync_done(struct block_op *op)
{
    struct sync *sync = op->context;
    uint32_t node = (uint32_t)(op - sync->ops);

    assert(sync->running & 1u << node);
    sync->running &= ~(1u << node);
    write_outage_note(&sync->faults, node, op->rc);
    if (op->rc == 0) {
        note_synced(sync, node, op->result_instance);
        recent_syncs_add(&sync->writer->objio->syncs,
                         (struct node_sync){ op->node, op->result_instance,
                                             sync->mark, clock_mono_ms() });
    } else {
        sync->failed |= 1u << node;
        sync->rc = op->rc;
    }
}

static void start_syncs(struct sync *sync)
{
    struct object_writer *writer = sync->writer;
    struct block_io *io = writer->objio->config.io;

    for (size_t i = 0; i < n_placed(writer); i++) {
        uint32_t node;
        struct block_op *op;

        if (!is_waiting(writer, i)) {
            continue;
        }
        node = writer->placed[i].node;
        op = &sync->ops[node];
        if (sync->running & 1u << node) {
            continue;
        }
        memset(op, 0, sizeof *op);
        op->type = BLOCK_SYNC;
        op->node = writer->nodes[node];
        op->deadline_ms = sync->deadline_ms;
        op->done = sync_done;
        op->context = sync;
        sync->running |= 1u << node;
        io->start(io, sync->queue, op);
    }
}

static void cancel_syncs(struct sync *sync)
{
    struct block_io *io = sync->writer->objio->config.io;

    for (uint32_t node = 0; node < sync->writer->n_nodes; node++) {
        if (sync->running & 1u << node) {
            io->cancel(io, &sync->ops[node]);
        }
    }
}

static bool awaits_only_slow_nodes(const struct sync *sync, int64_t lag_ms)
{
    bool are_slow = sync->running != 0;

    for (uint32_t node = 0; node < sync->writer->n_nodes; node++) {
        if (sync->running & 1u << node) {
            are_slow &= object_writer_skips(sync->writer, node, lag_ms);
        }
    }
    return are_slow;
}

/* Send SYNC to every node with blocks that are not durable, and wait for the
 * replies. Once enough blocks are durable, stragglers get SYNC_GRACE_MS, unless
 * their nodes are slow. Before that, if any node has failed or restarted, or
 * only slow ones are left, return after `pause_ms` with syncs still in flight,
 * so that the caller can deal with those nodes. */
static void sync_nodes(struct sync *sync, int64_t pause_ms)
{
    struct block_io *io = sync->writer->objio->config.io;
    int64_t now_ms = clock_mono_ms();
    int64_t round_ms = now_ms;
    int64_t leave_ms = now_ms + pause_ms;

    sync->failed = 0;
    start_syncs(sync);
    while (sync->running != 0) {
        bool is_held_up = awaits_only_slow_nodes(sync, now_ms - round_ms);
        int64_t until_ms;
        bool may_leave;

        if (sync->straggler_ms == INT64_MAX && is_enough(sync->writer)) {
            sync->straggler_ms = now_ms + SYNC_GRACE_MS;
        }
        until_ms = earlier(sync->straggler_ms, sync->deadline_ms);
        until_ms = earlier(until_ms, now_ms + STRAGGLER_POLL_MS);
        may_leave = sync->straggler_ms == INT64_MAX &&
                    ((sync->failed | sync->restarted) != 0 || is_held_up);
        if (now_ms >= until_ms || (is_held_up && !may_leave)) {
            cancel_syncs(sync);
            until_ms = now_ms + RETRY_MS_MAX;
        } else if (may_leave && now_ms >= leave_ms) {
            break;
        } else if (may_leave) {
            until_ms = earlier(until_ms, leave_ms);
        }
        (void)io->wait(io, sync->queue, until_ms);
        now_ms = clock_mono_ms();
    }
}

/* Cancel the syncs in flight and wait for their callbacks. */
static void end_syncs(struct sync *sync)
{
    struct block_io *io = sync->writer->objio->config.io;

    cancel_syncs(sync);
    while (sync->running != 0) {
        (void)io->wait(io, sync->queue, clock_mono_ms() + RETRY_MS_MAX);
    }
}

static void check_done(struct block_op *op)
{
    struct check *check = op->context;
    struct placed *placed = check->placed;

    if (op->rc == 0) {
        placed->state = PLACED_DURABLE;
    } else if (objio_is_transient(op->rc)) {
        check->sync->rc = op->rc;
    } else {
        placed->state = PLACED_LOST;
    }
    check->placed = nullptr;
}

static void start_check(struct sync *sync, struct check *check, size_t i)
{
    struct object_writer *writer = sync->writer;
    struct block_io *io = writer->objio->config.io;
    struct block_op *op = &check->op;

    check->sync = sync;
    check->placed = &writer->placed[i];
    memset(op, 0, sizeof *op);
    op->type = BLOCK_GET;
    op->node = writer->nodes[check->placed->node];
    op->key.object = writer->id;
    op->key.stripe = (uint32_t)(i / writer->n_blocks);
    op->key.index = (uint32_t)(i % writer->n_blocks);
    op->length = sizeof check->bytes;
    op->target = check->bytes;
    op->deadline_ms =
        earlier(clock_mono_ms() + SYNC_GRACE_MS, sync->deadline_ms);
    op->done = check_done;
    op->context = check;
    io->start(io, sync->queue, op);
}

/* Return an idle slot, waiting for one if necessary. */
static struct check *idle_check(struct sync *sync, struct check *checks)
{
    struct block_io *io = sync->writer->objio->config.io;

    for (;;) {
        for (uint32_t i = 0; i < CHECKS_IN_FLIGHT; i++) {
            if (checks[i].placed == nullptr) {
                return &checks[i];
            }
        }
        (void)io->wait(io, sync->queue, clock_mono_ms() + RETRY_MS_MAX);
    }
}

static void wait_for_checks(struct sync *sync, const struct check *checks)
{
    struct block_io *io = sync->writer->objio->config.io;

    for (uint32_t i = 0; i < CHECKS_IN_FLIGHT; i++) {
        while (checks[i].placed != nullptr) {
            (void)io->wait(io, sync->queue, clock_mono_ms() + RETRY_MS_MAX);
        }
    }
}

/* Check that restarted nodes still have each block that they stored. Errors:
 * -ENOMEM */
static int check_restarted(struct sync *sync)
{
    struct object_writer *writer = sync->writer;
    uint32_t restarted = sync->restarted;
    struct check *checks;

    if (restarted == 0) {
        return 0;
    }
    sync->restarted = 0;
    checks = calloc(CHECKS_IN_FLIGHT, sizeof *checks);
    if (checks == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < n_placed(writer); i++) {
        if (is_waiting(writer, i) &&
            (restarted & 1u << writer->placed[i].node)) {
            start_check(sync, idle_check(sync, checks), i);
        }
    }
    wait_for_checks(sync, checks);
    free(checks);
    return 0;
}

/* Whether the placement assigns any of the first `n_blocks` blocks to the node.
 * It assigns none to a node that is dead, removed or being drained. */
static bool is_in_service(const struct placement *placement,
                          uint32_t n_blocks,
                          uint32_t node)
{
    const uint32_t *table = placement_table(placement);
    uint32_t width = placement_width(placement);

    for (size_t i = 0; i < (size_t)placement_n_partitions(placement) * width;
         i++) {
        if (table[i] == node && i % width < n_blocks) {
            return true;
        }
    }
    return false;
}

/* Count the unsynced blocks of nodes that have left service as lost. Otherwise
 * callers would retry indefinitely for nodes that never return. */
static void give_up_retired_nodes(struct object_writer *writer)
{
    struct objio_place place = objio_take_place(writer->objio);
    const struct placement *own =
        placement_of_class(place.placement, object_id_class(&writer->id));
    uint32_t retired = 0;

    for (uint32_t node = 0; node < writer->n_nodes; node++) {
        /* A spare may be of another class. */
        if (!is_in_service(own, writer->n_blocks, writer->nodes[node]) &&
            !is_in_service(place.placement, 1, writer->nodes[node])) {
            retired |= 1u << node;
        }
    }
    placement_unref(place.placement);
    for (size_t i = 0; i < n_placed(writer); i++) {
        if (is_waiting(writer, i) && (retired & 1u << writer->placed[i].node)) {
            writer->placed[i].state = PLACED_LOST;
        }
    }
}

/* Whether a put would use the node if the others were too few. */
static bool is_last_resort(struct block_io *io, uint32_t id)
{
    return block_io_is_slow(io, id) ||
           (io->is_hampered != nullptr && io->is_hampered(io, id));
}

/* Whether storing the stripes again would make up for failed or slow nodes. */
static bool can_use_spares(const struct sync *sync)
{
    const struct object_writer *writer = sync->writer;
    struct block_io *io = writer->objio->config.io;
    uint32_t n_up = 0;

    for (uint32_t node = 0; node < writer->n_nodes; node++) {
        uint32_t id = writer->nodes[node];

        n_up += ((sync->failed | sync->running) & 1u << node) == 0 &&
                (io->is_up(io, id) ||
                 (sync->failed != 0 && is_last_resort(io, id)));
    }
    return (sync->failed != 0 || awaits_only_slow_nodes(sync, 0)) &&
           n_up >= write_quorum_get(writer) && !is_enough(writer) &&
           fewest_blocks(writer, 1u << PLACED_DURABLE) >= writer->policy.k;
}

/* Read the stripes back and put them again, until one fails. A node that has a
 * block already only confirms it.
 * Errors: those of objio_read() and object_writer_put() */
static int store_again(struct object_writer *writer)
{
    const struct objio_policy *policy = &writer->policy;
    const struct object_info info = { .id = writer->id,
                                      .size = writer->size,
                                      .k = policy->k,
                                      .m = policy->m,
                                      .unit = object_writer_unit(writer),
                                      .may_be_deleted = true,
                                      .is_uncommitted = true };
    uint64_t capacity = (uint64_t)policy->k * policy->unit;
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i * capacity < info.size; i++) {
        size_t length = (size_t)MIN(capacity, info.size - i * capacity);
        struct buf *buf = buf_new(objio_stripe_buf_size(policy));

        rc = buf != nullptr ? objio_read(writer->objio, &info, i * capacity,
                                         length, buf->data)
                            : -ENOMEM;
        if (rc == 0) {
            rc = object_writer_put(writer, i, buf, length);
        }
        buf_unref(buf);
    }
    return rc;
}

/* Store the stripes again, and plan the next attempt. Each may postpone the
 * deadline, so none is planned for after the original one. */
static void use_spares(struct sync *sync)
{
    const struct objio_config *config = &sync->writer->objio->config;
    int64_t now_ms;

    end_syncs(sync);
    /* After a failure, the other stripes wait for their nodes. */
    (void)store_again(sync->writer);
    now_ms = clock_mono_ms();
    sync->deadline_ms = MAX(sync->deadline_ms, now_ms + SYNC_GRACE_MS);
    sync->replace_pause_ms *= 2;
    sync->replace_ms = now_ms + sync->replace_pause_ms;
    if (sync->replace_ms >= sync->begin_ms + config->timeout_ms) {
        sync->replace_ms = INT64_MAX;
    }
}

/* Errors: those of write_outage_examine() */
static int check_outage(const struct sync *sync, bool has_timed_out)
{
    return sync->failed != 0 && !is_enough(sync->writer)
               ? write_outage_examine(sync->writer, sync->faults, has_timed_out)
               : 0;
}

/* The result once the deadline has passed. */
static int conclude(const struct sync *sync, bool is_patient)
{
    int rc = check_outage(sync, is_patient);

    if (rc != 0 || is_enough(sync->writer)) {
        return rc;
    }
    give_up_retired_nodes(sync->writer);
    return is_hopeless(sync->writer) ? -EIO : object_writer_error(sync->rc);
}

/* Whether the syncs in flight can make up for the nodes that have failed. */
static bool can_do_without_failed(const struct sync *sync)
{
    const struct object_writer *writer = sync->writer;
    bool can = sync->running != 0;

    for (uint32_t stripe = 0; can && stripe < writer->n_stripes; stripe++) {
        size_t first = (size_t)stripe * writer->n_blocks;
        uint32_t n = count_blocks(writer, stripe, 1u << PLACED_DURABLE);

        for (size_t i = first; i < first + writer->n_blocks; i++) {
            n += is_waiting(writer, i) &&
                 (sync->running & 1u << writer->placed[i].node) != 0;
        }
        can = !writer->is_put[stripe] || n >= write_quorum_get(writer);
    }
    return can;
}

/* A caller that gives up stores the data again. Without spares, that would only
 * cancel the sync of a slow node, and then need the same node again. */
static bool should_give_up(const struct sync *sync)
{
    return sync->failed != 0 && !write_outage_will_narrow(sync->writer) &&
           (!can_do_without_failed(sync) || can_use_spares(sync));
}

static int run(struct sync *sync, bool is_patient)
{
    /* cppcheck-suppress ctuuninitvar ; only its arrays are set later */
    struct object_writer *writer = sync->writer;
    struct block_io *io = writer->objio->config.io;
    int64_t pause_ms = RETRY_MS_MIN;
    int rc;

    for (;;) {
        sync_nodes(sync, pause_ms);
        if (check_restarted(sync) != 0) {
            return -ENOMEM;
        }
        if (is_hopeless(writer)) {
            return -EIO;
        }
        if ((rc = check_outage(sync, false)) != 0) {
            return rc;
        }
        if (clock_mono_ms() >= sync->replace_ms && can_use_spares(sync)) {
            use_spares(sync);
            continue;
        }
        if (sync->running == 0) {
            if (is_enough(writer)) {
                return 0;
            }
            (void)io->wait(
                io, sync->queue,
                earlier(clock_mono_ms() + pause_ms, sync->deadline_ms));
        }
        if (!is_patient && should_give_up(sync)) {
            sync->deadline_ms =
                earlier(sync->deadline_ms,
                        clock_mono_ms() + (sync->running != 0 ? SYNC_GRACE_MS
                                                              : RETRY_MS_MIN));
        }
        pause_ms = objio_next_backoff(pause_ms);
        if (clock_mono_ms() >= sync->deadline_ms) {
            return conclude(sync, is_patient);
        }
    }
}

/* Mark the blocks as durable that the sync of another object has covered. */
static void share_syncs(struct object_writer *writer)
{
    for (size_t i = 0; i < n_placed(writer); i++) {
        struct placed *placed = &writer->placed[i];

        if (is_waiting(writer, i) &&
            recent_syncs_cover(&writer->objio->syncs,
                               writer->nodes[placed->node], placed->instance,
                               placed->mark)) {
            placed->state = PLACED_DURABLE;
        }
    }
}

static int sync_writer(struct object_writer *writer, bool is_patient)
{
    const struct objio_config *config = &writer->objio->config;
    uint32_t states = 1u << PLACED_NOWHERE | 1u << PLACED_LOST;
    struct sync sync; /* big: arrays are set when used */
    int rc;

    sync.writer = writer;
    sync.queue = config->io->queue(config->io);
    sync.mark = objio_mark(writer->objio);
    sync.begin_ms = clock_mono_ms();
    sync.deadline_ms = sync.begin_ms + config->timeout_ms;
    sync.replace_pause_ms = REPLACE_AFTER_MS;
    sync.replace_ms = is_patient ? sync.begin_ms + REPLACE_AFTER_MS : INT64_MAX;
    sync.straggler_ms = INT64_MAX;
    sync.running = 0;
    sync.restarted = 0;
    sync.faults = (struct node_faults){ 0 };
    sync.rc = -ETIMEDOUT;
    if (sync.queue == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_lock(&writer->lock); /* no put runs; for visibility */
    (void)pthread_mutex_unlock(&writer->lock);
    share_syncs(writer);
    rc = run(&sync, is_patient);
    end_syncs(&sync);
    if (rc == 0) {
        states |= 1u << PLACED_STORED;
        write_quorum_note(writer, fewest_blocks(writer, 1u << PLACED_DURABLE));
    }
    __atomic_store_n(&writer->missing, blocks_in(writer, states),
                     __ATOMIC_RELAXED);
    return rc;
}

int object_writer_sync(struct object_writer *writer)
{
    return sync_writer(writer, true);
}

int object_writer_try_sync(struct object_writer *writer)
{
    return sync_writer(writer, false);
}

/* ------------------------------------------------------ while puts continue */

uint64_t objio_mark(struct objio *objio)
{
    return ++objio->syncs.last_mark;
}

static bool is_durable_locked(const struct object_writer *writer,
                              uint32_t stripe)
{
    return stripe < writer->n_stripes && writer->is_put[stripe] &&
           count_blocks(writer, stripe, 1u << PLACED_DURABLE) >=
               write_quorum_get(writer);
}

bool object_writer_is_durable(struct object_writer *writer, uint32_t stripe)
{
    LOCK_GUARD(&writer->lock);
    return is_durable_locked(writer, stripe);
}

/* Give `part` a copy of the writer's record, in which only those stripes count
 * as put that were stored before `mark` and are not durable yet.
 * Errors: -ENOMEM */
static int copy_record(struct object_writer *writer,
                       uint64_t mark,
                       struct object_writer *part)
{
    LOCK_GUARD(&writer->lock);
    part->n_nodes = writer->n_nodes;
    memcpy(part->nodes, writer->nodes, sizeof part->nodes);
    part->is_waived = writer->is_waived;
    part->placed = calloc(n_placed(writer) + 1, sizeof *part->placed);
    part->is_put = calloc(writer->n_stripes + 1, sizeof *part->is_put);
    if (part->placed == nullptr || part->is_put == nullptr) {
        return -ENOMEM;
    }
    part->n_stripes = writer->n_stripes;
    for (uint32_t stripe = 0; stripe < writer->n_stripes; stripe++) {
        size_t first = (size_t)stripe * writer->n_blocks;

        if (writer->is_put[stripe] && writer->placed[first].mark < mark &&
            !is_durable_locked(writer, stripe)) {
            part->is_put[stripe] = true;
            memcpy(&part->placed[first], &writer->placed[first],
                   writer->n_blocks * sizeof *part->placed);
        }
    }
    return 0;
}

/* Only a sync changes the record of a stripe that has been put. */
static void merge_record(struct object_writer *writer,
                         const struct object_writer *part)
{
    LOCK_GUARD(&writer->lock);
    for (size_t i = 0; i < n_placed(part); i++) {
        if (part->is_put[i / part->n_blocks]) {
            assert(writer->placed[i].mark == part->placed[i].mark);
            writer->placed[i].state = part->placed[i].state;
        }
    }
}

int object_writer_sync_before(struct object_writer *writer, uint64_t mark)
{
    struct object_writer part = { .objio = writer->objio,
                                  .policy = writer->policy,
                                  .id = writer->id,
                                  .n_blocks = writer->n_blocks };
    int rc = copy_record(writer, mark, &part);

    if (rc == 0) {
        (void)pthread_mutex_init(&part.lock, nullptr);
        rc = sync_writer(&part, false);
        (void)pthread_mutex_destroy(&part.lock);
        merge_record(writer, &part);
    }
    free(part.placed);
    free(part.is_put);
    return rc;
}

#include "common/object/get_merger.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/hash_table.h"

/* With fewer gets in progress, hardly any would join a leader that yields. */
constexpr unsigned YIELD_GETS_MIN = 5;

/* Lives on its leader's stack. */
struct batch {
    struct block_op *more[BLOCK_MORE_MAX]; /* borrowed: of the other threads */
    size_t n_more;
};

/* The gets for one node. */
struct lane {
    struct hash_link link;
    /* The lane is idle, or a batch is full. It is signalled without the lock,
     * for which the leader would have to sleep again. */
    pthread_cond_t changed;
    struct batch *open; /* borrowed: takes further gets; or NULL */
    unsigned n_running; /* RPCs */
    int64_t sent_ms;    /* when the latest began */
};

struct get_merger {
    struct block_io *io; /* borrowed */
    int64_t hold_ms;
    atomic_uint n_gets;      /* in progress */
    pthread_mutex_t lock;    /* guards the lanes and their open batches */
    struct hash_table lanes; /* owned, by node id */
};

int get_merger_new(struct block_io *io,
                   int64_t hold_ms,
                   struct get_merger **ret_merger)
{
    struct get_merger *merger = calloc(1, sizeof *merger);

    if (merger == nullptr) {
        return -ENOMEM;
    }
    merger->io = io;
    merger->hold_ms = hold_ms;
    (void)pthread_mutex_init(&merger->lock, nullptr);
    *ret_merger = merger;
    return 0;
}

void get_merger_free(struct get_merger *merger)
{
    if (merger == nullptr) {
        return;
    }
    HASH_TABLE_FOR_EACH (link, &merger->lanes) {
        struct lane *lane = HASH_ENTRY(link, struct lane, link);

        (void)pthread_cond_destroy(&lane->changed);
        free(lane);
    }
    hash_table_close(&merger->lanes);
    (void)pthread_mutex_destroy(&merger->lock);
    free(merger);
}

/* The node's lane, made on first use. NULL when out of memory. */
static struct lane *get_lane_locked(struct get_merger *merger, uint32_t node)
{
    struct lane *lane = HASH_ENTRY(
        hash_table_find(&merger->lanes, hash_u64(node)), struct lane, link);

    if (lane == nullptr && (lane = calloc(1, sizeof *lane)) != nullptr) {
        clock_cond_init(&lane->changed);
        hash_table_insert(&merger->lanes, &lane->link, hash_u64(node));
    }
    return lane;
}

static void unlock(struct get_merger *merger, struct lane *lane, bool is_due)
{
    (void)pthread_mutex_unlock(&merger->lock);
    if (is_due) {
        (void)pthread_cond_broadcast(&lane->changed);
    }
}

/* Join the open batch, unlock, and wait until its leader has the reply. */
static void follow_and_unlock(struct get_merger *merger,
                              struct lane *lane,
                              struct block_op *op)
{
    struct batch *batch = lane->open;
    sem_t is_done;

    (void)sem_init(&is_done, 0, 0);
    op->context = &is_done;
    batch->more[batch->n_more++] = op;
    if (batch->n_more == BLOCK_MORE_MAX) {
        lane->open = nullptr;
    }
    unlock(merger, lane, lane->open == nullptr);
    while (sem_wait(&is_done) != 0) {
    }
    (void)sem_destroy(&is_done);
    op->context = nullptr;
}

/* Keep the batch open while the node is busy with an earlier RPC, or else while
 * the threads run that are waiting for a processor. It stays open until its
 * leader runs again, which takes a while on a busy machine. */
static void gather_locked(struct get_merger *merger,
                          struct lane *lane,
                          struct batch *batch)
{
    int64_t until_ms = lane->sent_ms + merger->hold_ms;

    assert(lane->open == nullptr);
    lane->open = batch;
    if (lane->n_running > 0 && clock_mono_ms() < until_ms) {
        while (lane->open == batch && lane->n_running > 0 &&
               clock_cond_wait(&lane->changed, &merger->lock, until_ms)) {
        }
    } else if (lane->n_running == 0 && merger->n_gets >= YIELD_GETS_MIN) {
        (void)pthread_mutex_unlock(&merger->lock);
        (void)sched_yield();
        (void)pthread_mutex_lock(&merger->lock);
    }
    if (lane->open == batch) {
        lane->open = nullptr;
    }
}

static void note_done(struct block_op *op)
{
    *(bool *)op->context = true;
}

static void transfer(struct block_io *io,
                     struct block_queue *queue,
                     struct block_op *op)
{
    bool is_done = false;

    op->done = note_done;
    op->context = &is_done;
    io->start(io, queue, op);
    while (!is_done) {
        (void)io->wait(io, queue, INT64_MAX);
    }
    op->context = nullptr;
}

/* Send the op with those that join it, and unlock. */
static void lead_and_unlock(struct get_merger *merger,
                            struct lane *lane,
                            struct block_queue *queue,
                            struct block_op *op)
{
    struct batch batch = { .n_more = 0 };

    gather_locked(merger, lane, &batch);
    lane->n_running++;
    lane->sent_ms = clock_mono_ms();
    (void)pthread_mutex_unlock(&merger->lock);
    op->more = batch.more;
    op->n_more = batch.n_more;
    transfer(merger->io, queue, op);
    op->more = nullptr;
    op->n_more = 0;
    (void)pthread_mutex_lock(&merger->lock);
    lane->n_running--;
    unlock(merger, lane, lane->n_running == 0);
    for (size_t i = 0; i < batch.n_more; i++) {
        (void)sem_post(batch.more[i]->context);
    }
}

int get_merger_run(struct get_merger *merger, struct block_op *op)
{
    struct block_queue *queue = merger->io->queue(merger->io);
    struct lane *lane;

    assert(op->type == BLOCK_GET && op->length <= BLOCK_MORE_LENGTH_MAX);
    if (queue == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_lock(&merger->lock);
    lane = get_lane_locked(merger, op->node);
    if (lane == nullptr) {
        (void)pthread_mutex_unlock(&merger->lock);
        return -ENOMEM;
    }
    merger->n_gets++;
    if (lane->open != nullptr) {
        follow_and_unlock(merger, lane, op);
    } else {
        lead_and_unlock(merger, lane, queue, op);
    }
    merger->n_gets--;
    return op->rc;
}

unsigned get_merger_n_held(struct get_merger *merger)
{
    size_t n = 0;

    (void)pthread_mutex_lock(&merger->lock);
    HASH_TABLE_FOR_EACH (link, &merger->lanes) {
        const struct lane *lane = HASH_ENTRY(link, struct lane, link);

        n += lane->open != nullptr ? 1 + lane->open->n_more : 0;
    }
    (void)pthread_mutex_unlock(&merger->lock);
    return (unsigned)n;
}

#include "fusefs/ops/request_budget.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"

/* What a thread needs for itself, with its stack in the kernel. */
constexpr unsigned WORKER_SIZE = 96u << 10;

struct request_budget {
    uint64_t limit REBUILT;
    int64_t stall_ms REBUILT;
    pthread_mutex_t lock; /* guards all below, and the shares */
    pthread_cond_t reader_may_go;
    pthread_cond_t read_ended;
    uint64_t used TRANSIENT;
    uint64_t used_by_reads TRANSIENT;
    size_t n_reading TRANSIENT;
    size_t n_writes TRANSIENT;     /* that have their room */
    uint64_t n_releases TRANSIENT; /* see request_budget_release_readers() */
    /* From when the requests count as stalled, unless WRITEs of `limit` bytes
     * end first; 0: there is room. */
    int64_t stalled_ms TRANSIENT;
    uint64_t written TRANSIENT;
    TAILQ_HEAD(, request_share) queue TRANSIENT; /* borrowed */
};

int request_budget_new(uint64_t limit,
                       int64_t stall_ms,
                       struct request_budget **ret_budget)
{
    struct request_budget *budget = calloc(1, sizeof *budget);

    if (budget == nullptr) {
        return -ENOMEM;
    }
    budget->limit = limit;
    budget->stall_ms = stall_ms;
    (void)pthread_mutex_init(&budget->lock, nullptr);
    clock_cond_init(&budget->reader_may_go);
    clock_cond_init(&budget->read_ended);
    TAILQ_INIT(&budget->queue);
    *ret_budget = budget;
    return 0;
}

void request_budget_free(struct request_budget *budget)
{
    if (budget != nullptr) {
        assert(TAILQ_EMPTY(&budget->queue));
        (void)pthread_cond_destroy(&budget->read_ended);
        (void)pthread_cond_destroy(&budget->reader_may_go);
        (void)pthread_mutex_destroy(&budget->lock);
        free(budget);
    }
}

/* ------------------------------------------------------------------- shares */

static void wake_locked(struct request_budget *budget)
{
    const struct request_share *first = TAILQ_FIRST(&budget->queue);

    if (first != nullptr && first->turn != nullptr) {
        (void)pthread_cond_signal(first->turn);
    }
    if (budget->n_reading == 0) {
        (void)pthread_cond_signal(&budget->reader_may_go);
    }
}

/* Give the share this size, and end its reading. */
static void resize_locked(struct request_budget *budget,
                          struct request_share *share,
                          size_t size)
{
    assert(budget->used >= share->size &&
           budget->n_reading >= share->is_reading);
    budget->used = budget->used - share->size + size;
    budget->n_reading -= share->is_reading;
    share->size = size;
    share->is_reading = false;
    wake_locked(budget);
}

static void leave_queue_locked(struct request_budget *budget,
                               struct request_share *share)
{
    if (share->is_queued) {
        TAILQ_REMOVE(&budget->queue, share, link);
        share->is_queued = false;
    }
}

static void return_locked(struct request_budget *budget,
                          struct request_share *share)
{
    if (share->is_write) {
        assert(budget->n_writes > 0);
        budget->n_writes--;
        budget->written += share->size;
    }
    if (budget->written >= budget->limit) {
        budget->written = 0;
        budget->stalled_ms = 0;
    }
    if (share->read_size > 0) {
        budget->used_by_reads -= share->read_size;
        (void)pthread_cond_signal(&budget->read_ended);
    }
    leave_queue_locked(budget, share);
    resize_locked(budget, share, 0);
    *share = (struct request_share){ .size = 0 };
}

void request_budget_return(struct request_budget *budget,
                           struct request_share *share)
{
    LOCK_GUARD(&budget->lock);
    return_locked(budget, share);
}

/* ------------------------------------------------------------------ reading */

static bool has_room_locked(const struct request_budget *budget, size_t size)
{
    return TAILQ_EMPTY(&budget->queue) && budget->used + size <= budget->limit;
}

/* Returns false if the worker is to read without room. */
static bool wait_for_room_locked(struct request_budget *budget)
{
    if (budget->n_reading > 0) {
        (void)pthread_cond_wait(&budget->reader_may_go, &budget->lock);
        return true;
    }
    if (budget->stalled_ms == 0) {
        budget->stalled_ms = clock_mono_ms() + budget->stall_ms;
        budget->written = 0;
    }
    if (clock_mono_ms() >= budget->stalled_ms) {
        return false;
    }
    (void)clock_cond_wait(&budget->reader_may_go, &budget->lock,
                          budget->stalled_ms);
    return true;
}

void request_budget_await_reading(struct request_budget *budget,
                                  struct request_share *share,
                                  size_t size)
{
    LOCK_GUARD(&budget->lock);
    uint64_t n_releases = budget->n_releases;
    int cancel_state;

    size += WORKER_SIZE;
    return_locked(budget, share);
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
    while (!has_room_locked(budget, size) && n_releases == budget->n_releases &&
           wait_for_room_locked(budget)) {
    }
    (void)pthread_setcancelstate(cancel_state, nullptr);
    share->is_over = !has_room_locked(budget, size);
    if (!share->is_over && budget->n_reading > 0) {
        budget->stalled_ms = 0;
    }
    share->is_reading = true;
    share->size = share->is_over ? 0 : size;
    budget->n_reading++;
    budget->used += share->size;
}

void request_budget_release_readers(struct request_budget *budget)
{
    LOCK_GUARD(&budget->lock);
    budget->n_releases++;
    (void)pthread_cond_broadcast(&budget->reader_may_go);
}

/* ----------------------------------------------------------------- requests */

void request_budget_take_small(struct request_budget *budget,
                               struct request_share *share)
{
    LOCK_GUARD(&budget->lock);
    assert(share->is_reading);
    resize_locked(budget, share, WORKER_SIZE);
}

static void admit_write_locked(struct request_budget *budget,
                               struct request_share *share,
                               size_t size)
{
    leave_queue_locked(budget, share);
    share->is_write = true;
    budget->n_writes++;
    resize_locked(budget, share, size + WORKER_SIZE);
}

bool request_budget_take_write(struct request_budget *budget,
                               struct request_share *share,
                               size_t size,
                               bool must_fit)
{
    LOCK_GUARD(&budget->lock);
    assert(share->is_reading && !share->is_queued);
    if (must_fit && share->is_over &&
        !has_room_locked(budget, size + WORKER_SIZE)) {
        share->is_queued = true;
        TAILQ_INSERT_TAIL(&budget->queue, share, link);
        return false;
    }
    admit_write_locked(budget, share, size);
    return true;
}

void request_budget_set_aside(struct request_budget *budget,
                              struct request_share *share)
{
    LOCK_GUARD(&budget->lock);
    assert(share->is_queued && share->is_reading);
    resize_locked(budget, share, 0);
}

/* Small requests may fill the room while they wait for this very WRITE, so one
 * always fits. */
static bool has_turn_locked(const struct request_budget *budget,
                            const struct request_share *share,
                            size_t size)
{
    return TAILQ_FIRST(&budget->queue) == share &&
           (budget->n_writes == 0 ||
            budget->used + size + WORKER_SIZE <= budget->limit);
}

bool request_budget_await_write(struct request_budget *budget,
                                struct request_share *share,
                                size_t size,
                                int64_t until_ms)
{
    pthread_cond_t turn;

    LOCK_GUARD(&budget->lock);
    assert(share->is_queued);
    clock_cond_init(&turn);
    share->turn = &turn;
    while (!has_turn_locked(budget, share, size) &&
           clock_cond_wait(&turn, &budget->lock, until_ms)) {
    }
    share->turn = nullptr;
    (void)pthread_cond_destroy(&turn);
    if (!has_turn_locked(budget, share, size)) {
        return false;
    }
    admit_write_locked(budget, share, size);
    return true;
}

bool request_budget_await_read(struct request_budget *budget,
                               struct request_share *share,
                               size_t size,
                               int64_t until_ms)
{
    LOCK_GUARD(&budget->lock);
    assert(!share->is_reading && share->read_size == 0);
    while (budget->used_by_reads >= budget->limit / 2) {
        if (!clock_cond_wait(&budget->read_ended, &budget->lock, until_ms)) {
            return false;
        }
    }
    share->read_size = size;
    budget->used_by_reads += size;
    return true;
}

#include "storaged/meta/session/lease_queue.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>

#include "cluster/meta/byte_set.h"
#include "cluster/meta/op.h"
#include "common/hash_table.h"
#include "storaged/meta/session/lease_waits.h"

/* The holder, the takers and the visitors share a round of this length. */
constexpr unsigned ROUND_MS = 160;
constexpr unsigned TURN_MIN_MS = 10;

/* A shared turn doubles while visitors are back within BUSY_MS of its end, and
 * halves otherwise. Each visitor can get a third of the holder's time, and one
 * that makes changes gets as much as the holder. */
constexpr int SHARED_MIN_MS = 4;
constexpr int SHARED_MAX_MS = 200;
constexpr int BUSY_MS = 40;

/* The shared turn for a request that the release of the lease does not wake. It
 * exceeds the pause between the attempts of a transaction. */
constexpr int UNWOKEN_MS = 300;

/* A visitor recalls the range leases of one holder after another. No lease is
 * granted for this much longer after each, so that it gets to the end. */
constexpr int NEXT_HOLDER_MS = 25;

/* A waiter is dropped this long after its last attempt, and the state of an
 * inode this long after its last use. */
constexpr int WAITER_MS = 300;
constexpr int CONTEST_MS = 1000;

/* Interval between the repetitions of a recall. */
constexpr int REPEAT_MS = 250;

struct waiter {
    TAILQ_ENTRY(waiter) link;
    uint64_t session;
    int64_t seen_ms;
    bool is_taker;
};

/* An inode whose lease has recently blocked a request. */
struct contest {
    struct hash_link link;
    TAILQ_ENTRY(contest) by_age;
    TAILQ_ENTRY(contest) in_pending; /* if is_pending */
    TAILQ_HEAD(, waiter) waiters;    /* owned; one per session, oldest first */
    uint64_t ino;
    uint64_t holder; /* as last seen; 0: none */
    int64_t used_ms;
    int64_t repeat_ms; /* the holder is not notified again before */
    int64_t taken_ms;
    int64_t shared_ms; /* length of the last shared turn */
    int64_t shared_until_ms;
    int64_t refused_until_ms; /* end of a shared turn of UNWOKEN_MS */
    bool is_pending;          /* a recall waits to be sent */
    bool has_busy_visitor;    /* in the holder's turn, as the next two */
    bool has_writer;
    bool has_unwoken;
    bool is_divided; /* the last request was for a part of the file */
};

struct lease_queue {
    int64_t (*mono_ms)(void);
    pthread_mutex_t lock; /* guards all below */
    int64_t now_ms;       /* when it was locked */
    bool is_leading;
    struct hash_table contests;    /* owned, by inode */
    TAILQ_HEAD(, contest) by_age;  /* the same, oldest first */
    TAILQ_HEAD(, contest) pending; /* borrowed */
    struct lease_waits waits;
};

/* ------------------------------------------------------------------ waiters */

/* Drop the waiters last seen before `before_ms`; also this session, unless it
 * is 0, and then all visitors. */
static void drop_waiters(struct contest *contest,
                         int64_t before_ms,
                         uint64_t session)
{
    struct waiter *next = TAILQ_FIRST(&contest->waiters);

    while (next != nullptr) {
        struct waiter *waiter = next;

        next = TAILQ_NEXT(waiter, link);
        if (waiter->seen_ms < before_ms ||
            (session != 0 &&
             (waiter->session == session || !waiter->is_taker))) {
            TAILQ_REMOVE(&contest->waiters, waiter, link);
            free(waiter);
        }
    }
}

/* A visitor that becomes a taker keeps its place. Out of memory, the next
 * attempt adds the waiter. */
static void add_waiter(struct contest *contest, uint64_t session, bool is_taker)
{
    struct waiter *waiter = TAILQ_FIRST(&contest->waiters);

    while (waiter != nullptr && waiter->session != session) {
        waiter = TAILQ_NEXT(waiter, link);
    }
    if (waiter == nullptr) {
        waiter = calloc(1, sizeof *waiter);
        if (waiter == nullptr) {
            return;
        }
        waiter->session = session;
        TAILQ_INSERT_TAIL(&contest->waiters, waiter, link);
    }
    if (is_taker || !waiter->is_taker) {
        waiter->is_taker = is_taker;
        waiter->seen_ms = contest->used_ms;
    }
}

static uint32_t count_waiters(const struct contest *contest, bool is_taker)
{
    const struct waiter *waiter;
    uint32_t n = 0;

    TAILQ_FOREACH (waiter, &contest->waiters, link) {
        n += waiter->is_taker == is_taker;
    }
    return n;
}

static bool is_first(const struct contest *contest, uint64_t session)
{
    const struct waiter *waiter = TAILQ_FIRST(&contest->waiters);

    while (waiter != nullptr && !waiter->is_taker) {
        waiter = TAILQ_NEXT(waiter, link);
    }
    return waiter == nullptr || waiter->session == session;
}

/* ----------------------------------------------------------------- contests */

static void set_pending_locked(struct lease_queue *queue,
                               struct contest *contest,
                               bool is_pending)
{
    assert(!is_pending || contest->holder != 0);
    if (is_pending && !contest->is_pending) {
        TAILQ_INSERT_TAIL(&queue->pending, contest, in_pending);
    } else if (!is_pending && contest->is_pending) {
        TAILQ_REMOVE(&queue->pending, contest, in_pending);
    }
    contest->is_pending = is_pending;
}

static void drop_old_locked(struct lease_queue *queue, int64_t before_ms)
{
    struct contest *oldest = TAILQ_FIRST(&queue->by_age);

    while (oldest != nullptr && oldest->used_ms < before_ms) {
        struct contest *next = TAILQ_NEXT(oldest, by_age);

        set_pending_locked(queue, oldest, false);
        drop_waiters(oldest, INT64_MAX, 0);
        TAILQ_REMOVE(&queue->by_age, oldest, by_age);
        hash_table_remove(&queue->contests, &oldest->link);
        free(oldest);
        oldest = next;
    }
}

static void lock(struct lease_queue *queue)
{
    (void)pthread_mutex_lock(&queue->lock);
    queue->now_ms = queue->mono_ms();
    drop_old_locked(queue, queue->now_ms - CONTEST_MS);
}

static void unlock(struct lease_queue *queue)
{
    (void)pthread_mutex_unlock(&queue->lock);
}

/* Find the inode's contest, or add one if `adds`. Returns NULL without one. */
static struct contest *use_locked(struct lease_queue *queue,
                                  uint64_t ino,
                                  bool adds)
{
    struct contest *contest = HASH_ENTRY(
        hash_table_find(&queue->contests, hash_u64(ino)), struct contest, link);

    if (contest != nullptr) {
        TAILQ_REMOVE(&queue->by_age, contest, by_age);
    } else {
        contest =
            adds && queue->is_leading ? calloc(1, sizeof *contest) : nullptr;
        if (contest == nullptr) {
            return nullptr;
        }
        contest->ino = ino;
        TAILQ_INIT(&contest->waiters);
        hash_table_insert(&queue->contests, &contest->link, hash_u64(ino));
    }
    TAILQ_INSERT_TAIL(&queue->by_age, contest, by_age);
    contest->used_ms = queue->now_ms;
    drop_waiters(contest, queue->now_ms - WAITER_MS, 0);
    return contest;
}

static void set_holder_locked(struct lease_queue *queue,
                              struct contest *contest,
                              uint64_t holder)
{
    if (contest->holder != holder) {
        set_pending_locked(queue, contest, false);
        contest->holder = holder;
        contest->repeat_ms = 0;
    }
}

static void recall_locked(struct lease_queue *queue,
                          struct contest *contest,
                          uint64_t holder)
{
    set_holder_locked(queue, contest, holder);
    if (holder != 0 && queue->now_ms >= contest->repeat_ms) {
        set_pending_locked(queue, contest, true);
    }
}

/* -------------------------------------------------------------------- turns */

void lease_queue_block(struct lease_queue *queue,
                       const struct meta_lease_conflict *conflict)
{
    struct contest *contest;

    assert(conflict->ino != 0 && conflict->holder != 0);
    lock(queue);
    contest = use_locked(queue, conflict->ino, true);
    if (contest != nullptr) {
        recall_locked(queue, contest, conflict->holder);
        add_waiter(contest, conflict->waiter, false);
        contest->has_unwoken |= !conflict->is_woken;
        contest->has_busy_visitor |=
            queue->now_ms - contest->taken_ms < BUSY_MS;
        if (conflict->waiter != 0 && !conflict->is_read) {
            contest->has_writer = true;
            lease_waits_add(&queue->waits, conflict->waiter, conflict->holder,
                            queue->now_ms);
        }
    }
    unlock(queue);
}

static bool is_visitors_turn(const struct contest *contest)
{
    int64_t until_ms = contest->shared_until_ms;

    if (contest->is_divided) {
        until_ms = contest->holder != 0 ? INT64_MAX : until_ms + NEXT_HOLDER_MS;
    }
    return contest->used_ms < until_ms && count_waiters(contest, false) > 0;
}

/* The holder may add a lease of another kind, since its waiters wait for it.
 * Errors: those of lease_queue_await_turn() */
static int check_turn(const struct contest *contest, uint64_t session)
{
    if (contest == nullptr || contest->holder == session) {
        return 0;
    }
    if (contest->used_ms < contest->refused_until_ms) {
        return -EBUSY;
    }
    return is_first(contest, session) && !is_visitors_turn(contest)
               ? 0
               : -EINPROGRESS;
}

int lease_queue_await_turn(struct lease_queue *queue,
                           uint64_t ino,
                           uint64_t session,
                           uint64_t holder,
                           int64_t *pause_ms)
{
    struct contest *contest;
    int rc;

    assert(holder == 0 || holder != session);
    lock(queue);
    contest = use_locked(queue, ino, holder != 0);
    if (contest != nullptr && (holder != 0 || contest->holder != session) &&
        (holder != 0 || queue->now_ms >= contest->refused_until_ms)) {
        add_waiter(contest, session, true);
    }
    if (contest != nullptr && holder != 0) {
        recall_locked(queue, contest, holder);
    }
    rc = holder != 0 ? -EINPROGRESS : check_turn(contest, session);
    if (rc == -EINPROGRESS && holder == 0 && is_first(contest, session)) {
        *pause_ms = MIN(*pause_ms, SHARED_MIN_MS);
    }
    unlock(queue);
    return rc;
}

/* Whether a mount defers or queues such an op without owning its file, so that
 * it can hold up the release of that mount's leases. */
static bool is_queued(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_COMMIT_WRITES ||
           (op->body_case == GABION__OP__BODY_UNLINK && op->unlink->ino != 0) ||
           (op->body_case == GABION__OP__BODY_RENAME && op->rename->ino != 0);
}

static bool is_wanted_locked(struct lease_queue *queue,
                             const Gabion__TakeLease *op,
                             uint64_t session)
{
    struct contest *contest = use_locked(queue, op->ino, false);

    if (contest != nullptr) {
        contest->is_divided =
            op->bytes != nullptr && op->bytes->end != BYTE_SET_END;
    }
    return check_turn(contest, session) != 0;
}

void lease_queue_decide(struct lease_queue *queue,
                        Gabion__Op *const *ops,
                        size_t n_ops)
{
    uint64_t session = n_ops > 0 ? ops[0]->session : 0;
    uint64_t in_cycle;
    uint64_t overdue;

    lock(queue);
    in_cycle = lease_waits_break(&queue->waits, session, queue->now_ms);
    overdue = lease_waits_overdue(&queue->waits, session, queue->now_ms);
    for (size_t i = 0; i < n_ops; i++) {
        Gabion__Op *op = ops[i];

        op->overrides = in_cycle == 0 && is_queued(op) ? overdue : in_cycle;
        if (op->body_case == GABION__OP__BODY_TAKE_LEASE) {
            op->take_lease->is_wanted =
                is_wanted_locked(queue, op->take_lease, session);
        }
    }
    unlock(queue);
}

/* Begin a shared turn if `session` was the holder. `contest` may be NULL.
 * Returns whether to wake the waiters. */
static bool release_locked(struct lease_queue *queue,
                           struct contest *contest,
                           uint64_t session)
{
    int64_t max_ms;

    if (contest == nullptr || contest->holder != session) {
        return contest != nullptr && contest->is_divided;
    }
    max_ms = (queue->now_ms - contest->taken_ms) *
             (count_waiters(contest, false) + (contest->has_writer ? 2 : 0)) /
             3;
    contest->shared_ms = contest->has_busy_visitor
                             ? MIN(2 * contest->shared_ms, max_ms)
                             : contest->shared_ms / 2;
    contest->shared_ms =
        MIN(MAX(contest->shared_ms, SHARED_MIN_MS), SHARED_MAX_MS);
    contest->has_writer = false;
    contest->shared_until_ms = queue->now_ms + contest->shared_ms;
    contest->refused_until_ms =
        contest->has_unwoken ? queue->now_ms + UNWOKEN_MS : 0;
    contest->has_busy_visitor = false;
    contest->has_unwoken = false;
    set_holder_locked(queue, contest, 0);
    return true;
}

/* If the shard has refused the op, the next attempt of a waiter corrects the
 * holder. */
static bool take_locked(struct lease_queue *queue, const Gabion__Op *op)
{
    struct contest *contest = use_locked(queue, op->take_lease->ino, false);

    if (contest == nullptr || op->take_lease->is_wanted) {
        return false;
    }
    drop_waiters(contest, 0, op->session);
    contest->taken_ms = queue->now_ms;
    if (contest->holder == 0) {
        set_holder_locked(queue, contest, op->session);
    }
    return true;
}

bool lease_queue_applied(struct lease_queue *queue, const Gabion__Op *op)
{
    struct contest *contest;
    bool has_begun = false;

    if (!op_has(op, OP_LEASES)) {
        return false;
    }
    lock(queue);
    if (op->body_case == GABION__OP__BODY_TAKE_LEASE) {
        has_begun = take_locked(queue, op);
    } else if (op->body_case == GABION__OP__BODY_GIVE_LEASES) {
        for (size_t i = 0; i < op->give_leases->n_ino; i++) {
            contest = use_locked(queue, op->give_leases->ino[i], false);
            has_begun |= release_locked(queue, contest, op->session);
        }
    } else {
        assert(op->body_case == GABION__OP__BODY_CLOSE_SESSION);
        TAILQ_FOREACH (contest, &queue->by_age, by_age) {
            has_begun |= release_locked(queue, contest, op->session);
        }
    }
    unlock(queue);
    return has_begun;
}

/* ------------------------------------------------------------------ recalls */

int lease_queue_check_released(struct lease_queue *queue, uint64_t ino)
{
    struct contest *contest;
    int rc = -EREMCHG;

    lock(queue);
    contest = use_locked(queue, ino, false);
    if (contest != nullptr) {
        recall_locked(queue, contest, contest->holder);
        rc = contest->holder != 0 ? -EINPROGRESS : 0;
    }
    unlock(queue);
    return rc;
}

static struct contest *find_pending(struct contest *from, uint64_t session)
{
    while (from != nullptr && from->holder != session) {
        from = TAILQ_NEXT(from, in_pending);
    }
    return from;
}

bool lease_queue_has_recalls(struct lease_queue *queue, uint64_t session)
{
    bool has;

    lock(queue);
    has = find_pending(TAILQ_FIRST(&queue->pending), session) != nullptr;
    unlock(queue);
    return has;
}

void lease_queue_take_recalls(struct lease_queue *queue,
                              uint64_t session,
                              struct lease_recalls *ret_recalls)
{
    struct contest *next;
    uint32_t n_takers = 0;

    ret_recalls->n_inos = 0;
    lock(queue);
    next = find_pending(TAILQ_FIRST(&queue->pending), session);
    while (next != nullptr && ret_recalls->n_inos < LEASE_RECALLS_MAX) {
        struct contest *contest = next;

        next = find_pending(TAILQ_NEXT(contest, in_pending), session);
        set_pending_locked(queue, contest, false);
        contest->repeat_ms = queue->now_ms + REPEAT_MS;
        n_takers = MAX(n_takers, count_waiters(contest, true));
        ret_recalls->inos[ret_recalls->n_inos++] = contest->ino;
    }
    unlock(queue);
    ret_recalls->turn_ms = MAX(ROUND_MS / (n_takers + 2), TURN_MIN_MS);
}

/* ---------------------------------------------------------------- lifecycle */

void lease_queue_lead(struct lease_queue *queue, bool leads)
{
    lock(queue);
    queue->is_leading = leads;
    drop_old_locked(queue, INT64_MAX);
    assert(TAILQ_EMPTY(&queue->pending));
    hash_table_close(&queue->contests);
    unlock(queue);
}

int lease_queue_new(int64_t (*mono_ms)(void), struct lease_queue **ret_queue)
{
    struct lease_queue *queue = calloc(1, sizeof *queue);

    if (queue == nullptr) {
        return -ENOMEM;
    }
    queue->mono_ms = mono_ms;
    TAILQ_INIT(&queue->by_age);
    TAILQ_INIT(&queue->pending);
    (void)pthread_mutex_init(&queue->lock, nullptr);
    *ret_queue = queue;
    return 0;
}

void lease_queue_free(struct lease_queue *queue)
{
    if (queue != nullptr) {
        lease_queue_lead(queue, false);
        (void)pthread_mutex_destroy(&queue->lock);
        free(queue);
    }
}

/* The worker that serves blocked lock requests, and retries releases that did
 * not reach their shard. */
#include <errno.h>
#include <semaphore.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/container.h"
#include "common/thread/backoff.h"

#include "client/lock/file_locks_internal.h"

/* Interval between checks for cancelled waits. */
constexpr int TICK_MS = 50;

/* Delay between attempts that nothing would wake. It doubles up to the maximum.
 */
constexpr int PAUSE_MS_MIN = 2;
constexpr int PAUSE_MS_MAX = 250;

/* A request can lose its place unnoticed, as with the lost reply to a
 * TakeLease. */
constexpr int RECHECK_MS = 5000;

/* Maximum length of a wait chain in deadlock detection, as in Linux. */
constexpr unsigned DEADLOCK_DEPTH_MAX = 10;

void lock_waits_pause_locked(struct file_locks *locks)
{
    (void)clock_cond_wait(&locks->changed, &locks->lock,
                          clock_mono_ms() + TICK_MS);
}

struct file_lock_wait *lock_waits_find_locked(const struct file_locks *locks,
                                              const Gabion__LockFile *lock)
{
    struct file_lock_wait *wait = TAILQ_FIRST(&locks->waits);

    while (wait != nullptr && &wait->lock != lock) {
        wait = TAILQ_NEXT(wait, link);
    }
    return wait;
}

void lock_waits_unqueue_locked(struct file_locks *locks, uint64_t ino)
{
    for (struct file_lock_wait *wait = TAILQ_FIRST(&locks->waits);
         wait != nullptr; wait = TAILQ_NEXT(wait, link)) {
        if (ino == 0 || wait->lock.ino == ino) {
            wait->is_queued = false;
            wait->due_ms = 0;
        }
    }
}

void lock_waits_wake_locked(struct file_locks *locks, uint64_t ino)
{
    for (struct file_lock_wait *wait = TAILQ_FIRST(&locks->waits);
         wait != nullptr; wait = TAILQ_NEXT(wait, link)) {
        if (wait->lock.ino == ino) {
            wait->due_ms = 0;
            worker_wake(&locks->retrier);
        }
    }
    if (!LIST_EMPTY(&locks->unreleased)) {
        worker_wake(&locks->retrier);
    }
    (void)pthread_cond_broadcast(&locks->changed);
}

/* The owner's fcntl(2) wait that precedes `wait`, or NULL. Only the worker
 * changes that part of the list. */
static const struct file_lock_wait *find_earlier(
    const struct file_locks *locks,
    const struct file_lock_wait *wait,
    uint64_t owner)
{
    for (const struct file_lock_wait *other = TAILQ_FIRST(&locks->waits);
         other != wait; other = TAILQ_NEXT(other, link)) {
        if (!other->lock.whole && other->lock.owner == owner) {
            return other;
        }
    }
    return nullptr;
}

/* Whether `owner`, which blocks `wait`, is itself waiting for the owner of
 * `wait`, directly or through others. Only earlier waits count: their owners
 * are blocked, so they cannot have released their locks meanwhile. */
static bool is_deadlock(struct file_locks *locks,
                        const struct file_lock_wait *wait,
                        uint64_t owner)
{
    for (unsigned i = 0; i < DEADLOCK_DEPTH_MAX && owner != 0; i++) {
        const struct file_lock_wait *other = find_earlier(locks, wait, owner);
        Gabion__LockFile found;

        if (other == nullptr ||
            file_locks_find(locks, &other->lock, &found, nullptr) != 0) {
            return false;
        }
        owner = found.owner;
        if (owner == wait->lock.owner) {
            return true;
        }
    }
    return false;
}

/* Try for the lock, which queues the request. Once it is queued, a query is
 * much cheaper for the shard. Returns -EBUSY while the wait goes on. */
static int try_for(struct file_locks *locks,
                   struct file_lock_wait *wait,
                   bool is_queued,
                   struct file_lock_grant *ret_view)
{
    int rc = is_queued
                 ? -EBUSY
                 : file_locks_set(locks, &wait->lock, wait->holder, ret_view);
    inode_stamp stamp = inode_table_now(locks->config.inodes);
    Gabion__LockFile found;
    bool is_watched;

    wait->watched = 0;
    if (rc != -EBUSY) {
        return rc;
    }
    rc = file_locks_find(locks, &wait->lock, &found, &is_watched);
    if (rc != 0 || found.type == FILE_LOCK_NONE) {
        return rc != 0
                   ? rc
                   : file_locks_set(locks, &wait->lock, wait->holder, ret_view);
    }
    wait->watched = is_watched ? stamp : 0;
    return !wait->lock.whole && is_deadlock(locks, wait, found.owner) ? -EDEADLK
                                                                      : -EBUSY;
}

/* Returns the result of the wait, or -EBUSY. */
static int serve_locked(struct file_locks *locks,
                        struct file_lock_wait *wait,
                        struct file_lock_grant *ret_view)
{
    bool is_queued = wait->is_queued;
    bool is_due = clock_mono_ms() >= wait->due_ms ||
                  (is_queued && wait->watched != 0 &&
                   !inode_is_unchanged(locks->config.inodes, wait->lock.ino,
                                       wait->watched, UINT64_MAX));
    int rc = -EBUSY;

    if (is_due) {
        wait->due_ms = clock_mono_ms() + RECHECK_MS;
    }
    (void)pthread_mutex_unlock(&locks->lock);
    if (wait->is_cancelled(wait)) {
        rc = -EINTR;
    } else if (is_due) {
        rc = try_for(locks, wait, is_queued, ret_view);
    }
    (void)pthread_mutex_lock(&locks->lock);
    if (is_due && wait->watched == 0) {
        wait->due_ms = MIN(wait->due_ms, clock_mono_ms() + wait->pause_ms);
        wait->pause_ms = backoff_next(wait->pause_ms, 0, PAUSE_MS_MAX);
    }
    return rc;
}

/* Give up the places of ended waits, which would block all later requests. */
static void leave_queues(struct file_locks *locks)
{
    for (size_t i = locks->n_abandoned;
         i-- > 0 && !worker_is_stopping(&locks->retrier);) {
        Gabion__LockFile *lock = &locks->abandoned[i];

        lock->type = FILE_LOCK_NONE;
        lock->ends_wait = true;
        if (held_submit(locks, lock, false, nullptr) == 0) {
            file_locks_record_place(locks, lock, false);
            *lock = locks->abandoned[--locks->n_abandoned];
        }
    }
}

/* Remove the wait from the list and call its callback. */
static void end_wait_locked(struct file_locks *locks,
                            struct file_lock_wait *wait,
                            int rc,
                            const struct file_lock_grant *view)
{
    uint64_t ino = wait->lock.ino;

    (void)leased_locks_find_locked(locks, ino); /* a recall may be queuing it */
    TAILQ_REMOVE(&locks->waits, wait, link);
    if (wait->is_queued &&
        ARRAY_GROW(&locks->abandoned, locks->n_abandoned) == 0) {
        locks->abandoned[locks->n_abandoned++] = wait->lock;
    } else {
        file_locks_record_place(locks, &wait->lock, false);
    }
    (void)pthread_mutex_unlock(&locks->lock);
    wait->done(wait, rc, view);
    leave_queues(locks);
    (void)pthread_mutex_lock(&locks->lock);
    lock_waits_wake_locked(locks, ino);
}

/* Only the worker removes waits, and other threads only append. `next`
 * therefore stays valid while the lock is released. Returns the time until the
 * next attempt. */
static int64_t serve_waits_locked(struct file_locks *locks)
{
    struct file_lock_wait *next = TAILQ_FIRST(&locks->waits);
    int64_t delay_ms = TICK_MS;

    while (next != nullptr && !worker_is_stopping(&locks->retrier)) {
        struct file_lock_wait *wait = next;
        struct file_lock_grant view;
        int rc = serve_locked(locks, wait, &view);

        next = TAILQ_NEXT(wait, link);
        if (rc != -EBUSY) {
            end_wait_locked(locks, wait, rc, &view);
        } else {
            delay_ms = MIN(delay_ms, wait->due_ms - clock_mono_ms());
        }
    }
    return MAX(delay_ms, 0);
}

/* Find a lock whose holder is closed and whose release is due for a retry. */
static struct held *find_unreleased_locked(struct file_locks *locks)
{
    int64_t now_ms = clock_mono_ms();
    struct held *held;

    LIST_FOREACH (held, &locks->unreleased, unreleased_link) {
        if (held->is_held && !held->is_releasing && now_ms >= held->due_ms) {
            return held;
        }
    }
    return nullptr;
}

static void retry_releases_locked(struct file_locks *locks)
{
    struct held *held;

    while (!worker_is_stopping(&locks->retrier) &&
           (held = find_unreleased_locked(locks)) != nullptr) {
        uint64_t ino = held->ino;

        held_release_closed_locked(locks, held);
        held_prune_locked(locks, ino);
    }
}

int64_t lock_waits_step(void *context)
{
    struct file_locks *locks = context;
    int64_t delay_ms;
    int64_t trim_ms;

    leave_queues(locks);
    LOCK_GUARD(&locks->lock);
    inode_table_watch_recalls(locks->config.inodes, !TAILQ_EMPTY(&locks->waits)
                                                        ? &locks->retrier
                                                        : nullptr);
    delay_ms = serve_waits_locked(locks);
    retry_releases_locked(locks);
    trim_ms = leased_locks_trim_locked(locks);
    if (TAILQ_EMPTY(&locks->waits) && LIST_EMPTY(&locks->unreleased) &&
        locks->n_abandoned == 0) {
        delay_ms = trim_ms;
    }
    return delay_ms;
}

void file_locks_stop(struct file_locks *locks)
{
    if (locks == nullptr) {
        return;
    }
    worker_stop(&locks->retrier);
    inode_table_watch_recalls(locks->config.inodes, nullptr);
    LOCK_GUARD(&locks->lock);
    while (!TAILQ_EMPTY(&locks->waits)) {
        end_wait_locked(locks, TAILQ_FIRST(&locks->waits), -EINTR, nullptr);
    }
}

void file_locks_wait(struct file_locks *locks, struct file_lock_wait *wait)
{
    wait->lock.waits = true;
    wait->watched = 0;
    wait->is_queued = false;
    wait->due_ms = 0;
    wait->pause_ms = PAUSE_MS_MIN;
    LOCK_GUARD(&locks->lock);
    TAILQ_INSERT_TAIL(&locks->waits, wait, link);
    worker_wake(&locks->retrier);
}

/* A thread in file_locks_acquire(). */
struct sleeper {
    struct file_lock_wait wait;
    bool (*is_cancelled)(const void *context, bool is_over);
    const void *context;          /* borrowed */
    struct file_lock_grant *view; /* borrowed */
    sem_t ended;
    int rc;
};

static bool is_sleeper_cancelled(struct file_lock_wait *wait)
{
    const struct sleeper *sleeper = CONTAINER_OF(wait, struct sleeper, wait);

    return sleeper->is_cancelled(sleeper->context, false);
}

static void wake_sleeper(struct file_lock_wait *wait,
                         int rc,
                         const struct file_lock_grant *view)
{
    struct sleeper *sleeper = CONTAINER_OF(wait, struct sleeper, wait);

    (void)sleeper->is_cancelled(sleeper->context, true);
    sleeper->rc = rc;
    if (rc == 0) {
        *sleeper->view = *view;
    }
    (void)sem_post(&sleeper->ended);
}

int file_locks_acquire(struct file_locks *locks,
                       const Gabion__LockFile *lock,
                       struct file_lock_holder *holder,
                       bool (*is_cancelled)(const void *context, bool is_over),
                       const void *context,
                       struct file_lock_grant *ret_view)
{
    struct sleeper sleeper = {
        .wait = { .lock = *lock,
                  .holder = holder,
                  .is_cancelled = is_sleeper_cancelled,
                  .done = wake_sleeper },
        .is_cancelled = is_cancelled,
        .context = context,
        .view = ret_view,
        .rc = file_locks_set(locks, lock, holder, ret_view),
    };

    if (sleeper.rc == -EBUSY) {
        (void)sem_init(&sleeper.ended, 0, 0);
        file_locks_wait(locks, &sleeper.wait);
        while (sem_wait(&sleeper.ended) != 0) {
            /* Interrupted by a signal. */
        }
        (void)sem_destroy(&sleeper.ended);
    }
    return sleeper.rc;
}

/* The worker that retries blocked lock requests, and releases that did not
 * reach their shard. */
#include <errno.h>

#include "common/clock.h"

#include "client/lock/file_locks_internal.h"

/* Interval between checks for cancelled waits. */
#define TICK_MS 50

/* Delay between attempts, which doubles up to the maximum. */
#define PAUSE_MS_MIN 10
#define PAUSE_MS_MAX 250

/* Maximum length of a wait chain in deadlock detection, as in Linux. */
#define DEADLOCK_DEPTH_MAX 10u

void lock_retry_pause_locked(struct file_locks *locks)
{
    (void)clock_cond_wait(&locks->changed, &locks->lock,
                          clock_mono_ms() + TICK_MS);
}

static bool has_work_locked(const struct file_locks *locks)
{
    return locks->waits != NULL || locks->n_unreleased > 0;
}

void lock_retry_wake_locked(struct file_locks *locks, uint64_t ino)
{
    for (struct file_lock_wait *wait = locks->waits; wait != NULL;
         wait = wait->next) {
        if (wait->lock.ino == ino) {
            wait->due_ms = 0;
        }
    }
    if (has_work_locked(locks)) {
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
    for (const struct file_lock_wait *other = locks->waits; other != wait;
         other = other->next) {
        if (!other->lock.whole && other->lock.owner == owner) {
            return other;
        }
    }
    return NULL;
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

        if (other == NULL ||
            file_locks_find(locks, &other->lock, &found) != 0) {
            return false;
        }
        owner = found.owner;
        if (owner == wait->lock.owner) {
            return true;
        }
    }
    return false;
}

/* Retry the lock if that is due. Returns whether the wait has ended, with the
 * result in `*ret_rc`. */
static bool try_for(struct file_locks *locks,
                    struct file_lock_wait *wait,
                    bool is_due,
                    struct file_lock_grant *ret_view,
                    int *ret_rc)
{
    Gabion__LockFile found;

    *ret_rc = -EINTR;
    if (wait->is_cancelled(wait)) {
        return true;
    }
    if (!is_due) {
        return false;
    }
    /* A query is much cheaper for the shard than an attempt. */
    *ret_rc = file_locks_find(locks, &wait->lock, &found);
    if (*ret_rc == 0 && found.type != FILE_LOCK_NONE) {
        *ret_rc = -EDEADLK;
        return !wait->lock.whole && is_deadlock(locks, wait, found.owner);
    }
    if (*ret_rc == 0) {
        *ret_rc = file_locks_set(locks, &wait->lock, wait->holder, ret_view);
    }
    return *ret_rc != -EBUSY;
}

static void schedule_locked(struct file_lock_wait *wait, int64_t now_ms)
{
    wait->due_ms = now_ms + wait->pause_ms;
    wait->pause_ms =
        2 * wait->pause_ms < PAUSE_MS_MAX ? 2 * wait->pause_ms : PAUSE_MS_MAX;
}

/* Remove the wait from the list and call its callback. */
static void end_wait_locked(struct file_locks *locks,
                            struct file_lock_wait **place,
                            int rc,
                            const struct file_lock_grant *view)
{
    struct file_lock_wait *wait = *place;

    *place = wait->next;
    (void)pthread_mutex_unlock(&locks->lock);
    wait->done(wait, rc, view);
    (void)pthread_mutex_lock(&locks->lock);
}

/* Only the worker removes waits, and other threads only append. `place`
 * therefore stays valid while the lock is released. */
static void serve_waits_locked(struct file_locks *locks)
{
    struct file_lock_wait **place = &locks->waits;

    while (*place != NULL && !worker_is_stopping(&locks->retrier)) {
        struct file_lock_wait *wait = *place;
        struct file_lock_grant view;
        int64_t now_ms = clock_mono_ms();
        bool is_due = now_ms >= wait->due_ms;
        bool is_over;
        int rc;

        if (is_due) {
            schedule_locked(wait, now_ms);
        }
        (void)pthread_mutex_unlock(&locks->lock);
        is_over = try_for(locks, wait, is_due, &view, &rc);
        (void)pthread_mutex_lock(&locks->lock);
        if (is_over) {
            end_wait_locked(locks, place, rc, &view);
        } else {
            place = &wait->next;
        }
    }
}

/* Find a lock whose holder is closed and whose release is due for a retry. */
static struct held *find_unreleased_locked(struct file_locks *locks)
{
    int64_t now_ms = clock_mono_ms();

    if (locks->n_unreleased == 0) {
        return NULL;
    }
    HASH_TABLE_FOR_EACH (link, &locks->held) {
        struct held *held = HASH_ENTRY(link, struct held, link);

        if (held->holder == NULL && held->is_held && !held->is_releasing &&
            now_ms >= held->due_ms) {
            return held;
        }
    }
    return NULL;
}

static void retry_releases_locked(struct file_locks *locks)
{
    struct held *held;

    while (!worker_is_stopping(&locks->retrier) &&
           (held = find_unreleased_locked(locks)) != NULL) {
        uint64_t ino = held->ino;

        held_release_closed_locked(locks, held);
        held_prune_locked(locks, ino);
    }
}

int64_t lock_retry_step(void *context)
{
    struct file_locks *locks = context;
    bool has_work;

    (void)pthread_mutex_lock(&locks->lock);
    serve_waits_locked(locks);
    retry_releases_locked(locks);
    has_work = has_work_locked(locks);
    (void)pthread_mutex_unlock(&locks->lock);
    return has_work ? TICK_MS : WORKER_NO_TIMER;
}

void file_locks_stop(struct file_locks *locks)
{
    if (locks == NULL) {
        return;
    }
    worker_stop(&locks->retrier);
    (void)pthread_mutex_lock(&locks->lock);
    while (locks->waits != NULL) {
        end_wait_locked(locks, &locks->waits, -EINTR, NULL);
    }
    (void)pthread_mutex_unlock(&locks->lock);
}

void file_locks_wait(struct file_locks *locks, struct file_lock_wait *wait)
{
    struct file_lock_wait **last;

    wait->next = NULL;
    wait->due_ms = 0;
    wait->pause_ms = PAUSE_MS_MIN;
    (void)pthread_mutex_lock(&locks->lock);
    for (last = &locks->waits; *last != NULL; last = &(*last)->next) {
    }
    *last = wait;
    worker_wake(&locks->retrier);
    (void)pthread_mutex_unlock(&locks->lock);
}

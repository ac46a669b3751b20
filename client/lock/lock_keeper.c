/* The thread that tries for locks for those who wait, and gives back those that
 * nobody holds any more but a shard could not be told of. */
#include <errno.h>

#include "common/clock.h"

#include "client/lock/file_locks_internal.h"

/* How often it looks whether those who wait have given up. */
#define TICK_MS 50

/* Before the shard is asked again: doubled each time up to the highest. */
#define PAUSE_MS_MIN 10
#define PAUSE_MS_MAX 250

/* Waits that are followed in search of a deadlock; as many as Linux does. */
#define CIRCLE_MAX 10u

void lock_keeper_pause_locked(struct file_locks *locks)
{
    (void)clock_cond_wait(&locks->changed, &locks->lock,
                          clock_mono_ms() + TICK_MS);
}

static bool has_work_locked(const struct file_locks *locks)
{
    return locks->waits != NULL || locks->n_owed > 0;
}

void lock_keeper_wake_locked(struct file_locks *locks, uint64_t ino)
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

/* The owner's wait by fcntl(2) that has come before `wait`, or NULL. That part
 * of the list is changed by the keeper alone. */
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

/* Whether `owner`, who is in the way of `wait`, waits for its owner in turn,
 * maybe by way of others. Only earlier waits count: their owners cannot have
 * given back meanwhile what they were found to have. */
static bool closes_circle(struct file_locks *locks,
                          const struct file_lock_wait *wait,
                          uint64_t owner)
{
    for (unsigned i = 0; i < CIRCLE_MAX && owner != 0; i++) {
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

/* Try for the lock if it is time to. Returns whether the wait is over, with
 * `*ret_rc`. */
static bool try_for(struct file_locks *locks,
                    struct file_lock_wait *wait,
                    bool is_due,
                    struct file_lock_view *ret_view,
                    int *ret_rc)
{
    Gabion__LockFile found;

    *ret_rc = -EINTR;
    if (wait->is_given_up(wait)) {
        return true;
    }
    if (!is_due) {
        return false;
    }
    /* To ask costs a shard much less than to try. */
    *ret_rc = file_locks_find(locks, &wait->lock, &found);
    if (*ret_rc == 0 && found.type != FILE_LOCK_NONE) {
        *ret_rc = -EDEADLK;
        return !wait->lock.whole && closes_circle(locks, wait, found.owner);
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

/* Take the wait out of its place, and end it. */
static void end_wait_locked(struct file_locks *locks,
                            struct file_lock_wait **place,
                            int rc,
                            const struct file_lock_view *view)
{
    struct file_lock_wait *wait = *place;

    *place = wait->next;
    (void)pthread_mutex_unlock(&locks->lock);
    wait->done(wait, rc, view);
    (void)pthread_mutex_lock(&locks->lock);
}

/* Only the keeper takes waits out of the list, others add to its end: the place
 * of one stays while the lock is released. */
static void serve_waits_locked(struct file_locks *locks)
{
    struct file_lock_wait **place = &locks->waits;

    while (*place != NULL && !worker_is_stopping(&locks->retrier)) {
        struct file_lock_wait *wait = *place;
        struct file_lock_view view;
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

/* One that nobody holds any more, but the shard may not know of that. */
static struct held *find_owed_locked(struct file_locks *locks)
{
    int64_t now_ms = clock_mono_ms();

    if (locks->n_owed == 0) {
        return NULL;
    }
    HASH_TABLE_FOR_EACH (link, &locks->held) {
        struct held *held = HASH_ENTRY(link, struct held, link);

        if (held->holder == NULL && held->is_held && !held->is_giving &&
            now_ms >= held->due_ms) {
            return held;
        }
    }
    return NULL;
}

static void serve_owed_locked(struct file_locks *locks)
{
    struct held *held;

    while (!worker_is_stopping(&locks->retrier) &&
           (held = find_owed_locked(locks)) != NULL) {
        uint64_t ino = held->ino;

        held_settle_locked(locks, held);
        held_tidy_locked(locks, ino);
    }
}

int64_t lock_keeper_step(void *context)
{
    struct file_locks *locks = context;
    bool has_work;

    (void)pthread_mutex_lock(&locks->lock);
    serve_waits_locked(locks);
    serve_owed_locked(locks);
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

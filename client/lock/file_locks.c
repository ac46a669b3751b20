#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "proto/stubs.pb-c.h"

#include "client/lock/file_locks_internal.h"

/* --------------------------------------------------------------- give back */

/* If the session may have expired, check it by releasing a lock that no owner
 * holds. If it has expired, file_locks_session_lost() is called before this
 * returns. */
static int confirm_session(struct file_locks *locks, uint64_t ino)
{
    Gabion__LockFile none = GABION__LOCK_FILE__INIT;

    none.ino = ino;
    return clock_boot_ms() < session_alive_until(locks->config.session)
               ? 0
               : held_submit(locks, &none, false, nullptr);
}

/* Locks by fcntl(2), or flock(2) if `whole`, that the shard may have. */
static struct held *find_by_owner_locked(struct file_locks *locks,
                                         uint64_t ino,
                                         uint64_t owner,
                                         bool whole)
{
    struct held *held = held_first(locks, ino);

    while (held != nullptr &&
           !(held->is_held && held_matches(held, owner, whole))) {
        held = held_next(held);
    }
    return held;
}

bool file_locks_has(struct file_locks *locks,
                    uint64_t ino,
                    uint64_t owner,
                    bool whole)
{
    LOCK_GUARD(&locks->lock);
    return find_by_owner_locked(locks, ino, owner, whole) != nullptr;
}

void file_locks_release_owner(struct file_locks *locks,
                              uint64_t ino,
                              uint64_t owner)
{
    LOCK_GUARD(&locks->lock);
    struct leased_file *file = leased_locks_find_locked(locks, ino);

    if (file != nullptr && file->ranges != nullptr) {
        lock_ranges_drop_owner(&file->ranges, owner);
        leased_locks_changed_locked(locks, file);
    }
    if (find_by_owner_locked(locks, ino, owner, false) != nullptr) {
        (void)held_release_locked(locks, ino, owner, false);
        held_prune_locked(locks, ino);
    }
    lost_locks_close_locked(locks, ino, owner, nullptr);
    file_locks_record_locked(locks, ino);
}

static struct held *find_by_holder_locked(struct file_locks *locks,
                                          uint64_t ino,
                                          const struct file_lock_holder *holder)
{
    struct held *held = held_first(locks, ino);

    while (held != nullptr && held->holder != holder) {
        held = held_next(held);
    }
    return held;
}

/* Drop the holder's leased locks. Returns the file if its locks are leased;
 * only processes on this mount can then hold locks on it, and they see all
 * writes without a flush. */
static struct leased_file *drop_own_locked(
    struct file_locks *locks,
    uint64_t ino,
    const struct file_lock_holder *holder)
{
    struct leased_file *file = leased_locks_find_locked(locks, ino);

    if (file != nullptr) {
        lock_ranges_drop_holder(&file->ranges, holder);
        leased_locks_changed_locked(locks, file);
    }
    return leased_locks_peek_locked(locks, ino);
}

bool file_locks_begin_close(struct file_locks *locks,
                            uint64_t ino,
                            struct file_lock_holder *holder)
{
    bool has = false;

    if (!holder->has_locks) {
        return false;
    }
    LOCK_GUARD(&locks->lock);
    (void)drop_own_locked(locks, ino, holder);
    lost_locks_close_locked(locks, ino, 0, holder);
    for (struct held *held = held_first(locks, ino); held != nullptr;
         held = held_next(held)) {
        held->is_releasing = held->is_releasing || held->holder == holder;
        has = has || (held->holder == holder && held->is_held);
    }
    return has;
}

void file_locks_close(struct file_locks *locks,
                      uint64_t ino,
                      struct file_lock_holder *holder,
                      bool is_last)
{
    struct leased_file *file;
    struct held *held;

    if (!holder->has_locks) {
        return;
    }
    LOCK_GUARD(&locks->lock);
    file = drop_own_locked(locks, ino, holder);
    if (file != nullptr && is_last && file->ranges == nullptr &&
        file->state == LOCKS_LEASED) {
        leased_locks_release_locked(locks, file, true);
    }
    while ((held = find_by_holder_locked(locks, ino, holder)) != nullptr) {
        held->holder = nullptr;
        LIST_INSERT_HEAD(&locks->unreleased, held, unreleased_link);
        held_release_closed_locked(locks, held);
    }
    lost_locks_close_locked(locks, ino, 0, holder);
    held_prune_locked(locks, ino);
}

/* -------------------------------------------------------------- take, find */

/* Wait while this mount is releasing a lock on the file. Errors: -EINTR */
static int await_release_locked(struct file_locks *locks, uint64_t ino)
{
    for (;;) {
        const struct held *held = held_first(locks, ino);

        while (held != nullptr && !held->is_releasing) {
            held = held_next(held);
        }
        if (held == nullptr) {
            return 0;
        }
        if (meta_client_is_interrupted(locks->config.meta)) {
            return -EINTR;
        }
        lock_waits_pause_locked(locks);
    }
}

/* Whether the result proves that no lock was granted. */
static bool is_refusal(int rc)
{
    return rc == -EBUSY || rc == -ENOLCK || rc == -ENOENT;
}

static int take(struct file_locks *locks,
                const Gabion__LockFile *lock,
                struct file_lock_holder *holder,
                struct file_lock_grant *ret_view)
{
    struct file_lock_wait *wait;
    struct held *held;
    int rc;

    (void)pthread_mutex_lock(&locks->lock);
    rc = await_release_locked(locks, lock->ino);
    if (rc == 0 && leased_locks_find_locked(locks, lock->ino) != nullptr) {
        rc = -ERR_NEEDS_SHARD; /* leased meanwhile */
    }
    held = rc == 0 ? held_get_locked(locks, lock, holder) : nullptr;
    if (held == nullptr) {
        (void)pthread_mutex_unlock(&locks->lock);
        return rc != 0 ? rc : -ENOMEM;
    }
    held->n_trying++;
    (void)pthread_mutex_unlock(&locks->lock);
    rc = held_submit(locks, lock, false, ret_view);
    LOCK_GUARD(&locks->lock);
    held->n_trying--;
    wait = lock_waits_find_locked(locks, lock);
    if (rc == 0) {
        leased_locks_extend_run_locked(locks, lock->ino, wait != nullptr);
        lock_waits_wake_locked(locks, lock->ino);
    }
    if (wait != nullptr) {
        wait->is_queued = rc != 0;
    }
    if (!is_refusal(rc)) {
        held->is_held = true;
    }
    if (rc == 0 &&
        !session_is_current(locks->config.session, ret_view->session)) {
        rc = -EIO; /* the lock ended with its session */
    }
    held_prune_locked(locks, lock->ino);
    return rc;
}

/* Part of the file may stay locked. */
static int give(struct file_locks *locks, const Gabion__LockFile *lock)
{
    int rc;

    (void)pthread_mutex_lock(&locks->lock);
    held_admit_locked(locks, lock);
    (void)pthread_mutex_unlock(&locks->lock);
    rc = held_submit(locks, lock, false, nullptr);
    LOCK_GUARD(&locks->lock);
    if (rc == 0 && lock->first == 0 && lock->last == INT64_MAX) {
        held_mark_locked(locks, lock, false, 0);
        held_prune_locked(locks, lock->ino);
    }
    lock_waits_wake_locked(locks, lock->ino);
    return rc;
}

int file_locks_set_leased(struct file_locks *locks,
                          const Gabion__LockFile *lock,
                          struct file_lock_holder *holder,
                          struct file_lock_grant *ret_view)
{
    int rc = confirm_session(locks, lock->ino);

    LOCK_GUARD(&locks->lock);
    if (rc == 0) {
        lost_locks_unlock_locked(locks, lock);
        rc = await_release_locked(locks, lock->ino);
    }
    return rc != 0 ? rc
                   : leased_locks_set_locked(locks, lock, holder, ret_view);
}

int file_locks_set(struct file_locks *locks,
                   const Gabion__LockFile *lock,
                   struct file_lock_holder *holder,
                   struct file_lock_grant *ret_view)
{
    int rc;

    ret_view->attr.ino = 0;
    do {
        rc = file_locks_set_leased(locks, lock, holder, ret_view);
        if (rc == -ERR_NEEDS_SHARD && lock->type == FILE_LOCK_NONE) {
            rc = give(locks, lock);
        } else if (rc == -ERR_NEEDS_SHARD &&
                   !leased_locks_acquire(locks, lock)) {
            rc = take(locks, lock, holder, ret_view);
        }
    } while (rc == -ERR_NEEDS_SHARD);
    return rc;
}

/* Describe a conflicting lock as F_GETLK does. */
static void describe(const Gabion__LockFile *other,
                     bool is_here,
                     Gabion__LockFile *ret_found)
{
    ret_found->type = other->type;
    ret_found->first = other->first;
    ret_found->last = other->last;
    ret_found->pid = is_here ? other->pid : 0;
    ret_found->owner = is_here ? other->owner : 0;
}

/* Errors: -ERR_NEEDS_SHARD the shard may have locks on the file */
static int find_own(struct file_locks *locks,
                    const Gabion__LockFile *lock,
                    Gabion__LockFile *ret_found)
{
    const struct lock_range *range = nullptr;
    LOCK_GUARD(&locks->lock);
    const struct leased_file *file = leased_locks_find_locked(locks, lock->ino);

    if (file != nullptr) {
        range = lock_ranges_find(file->ranges, lock);
    }
    if (range != nullptr) {
        describe(&range->lock, true, ret_found);
    }
    return file != nullptr || leased_locks_is_alone_locked(locks, lock->ino)
               ? 0
               : -ERR_NEEDS_SHARD;
}

int file_locks_find(struct file_locks *locks,
                    const Gabion__LockFile *lock,
                    Gabion__LockFile *ret_found,
                    bool *ret_is_watched)
{
    Gabion__LockFile wanted = *lock;
    Gabion__FindLockReply *reply;
    bool unused;
    int rc;

    ret_is_watched = ret_is_watched != nullptr ? ret_is_watched : &unused;
    gabion__lock_file__init(ret_found);
    *ret_is_watched = true;
    if (find_own(locks, lock, ret_found) == 0) {
        return 0;
    }
    rc = CALL_FIND_LOCK(meta_to_inode(locks->config.meta, lock->ino), &reply,
                        .lock = &wanted);
    if (rc != 0) {
        return rc;
    }
    *ret_is_watched = reply->is_watched;
    if (reply->lock != nullptr) {
        describe(reply->lock,
                 reply->session == session_number(locks->config.session),
                 ret_found);
    }
    gabion__find_lock_reply__free_unpacked(reply, nullptr);
    return 0;
}

/* -------------------------------------------------------------------- life */

void file_locks_requeue(struct file_locks *locks)
{
    LOCK_GUARD(&locks->lock);
    lock_waits_unqueue_locked(locks, 0);
}

void file_locks_session_lost(struct file_locks *locks)
{
    LOCK_GUARD(&locks->lock);
    HASH_TABLE_FOR_EACH (link, &locks->held) {
        struct held *held = HASH_ENTRY(link, struct held, link);
        uint64_t ino = held->ino;

        if (held->is_held && held->holder != nullptr) {
            const Gabion__LockFile lock = { .ino = held->ino,
                                            .owner = held->owner,
                                            .whole = held->whole };

            lost_locks_add_locked(locks, &lock, held->holder);
        }
        held->is_held = false;
        held->is_admitted = false;
        held_drop_locked(locks, held);
        file_locks_record_locked(locks, ino);
    }
    leased_locks_session_lost_locked(locks);
    lock_waits_unqueue_locked(locks, 0);
}

int file_locks_check(struct file_locks *locks,
                     uint64_t ino,
                     const struct file_lock_holder *holder)
{
    int rc = 0;

    if (!holder->has_locks) {
        return 0;
    }
    rc = confirm_session(locks, ino);
    return holder->is_lost ? -EIO : rc;
}

bool file_locks_any_held(struct file_locks *locks)
{
    LOCK_GUARD(&locks->lock);
    HASH_TABLE_FOR_EACH (link, &locks->own) {
        if (HASH_ENTRY(link, struct leased_file, link)->ranges != nullptr) {
            return true;
        }
    }
    return locks->held.n_entries > 0;
}

int file_locks_new(const struct file_locks_config *config,
                   struct file_locks **ret_locks)
{
    struct file_locks *locks = calloc(1, sizeof *locks);
    int rc;

    if (locks == nullptr) {
        return -ENOMEM;
    }
    locks->config = *config;
    TAILQ_INIT(&locks->waits);
    (void)pthread_mutex_init(&locks->lock, nullptr);
    clock_cond_init(&locks->changed);
    rc = worker_start(&locks->retrier, "lock-waits", lock_waits_step, locks, 0);
    if (rc != 0) {
        file_locks_free(locks);
        return rc;
    }
    *ret_locks = locks;
    return 0;
}

void file_locks_free(struct file_locks *locks)
{
    if (locks == nullptr) {
        return;
    }
    file_locks_stop(locks);
    locks->config.ledger = nullptr; /* the holders are gone */
    leased_locks_free(locks);
    free(locks->lost);
    free(locks->abandoned);
    HASH_TABLE_FOR_EACH (link, &locks->held) {
        free(HASH_ENTRY(link, struct held, link));
    }
    hash_table_close(&locks->held);
    (void)pthread_cond_destroy(&locks->changed);
    (void)pthread_mutex_destroy(&locks->lock);
    free(locks);
}

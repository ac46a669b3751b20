#include "client/lock/lock_handover.h"

#include <errno.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/clock.h"

#include "client/ledger/ledger.h"
#include "client/lock/file_locks_internal.h"

bool file_locks_are_settled(struct file_locks *locks)
{
    LOCK_GUARD(&locks->lock);
    return TAILQ_EMPTY(&locks->waits) && LIST_EMPTY(&locks->unreleased) &&
           locks->n_abandoned == 0;
}

static void save_held(const struct held *held, Gabion__SavedLockOwner *saved)
{
    saved->owner = held->owner;
    saved->whole = held->whole;
    saved->is_for_append = held->is_for_append;
    saved->is_admitted = held->is_admitted;
}

static void save_lost(const struct lost_lock *lost,
                      Gabion__SavedLockOwner *saved)
{
    saved->owner = lost->owner;
    saved->whole = lost->whole;
    saved->fences_journal = lost->fences_journal;
}

static void save_owners_locked(const struct file_locks *locks,
                               uint64_t ino,
                               const struct file_lock_holder *holder,
                               struct arena *arena,
                               Gabion__SavedLocks *saved)
{
    for (const struct held *held = held_first(locks, ino); held != nullptr;
         held = held_next(held)) {
        if (held->holder == holder && held->is_held) {
            save_held(held, SAVED_ADD(arena, saved, held, saved_lock_owner));
        }
    }
    for (size_t i = 0; i < locks->n_lost; i++) {
        if (locks->lost[i].holder == holder) {
            save_lost(&locks->lost[i],
                      SAVED_ADD(arena, saved, lost, saved_lock_owner));
        }
    }
}

int file_locks_save(struct file_locks *locks,
                    uint64_t ino,
                    const struct file_lock_holder *holder,
                    struct arena *arena,
                    Gabion__SavedLocks **ret_saved)
{
    if (!holder->has_locks) {
        return 0;
    }
    LOCK_GUARD(&locks->lock);
    const struct leased_file *file = leased_locks_peek_locked(locks, ino);
    Gabion__SavedLocks *saved = SAVED_NEW(arena, saved_locks);

    if (file != nullptr && file->state != LOCKS_LEASED) {
        return -EAGAIN;
    }
    for (const struct lock_range *range = file != nullptr ? file->ranges
                                                          : nullptr;
         range != nullptr; range = range->next) {
        if (range->holder == holder) {
            *SAVED_ADD(arena, saved, leased, lock_file) = range->lock;
        }
    }
    save_owners_locked(locks, ino, holder, arena, saved);
    saved->is_lost = holder->is_lost;
    *ret_saved = saved;
    return 0;
}

static int load_leased_locked(struct file_locks *locks,
                              struct file_lock_holder *holder,
                              Gabion__LockFile lock)
{
    struct leased_file *file = leased_locks_peek_locked(locks, lock.ino);

    if (file == nullptr) {
        file = malloc(sizeof *file);
        if (file == nullptr ||
            leases_load_lock_cover(locks->config.leases, lock.ino) != 0) {
            free(file);
            return -ENOMEM;
        }
        *file = (struct leased_file){ .ino = lock.ino,
                                      .state = LOCKS_LEASED,
                                      .is_covered = true,
                                      .used_ms = clock_mono_ms() };
        hash_table_insert(&locks->own, &file->link, hash_u64(lock.ino));
    }
    lock.base.n_unknown_fields = 0; /* they belong to the message */
    return lock_ranges_set(&file->ranges, &lock, holder);
}

static int load_held_locked(struct file_locks *locks,
                            uint64_t ino,
                            struct file_lock_holder *holder,
                            const Gabion__SavedLockOwner *saved)
{
    const Gabion__LockFile lock = { .ino = ino,
                                    .owner = saved->owner,
                                    .whole = saved->whole };
    struct held *held = held_get_locked(locks, &lock, holder);

    if (held == nullptr) {
        return -ENOMEM;
    }
    held->is_held = true;
    held->is_for_append = saved->is_for_append;
    held->is_admitted = saved->is_admitted;
    return 0;
}

int file_locks_load(struct file_locks *locks,
                    uint64_t ino,
                    struct file_lock_holder *holder,
                    const Gabion__SavedLocks *saved)
{
    int rc = 0;

    if (saved == nullptr) {
        return 0;
    }
    LOCK_GUARD(&locks->lock);
    holder->has_locks = true;
    holder->is_lost = saved->is_lost;
    for (size_t i = 0; rc == 0 && i < saved->n_leased; i++) {
        rc = load_leased_locked(locks, holder, *saved->leased[i]);
    }
    for (size_t i = 0; rc == 0 && i < saved->n_held; i++) {
        rc = load_held_locked(locks, ino, holder, saved->held[i]);
    }
    for (size_t i = 0; rc == 0 && i < saved->n_lost; i++) {
        const Gabion__SavedLockOwner *lost = saved->lost[i];

        rc = ARRAY_GROW(&locks->lost, locks->n_lost);
        if (rc == 0) {
            locks->lost[locks->n_lost++] =
                (struct lost_lock){ .ino = ino,
                                    .owner = lost->owner,
                                    .whole = lost->whole,
                                    .holder = holder,
                                    .fences_journal = lost->fences_journal };
        }
    }
    return rc;
}

/* --------------------------------------------------------------- the ledger */

/* A request in flight counts as granted, so that a close releases it. But the
 * successor relies on an append lock without asking again, so a doubtful one
 * gets no handle. */
static void list_held_locked(const struct file_locks *locks,
                             struct arena *arena,
                             Gabion__SavedFileLocks *saved)
{
    for (const struct held *held = held_first(locks, saved->ino);
         held != nullptr; held = held_next(held)) {
        bool is_certain = held->is_held && !held->is_releasing;
        Gabion__SavedLock *lock;

        if (!held->is_held && held->n_trying == 0) {
            continue;
        }
        lock = SAVED_ADD(arena, saved, lock, saved_lock);
        if (held->holder != nullptr && (is_certain || !held->is_for_append)) {
            lock->handle = held->holder->handle;
        }
        lock->is_for_append = held->is_for_append;
        lock->held = SAVED_NEW(arena, saved_lock_owner);
        save_held(held, lock->held);
    }
}

void file_locks_record_locked(struct file_locks *locks, uint64_t ino)
{
    if (locks->config.ledger == nullptr) {
        return;
    }
    const struct leased_file *file = leased_locks_peek_locked(locks, ino);
    const struct ledger_key key = { LEDGER_LOCKS, ino, 0 };
    Gabion__SavedFileLocks saved = GABION__SAVED_FILE_LOCKS__INIT;
    struct arena arena = { 0 };
    Gabion__SavedLock *lock;

    saved.ino = ino;
    for (struct lock_range *range =
             file != nullptr && !file->is_lost ? file->ranges : nullptr;
         range != nullptr; range = range->next) {
        lock = SAVED_ADD(&arena, &saved, lock, saved_lock);
        lock->handle = range->holder->handle;
        lock->is_for_append =
            range->lock.whole && range->lock.last != INT64_MAX;
        lock->leased = &range->lock;
    }
    list_held_locked(locks, &arena, &saved);
    for (size_t i = 0; i < locks->n_lost; i++) {
        if (locks->lost[i].ino == ino) {
            lock = SAVED_ADD(&arena, &saved, lock, saved_lock);
            lock->handle = locks->lost[i].holder->handle;
            lock->lost = SAVED_NEW(&arena, saved_lock_owner);
            save_lost(&locks->lost[i], lock->lost);
        }
    }
    if (saved.n_lock > 0) {
        ledger_put(locks->config.ledger, key, &saved.base);
    } else {
        ledger_erase(locks->config.ledger, key);
    }
    arena_close(&arena);
}

void file_locks_record(struct file_locks *locks, uint64_t ino)
{
    if (locks->config.ledger != nullptr) {
        LOCK_GUARD(&locks->lock);
        file_locks_record_locked(locks, ino);
    }
}

void file_locks_record_place(struct file_locks *locks,
                             const Gabion__LockFile *lock,
                             bool may_have)
{
    const struct ledger_key key = { LEDGER_PLACES, lock->ino,
                                    mix64(lock->owner) ^
                                        (lock->first << 1 | lock->whole) };

    if (may_have) {
        ledger_put(locks->config.ledger, key, &lock->base);
    } else {
        ledger_erase(locks->config.ledger, key);
    }
}

int file_locks_load_places(struct file_locks *locks,
                           const Gabion__SavedMount *saved)
{
    for (size_t i = 0; i < saved->n_place; i++) {
        if (ARRAY_GROW(&locks->abandoned, locks->n_abandoned) != 0) {
            return -ENOMEM;
        }
        locks->abandoned[locks->n_abandoned++] = *saved->place[i];
    }
    return 0;
}

/* None counts as an append lock, so all data is committed before the release.
 */
int file_locks_load_closed(struct file_locks *locks,
                           const Gabion__SavedFileLocks *saved)
{
    LOCK_GUARD(&locks->lock);
    for (size_t i = 0; i < saved->n_lock; i++) {
        struct held *held = malloc(sizeof *held);

        if (held == nullptr) {
            return -ENOMEM;
        }
        *held = (struct held){ .ino = saved->ino,
                               .owner = saved->lock[i]->held->owner,
                               .whole = saved->lock[i]->held->whole,
                               .is_held = true };
        hash_table_insert(&locks->held, &held->link, hash_u64(held->ino));
        LIST_INSERT_HEAD(&locks->unreleased, held, unreleased_link);
    }
    file_locks_record_locked(locks, saved->ino);
    return 0;
}

void file_locks_pause(struct file_locks *locks)
{
    worker_stop(&locks->retrier);
    locks->retrier = (struct worker){ .name = nullptr };
}

int file_locks_resume(struct file_locks *locks)
{
    LOCK_GUARD(&locks->lock); /* held by all that wake the worker */
    return worker_start(&locks->retrier, "lock-waits", lock_waits_step, locks,
                        0);
}

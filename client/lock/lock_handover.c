#include "client/lock/lock_handover.h"

#include <errno.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/clock.h"

#include "client/lock/file_locks_internal.h"

bool file_locks_are_settled(struct file_locks *locks)
{
    LOCK_GUARD(&locks->lock);
    return TAILQ_EMPTY(&locks->waits) &&
           locks->n_unreleased + locks->n_abandoned == 0;
}

static void save_owners_locked(const struct file_locks *locks,
                               uint64_t ino,
                               const struct file_lock_holder *holder,
                               struct arena *arena,
                               Gabion__SavedLocks *saved)
{
    Gabion__SavedLockOwner *owner;

    for (const struct held *held = held_first(locks, ino); held != NULL;
         held = held_next(held)) {
        if (held->holder == holder && held->is_held) {
            owner = SAVED_ADD(arena, saved, held, saved_lock_owner);
            owner->owner = held->owner;
            owner->whole = held->whole;
            owner->first = held->first;
            owner->end = held->end;
            owner->is_for_append = held->is_for_append;
            owner->is_admitted = held->is_admitted;
        }
    }
    for (size_t i = 0; i < locks->n_lost; i++) {
        if (locks->lost[i].holder == holder) {
            owner = SAVED_ADD(arena, saved, lost, saved_lock_owner);
            owner->owner = locks->lost[i].owner;
            owner->whole = locks->lost[i].whole;
            owner->fences_journal = locks->lost[i].fences_journal;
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

    if (file != NULL && file->state != LOCKS_LEASED) {
        return -EAGAIN;
    }
    for (const struct lock_range *range = file != NULL ? file->ranges : NULL;
         range != NULL; range = range->next) {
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

    if (file == NULL) {
        file = malloc(sizeof *file);
        if (file == NULL) {
            return -ENOMEM;
        }
        *file = (struct leased_file){ .ino = lock.ino,
                                      .state = LOCKS_LEASED,
                                      .used_ms = clock_mono_ms() };
        hash_table_insert(&locks->own, &file->link, hash_u64(lock.ino));
        worker_wake(&locks->retrier);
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

    if (held == NULL) {
        return -ENOMEM;
    }
    held->is_held = true;
    held->first = saved->first;
    held->end = saved->end;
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

    if (saved == NULL) {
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
                (struct lost_lock){ ino, lost->owner, lost->whole, holder,
                                    lost->fences_journal };
        }
    }
    return rc;
}

bool file_locks_are_leased(struct file_locks *locks, uint64_t ino)
{
    LOCK_GUARD(&locks->lock);
    return leased_locks_peek_locked(locks, ino) != NULL;
}

static void mark_live_locked(struct file_locks *locks,
                             uint64_t ino,
                             bool is_live)
{
    const struct leased_file *file = leased_locks_peek_locked(locks, ino);

    for (const struct lock_range *range = file != NULL ? file->ranges : NULL;
         range != NULL; range = range->next) {
        range->holder->is_live = is_live;
    }
    for (const struct held *held = held_first(locks, ino); held != NULL;
         held = held_next(held)) {
        if (held->is_held && held->first < held->end && held->holder != NULL) {
            held->holder->is_live = is_live;
        }
    }
}

static void record_locked(struct file_locks *locks,
                          uint64_t ino,
                          struct file_lock_holder *holder)
{
    bool has_locks = holder->is_live || holder->is_lost;

    if (has_locks && !*holder->record) {
        hash_table_insert(&locks->recorded, &holder->link, hash_u64(ino));
    } else if (!has_locks && *holder->record) {
        hash_table_remove(&locks->recorded, &holder->link);
    }
    *holder->record = has_locks;
}

void file_locks_record(struct file_locks *locks,
                       uint64_t ino,
                       struct file_lock_holder *holder)
{
    LOCK_GUARD(&locks->lock);
    mark_live_locked(locks, ino, true);
    record_locked(locks, ino, holder);
    HASH_TABLE_FOR_EACH_MATCH (link, &locks->recorded, hash_u64(ino)) {
        record_locked(locks, ino,
                      HASH_ENTRY(link, struct file_lock_holder, link));
    }
    mark_live_locked(locks, ino, false);
}

void file_locks_end_record(struct file_locks *locks,
                           struct file_lock_holder *holder)
{
    if (holder->record == NULL) {
        return;
    }
    LOCK_GUARD(&locks->lock);
    if (*holder->record) {
        hash_table_remove(&locks->recorded, &holder->link);
    }
    holder->record = NULL;
}

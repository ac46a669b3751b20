#include "client/lock/wal_locks.h"

#include "client/lock/file_locks_internal.h"

void wal_locks_mark_locked(struct file_locks *locks,
                           const Gabion__LockFile *lock)
{
    struct held *held =
        wal_locks_covers_presence(lock) ? held_first(locks, lock->ino) : NULL;

    for (; held != NULL; held = held_next(held)) {
        if (held_matches(held, lock->owner, false)) {
            held->is_admitted = lock->type != FILE_LOCK_NONE && held->is_held &&
                                !held->is_releasing;
        }
    }
}

void wal_locks_admit(struct file_locks *locks, const Gabion__LockFile *lock)
{
    LOCK_GUARD(&locks->lock);
    wal_locks_mark_locked(locks, lock);
}

bool wal_locks_has_admitted(struct file_locks *locks, uint64_t ino)
{
    LOCK_GUARD(&locks->lock);
    const struct held *held = held_first(locks, ino);

    while (held != NULL && !(held->is_admitted && held->is_held)) {
        held = held_next(held);
    }
    return held != NULL;
}

/* Passing locks to another process that continues the session. */
#pragma once

#include "client/ledger/saved.h"
#include "client/lock/file_locks.h"

/* Whether no request waits, and no release or end of a wait is outstanding. */
bool file_locks_are_settled(struct file_locks *locks);

/* Describe the holder's locks. `*ret_saved` is left alone if it never had any.
 * Errors: -EAGAIN their lease is being returned */
MUST_CHECK int file_locks_save(struct file_locks *locks,
                               uint64_t ino,
                               const struct file_lock_holder *holder,
                               struct arena *arena,
                               Gabion__SavedLocks **ret_saved);

/* Locks are loaded between these two calls, while no worker acts on a part of
 * them. Errors: -EAGAIN no thread */
void file_locks_pause(struct file_locks *locks);
MUST_CHECK int file_locks_resume(struct file_locks *locks);

/* `saved` may be NULL. Errors: -ENOMEM */
MUST_CHECK int file_locks_load(struct file_locks *locks,
                               uint64_t ino,
                               struct file_lock_holder *holder,
                               const Gabion__SavedLocks *saved);

/* Give up the places that a crashed process had in the shards' queues. Errors:
 * -ENOMEM */
MUST_CHECK int file_locks_load_places(struct file_locks *locks,
                                      const Gabion__SavedMount *saved);

/* Release these locks of a crashed process, which have no holder. Call after
 * all holders are loaded. Errors: -ENOMEM */
MUST_CHECK int file_locks_load_closed(struct file_locks *locks,
                                      const Gabion__SavedFileLocks *saved);

/* Enter the file's locks in the ledger, once all of them are loaded. */
void file_locks_record(struct file_locks *locks, uint64_t ino);

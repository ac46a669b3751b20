/* Passing locks to another process that continues the session. */
#pragma once

#include "client/lock/file_locks.h"
#include "client/meta/saved.h"

/* Whether no request waits, and no release or end of a wait is outstanding. */
bool file_locks_are_settled(struct file_locks *locks);

/* Describe the holder's locks. `*ret_saved` is left alone if it never had any.
 * Errors: -EAGAIN their lease is being returned */
MUST_CHECK int file_locks_save(struct file_locks *locks,
                               uint64_t ino,
                               const struct file_lock_holder *holder,
                               struct arena *arena,
                               Gabion__SavedLocks **ret_saved);

/* `saved` may be NULL. Errors: -ENOMEM */
MUST_CHECK int file_locks_load(struct file_locks *locks,
                               uint64_t ino,
                               struct file_lock_holder *holder,
                               const Gabion__SavedLocks *saved);

bool file_locks_are_leased(struct file_locks *locks, uint64_t ino);

/* Store in `*holder->record`, which starts as 0, whether the holder may have a
 * lock or has lost one. Also update the file's other holders, because a process
 * can release its fcntl(2) locks through any of them. */
void file_locks_record(struct file_locks *locks,
                       uint64_t ino,
                       struct file_lock_holder *holder);

/* Call before the holder or its record is freed. */
void file_locks_end_record(struct file_locks *locks,
                           struct file_lock_holder *holder);

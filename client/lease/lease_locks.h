/* The locks of owned files (docs/design/locks.md).
 *
 * No other mount can lock an owned file, so this mount grants its locks without
 * a lease of their own. Such locks are *covered*. The shard learns of them only
 * if they are still held when other mounts are about to reach the file.
 *
 * Thread-safe. `leases` may be NULL, unless locks are covered. Only
 * leases_acquire_for_lock() waits or calls back. */
#pragma once

#include "client/lease/leases.h"

/* Call before requesting an exclusive lock from the shard. Such a lock
 * announces a change, so this may take the lease of an uncontended file. */
void leases_acquire_for_lock(struct leases *leases, uint64_t ino);

/* Whether no other mount has a lock on the file, or can get one. */
bool leases_exclude_locks(struct leases *leases, uint64_t ino);

/* Cover the file's locks if possible, and return whether they are covered.
 * Before another mount can lock the file, they then get a lease of their own,
 * or leases_config.recalled is called, which must end the cover or fail. */
bool leases_begin_lock_cover(struct leases *leases, uint64_t ino);

/* Cover the locks that an earlier process has granted under any lease.
 * Errors: -ENOMEM */
MUST_CHECK int leases_load_lock_cover(struct leases *leases, uint64_t ino);

/* The mount has stopped granting the file's locks. Returns false if they have
 * got a lease meanwhile, as from leases_acquire_locks(). */
bool leases_end_lock_cover(struct leases *leases, uint64_t ino);

/* Whether a file lease was granted after `since_ms` of clock_mono_ms(). Another
 * mount may have held a lock on that file until then. */
bool leases_has_new_file(const struct leases *leases, int64_t since_ms);

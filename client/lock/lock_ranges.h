/* Who has locked which bytes of a file: what the kernel does for a local file,
 * for files whose locks this mount has leased (file_locks.h). Not thread-safe.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

struct file_lock_holder;

/* Bytes that an owner has locked in one way. */
struct lock_range {
    struct lock_range *next;         /* in no order */
    Gabion__LockFile lock;           /* never of type 0 */
    struct file_lock_holder *holder; /* borrowed: by whom it was taken */
};

/* The range of another owner that is in the way of the lock, or NULL; of
 * several the one that begins first, as fcntl(2) tells it. */
const struct lock_range *lock_ranges_find(const struct lock_range *ranges,
                                          const Gabion__LockFile *lock);

/* Of one owner the latest lock of a byte counts; type 0 takes locks away. What
 * others have is not looked at. Errors: -ENOMEM nothing has changed */
MUST_CHECK int lock_ranges_set(struct lock_range **ranges,
                               const Gabion__LockFile *lock,
                               struct file_lock_holder *holder);

/* Free all ranges; those that the owner has by fcntl(2). */
void lock_ranges_clear(struct lock_range **ranges);
void lock_ranges_drop_owner(struct lock_range **ranges, uint64_t owner);

/* Free the ranges that were taken by the holder. */
void lock_ranges_drop_holder(struct lock_range **ranges,
                             const struct file_lock_holder *holder);

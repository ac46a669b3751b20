/* Byte-range locks, tracked as the kernel does for a local file. Not
 * thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

#include "client/ledger/handover_marks.h"

struct file_lock_holder;

/* A byte range that one owner has locked with one lock type. */
struct lock_range {
    struct lock_range *next REBUILT;         /* unordered */
    Gabion__LockFile lock SAVED_AS(leased);  /* never of type 0 */
    struct file_lock_holder *holder REBUILT; /* borrowed: has taken it */
};

/* Find another owner's range that conflicts with `lock`, or return NULL. Of
 * several, returns the one that starts first, as fcntl(2) does. */
const struct lock_range *lock_ranges_find(const struct lock_range *ranges,
                                          const Gabion__LockFile *lock);

/* Whether the owner of `lock` has locked any of its bytes. */
bool lock_ranges_replaces(const struct lock_range *ranges,
                          const Gabion__LockFile *lock);

/* Apply `lock`, replacing the owner's earlier locks on those bytes; type 0
 * unlocks. Does not check for conflicts with other owners. Errors: -ENOMEM
 * nothing has changed */
MUST_CHECK int lock_ranges_set(struct lock_range **ranges,
                               const Gabion__LockFile *lock,
                               struct file_lock_holder *holder);

/* Free all ranges (clear), or the owner's fcntl(2) ranges (drop_owner). */
void lock_ranges_clear(struct lock_range **ranges);
void lock_ranges_drop_owner(struct lock_range **ranges, uint64_t owner);

/* Free the ranges that were taken by the holder. */
void lock_ranges_drop_holder(struct lock_range **ranges,
                             const struct file_lock_holder *holder);

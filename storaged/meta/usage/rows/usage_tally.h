/* Collects the changes of shares (usage_sql.h) in memory, so that a transaction
 * writes each share once however many ops change it.
 *
 * The rows do not depend on when the tally is flushed. Replicas can therefore
 * flush at their commits, although those differ. Writer's thread only. All
 * functions may fail with the errors of SQLite. */
#pragma once

#include "storaged/meta/usage/rows/usage_sql.h"

constexpr unsigned USAGE_TALLY_SIZE = 32;

/* A share, or an amount to add to one. */
struct usage_share {
    int64_t base; /* the lowest inode number of its slot */
    int64_t directory;
    int64_t owner; /* see usage_owner() */
    int64_t bytes;
    int64_t files;
    int64_t changed; /* the index of the log entry */
};

/* Initialize with only `sql.connection`. Setting `n` to 0 discards the changes.
 */
struct usage_tally {
    struct usage_sql sql;
    struct usage_share changes[USAGE_TALLY_SIZE];
    size_t n;
};

static inline int64_t usage_owner(uint32_t uid, uint32_t gid)
{
    return (int64_t)((uint64_t)uid << 32 | gid);
}

/* Add to a share and mark it as dirty, at the next flush. */
MUST_CHECK int usage_tally_add(struct usage_tally *tally,
                               const struct usage_share *change);

/* Subtract `before` and add `after`, unless they are equal. An amount without a
 * directory is ignored. */
MUST_CHECK int usage_tally_replace(struct usage_tally *tally,
                                   struct usage_share before,
                                   struct usage_share after);

MUST_CHECK int usage_tally_flush(struct usage_tally *tally);

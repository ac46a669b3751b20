/* Adds the shares (usage_sql.h) up to the totals of directories.
 *
 * A share is *own* if its directory is in its slot, and otherwise *foreign*.
 * The total of a directory is its own share and the delivered foreign ones.
 *
 * U1. At every log index, a share is the sum of the slot's inodes that count
 *     towards the directory, and of `up_bytes` and `up_files` of the slot's own
 *     shares whose `up` is the directory.
 * U2. Unless an own share is dirty, `up` is its directory's parent, and
 *     `up_bytes` and `up_files` are that directory's total.
 * U3. Unless a foreign share is dirty, it has been delivered.
 *
 * Once no share is dirty, each total therefore equals a walk. U1 and U2 involve
 * the rows of one slot only, so they survive its move.
 *
 * All functions may fail with the errors of SQLite. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

struct meta_db;

/* The first part of a delivery's version; the second is the log index. It rises
 * whenever that index may fall: by a move of the slot, a restore or a recovery.
 */
static inline uint64_t usage_era(uint64_t next_sequence, uint64_t moved)
{
    return next_sequence + moved;
}

/* The actions of a valid ChangeUsage. Errors: -EAGAIN the shard does not serve
 * a directory of the delivery, or cannot resend during a move */
MUST_CHECK int usage_shares_roll_up(struct meta_db *db,
                                    const Gabion__ChangeUsage *op);
MUST_CHECK int usage_shares_deliver(struct meta_db *db,
                                    const Gabion__ChangeUsage *op);
MUST_CHECK int usage_shares_resend(struct meta_db *db,
                                   const Gabion__ChangeUsage *op);

/* Record that the shard may have lost log entries, which breaks U3. */
MUST_CHECK int usage_shares_begin_recovery(struct meta_db *db);

/* Skip inode numbers if the shard's era is below `era`, until it is far above.
 * Errors: -EOVERFLOW; -EINVAL below feature level 5, as from older releases */
MUST_CHECK int usage_shares_overtake(struct meta_db *db, uint64_t era);

/* Call this before a migration to `level`. Below level 5, a recovery could end
 * in too low an era, so a shard whose inode numbers have ever skipped repeats
 * it. */
MUST_CHECK int usage_shares_prepare_level(struct meta_db *db, uint32_t level);

/* Continuing from a shard's database that is older than the shard's history:
 * a backup, or a replica that `gabion recover` has made the only one.
 *
 * The lost history has used inode numbers, session numbers and object numbers
 * that the database does not know, and so has every earlier continuation of the
 * same database. No file that records them is certain to survive, and the clock
 * may be wrong. Each counter therefore skips a fixed gap and then a random
 * distance of up to an eighth of its remaining range. docs/design/backup.md
 * gives the resulting probabilities.
 *
 * Blocks that a restored database does not know may belong to newer files, and
 * be needed when a newer backup is found. They are kept for a while. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "storaged/meta/db/meta_db.h"

/* Call before meta_restore(), for shard 0 first. Shard 0 stores its next
 * session number in `*next_session`. The other shards adopt that value,
 * regardless of the session numbers that clients have sent them. Errors: -EIO,
 * -ENOSPC, -ENOMEM */
MUST_CHECK int meta_restore_sessions(struct meta_db *db,
                                     uint64_t *next_session);

/* Values of the counters that must never repeat. */
struct meta_ids {
    uint64_t sequence; /* of inode numbers */
    uint64_t session;
    uint64_t object; /* of objects that the shard creates */
};

/* What all shards of one restore have in common. */
struct meta_restore {
    const Gabion__ClusterMap *map; /* borrowed: stored in shard 0 */
    int64_t kept_until_ns;         /* unknown blocks are kept until then */
    uint64_t hold_ms;              /* of the hold on the backup's objects */
    uint64_t seed;                 /* random; selects the distances */
    struct meta_ids previous; /* where an earlier restore started the counters,
                                 which skip from there if they can; or zeros */
};

/* The value to which meta_restore() advances the session counter from
 * `next_session`, or 0 if there is no room. */
uint64_t meta_restore_first_session(const struct meta_restore *restore,
                                    uint64_t next_session);

/* Prepare the database of a backup for service. `db` has no open transaction
 * and no sessions. Each member of `*highest` is raised to the new value of its
 * counter. The session counter is the same in all shards of a restore.
 *
 * Errors, after which the database is unchanged:
 *         -EOVERFLOW  A counter has no room left.
 *         -EIO, -ENOSPC, -EBADMSG, -ENOMEM */
MUST_CHECK int meta_restore(struct meta_db *db,
                            const struct meta_restore *restore,
                            struct meta_ids *highest);

/* From FEATURE_LEVEL_COHERENCE, this value of `by` selects shorter random
 * distances, for which the counters have room thousands of times. */
constexpr uint64_t META_LEAP_SHORT = UINT64_C(1) << 24;

/* Apply a Leap op, inside a transaction: advance the counters of inodes,
 * objects, orphans and transactions, and in shard 0 that of sessions. The other
 * shards learn of session numbers from the mounts.
 *
 * They advance by `by`. A `seed` other than 0 selects random distances instead
 * once the database has FEATURE_LEVEL_INTEGRITY; replicas of older releases
 * would apply the op differently.
 *
 * Errors: -EOVERFLOW  A counter has no room left; nothing has changed. */
MUST_CHECK int meta_leap(struct meta_db *db, uint64_t by, uint64_t seed);

/* Return the number from which sessions continue if a lost history has used
 * `highest`, or 0 if there is no room. `random` selects the distance. */
uint64_t meta_skip_sessions(uint64_t highest, uint64_t random);

/* Reads the metadata of data directories that no daemon is using, through
 * copies of the databases. For each shard it takes the most up-to-date replica
 * and applies its whole log.
 *
 * If a majority of the replicas is available, the result includes every
 * committed change. With fewer replicas, the latest changes may be missing. A
 * replica that SQLite finds damaged is used only if there is no other, as far
 * as it is readable. Cross-shard transactions are completed as their
 * coordinating shard decided. For one thread at a time. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/validate/validate.h"
#include "common/err.h"
#include "storaged/meta/db/meta_db.h"

/* The copy of one replica. */
struct shard_copy {
    char *path;                 /* owned: of the copy */
    const char *dir;            /* borrowed: the data directory it is from */
    struct meta_db *db;         /* owned; NULL: no replica is available */
    struct meta_reader *reader; /* owned */
    struct meta_shard_id id;
    /* of the last entry; 0: unknown, because there is no matching log */
    uint64_t term;
    uint64_t index; /* of the last entry */
    bool is_damaged;
    bool is_outdated; /* its disk has set it aside, to get a new one */
};

struct shard_copies {
    uint64_t cluster; /* id; 0: not known yet */
    struct shard_copy shards[SHARDS_MAX];
    size_t n_sources; /* directories with replicas, to number the copies */
    /* transaction parts that are omitted because their coordinator is
     * missing */
    uint64_t n_undecided;
};

/* Add the replicas in the data directory `dir`, which is borrowed for the life
 * of `copies`. Zero-initialise `copies` before the first call. `scratch` is a
 * directory for the copies. Unreadable
 * replicas are logged and skipped.
 * Errors, described in `msg`: -ESTALE `dir` is of another cluster; -ENOSPC,
 * -ENOMEM */
MUST_CHECK int shard_copies_add(struct shard_copies *copies,
                                const char *dir,
                                const char *scratch,
                                struct errmsg *msg);

/* Open the copies for reading, as far as they are intact. Call after the last
 * shard_copies_add(). Errors: -ENOSPC, -ENOMEM */
MUST_CHECK int shard_copies_finish(struct shard_copies *copies);

/* Let the source of a move serve the slots that it has frozen, unless a copy of
 * the target has taken them over. The copies are then fit for reading only.
 * Errors: -ENOSPC, -ENOMEM */
MUST_CHECK int shard_copies_thaw(struct shard_copies *copies);

/* Return the reader of the inode's shard, or NULL if that shard is missing. */
struct meta_reader *shard_copies_reader(const struct shard_copies *copies,
                                        uint64_t ino);
void shard_copies_close(struct shard_copies *copies);

/* The metadata in data directories that no daemon uses, by copies: of each
 * shard the replica that has come the farthest, with all that is in its log.
 *
 * What a majority had is then there, if a majority of the replicas is at hand;
 * with fewer of them the last changes may be missing. A replica that SQLite
 * finds damaged is taken if there is no other, for what can be read of it.
 * Changes over several shards are finished as the shard decided that
 * coordinated them. For one thread at a time. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/validate.h"
#include "storaged/meta/db/meta_db.h"

/* A replica. */
struct shard_copy {
    char *path;                 /* owned: of the copy */
    const char *dir;            /* borrowed: the data directory it is from */
    struct meta_db *db;         /* owned; NULL: none is at hand */
    struct meta_reader *reader; /* owned */
    struct meta_shard_id id;
    uint64_t term;  /* of the last entry; 0: not known, for want of a log
                       that fits */
    uint64_t index; /* of the last entry */
    bool is_damaged;
};

struct shard_copies {
    uint64_t cluster; /* id; 0: of none yet */
    struct shard_copy shards[SHARDS_MAX];
    uint64_t n_undecided; /* parts of changes whose coordinator is missing; they
                             are left out */
};

/* Zero-initialise `copies`. Add what is in the data directory `dir`, borrowed
 * for the life of the copies; `scratch` is a directory for these, `number` is
 * another one for each call. What cannot be read is logged and passed over.
 * Errors, told in `msg`: -ESTALE of another cluster; -ENOSPC, -ENOMEM */
MUST_CHECK int shard_copies_add(struct shard_copies *copies,
                                const char *dir,
                                const char *scratch,
                                size_t number,
                                struct errmsg *msg);

/* After the last one: make them readable, as far as they are sound. Errors:
 * -ENOSPC, -ENOMEM */
MUST_CHECK int shard_copies_finish(struct shard_copies *copies);

/* The reader of the shard that has the inode; NULL: it is missing. */
struct meta_reader *shard_copies_reader(const struct shard_copies *copies,
                                        uint64_t ino);
void shard_copies_close(struct shard_copies *copies);

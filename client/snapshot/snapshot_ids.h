/* Gives the inodes of snapshots ids that can be resolved after the kernel has
 * forgotten them, because a file handle contains nothing else.
 *
 * An id is too short for all that it stands for. It has the low bits of the
 * inode number, and a hash of the rest, which is a *group*. A table keeps each
 * group until its snapshot is deleted. Thread-safe. */
#pragma once

#include <dirent.h>
#include <pthread.h>

#include "common/err.h"
#include "common/hash_table.h"
#include "proto/snapshot.pb-c.h"

#include "client/ledger/handover_marks.h"

/* What an id stands for: see struct snapshot_node. */
struct snapshot_key {
    uint64_t snapshot;
    uint64_t ino;
    uint64_t top;
    bool is_masked; /* the inode is shown without its permissions */
};

/* All members are private. */
struct snapshot_ids {
    pthread_mutex_t lock;             /* guards what follows */
    struct hash_table groups REBUILT; /* owned: by number */
    DIR *dir REBUILT; /* owned; NULL: groups are only in memory */
};

void snapshot_ids_init(struct snapshot_ids *ids);
void snapshot_ids_close(struct snapshot_ids *ids);

/* From now on, also keep the groups in `dir`, which is taken over. The ids of
 * earlier processes that did so become valid. */
void snapshot_ids_keep(struct snapshot_ids *ids, DIR *dir);

/* Get the key's id. If the caller uses that for something else, it tries again
 * with the next `variant`, from 0 on.
 *
 * Errors: -EEXIST another group has the same hash, so the caller must try the
 * next variant; -ENOMEM */
MUST_CHECK int snapshot_ids_encode(struct snapshot_ids *ids,
                                   const struct snapshot_key *key,
                                   unsigned variant,
                                   uint64_t *ret_id);

/* `id` may be any number. Errors: -ESTALE its group is unknown */
MUST_CHECK int snapshot_ids_decode(struct snapshot_ids *ids,
                                   uint64_t id,
                                   struct snapshot_key *ret_key);

/* Drop the groups of the snapshots that the list lacks. */
void snapshot_ids_prune(struct snapshot_ids *ids,
                        const Gabion__ListSnapshotsReply *list);

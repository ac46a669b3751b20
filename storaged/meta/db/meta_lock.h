/* Locks of cross-shard transactions: on names, inodes and directory moves.
 *
 * A prepared part holds its locks until it is finished. A request that
 * conflicts with a lock fails with EINPROGRESS and is retried. Nothing blocks
 * on a lock, so there is no deadlock. The locks are stored in a database table
 * and mirrored in memory, because every op checks them. The writer's lock is
 * held, except for reading `epoch` in struct meta_locks.
 *
 * In memory a name is identified by its hash. Two names in one directory with
 * equal hashes are locked together, identically on all replicas. */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"

struct meta_db;

/* Identifies one part of a transaction. */
struct meta_part_id {
    uint32_t coordinator; /* shard */
    uint32_t part;
    uint64_t number; /* of the transaction at the coordinator */
};

struct meta_lock {
    uint64_t ino;  /* of the inode or directory; 0: directory moves */
    uint64_t hash; /* of the name; 0: the inode itself */
    struct meta_part_id holder;
};

struct meta_locks {
    struct meta_lock *locks; /* owned */
    size_t n;
    size_t capacity;

    /* For readers on other threads: odd while the last commit may contain
     * locks. Incremented at each transition between no locks and some locks. */
    atomic_uint_least64_t epoch;
    atomic_bool is_held; /* see meta_locks_hold() */
};

/* Whether a transaction other than that of `self` (which may be NULL) has
 * locked the inode, the name, or any name in the directory, respectively. An
 * inode whose slot is frozen or has moved away counts as locked, so that what
 * depends on it is retried with a newer map. */
bool meta_lock_on_inode(const struct meta_db *db,
                        uint64_t ino,
                        const struct meta_part_id *self);
bool meta_lock_on_name(const struct meta_db *db,
                       uint64_t directory,
                       const ProtobufCBinaryData *name,
                       const struct meta_part_id *self);
bool meta_lock_below(const struct meta_db *db,
                     uint64_t directory,
                     const struct meta_part_id *self);

/* Lock a name, or an inode if `name` is NULL. No other holder may have locked
 * it; a lock that the same part already holds stays in place. Errors: those of
 * SQLite; -ENOMEM */
MUST_CHECK int meta_lock_take(struct meta_db *db,
                              uint64_t ino,
                              const ProtobufCBinaryData *name,
                              const struct meta_part_id *holder);

/* Release all locks of a part. Errors: those of SQLite */
MUST_CHECK int meta_lock_release(struct meta_db *db,
                                 const struct meta_part_id *holder);

/* Reload the locks from the table. Errors: those of SQLite; -ENOMEM */
MUST_CHECK int meta_locks_load(struct meta_db *db);

/* Keep the epoch odd even without locks, or stop doing so. Readers then use
 * snapshots, which they need while the database has rows of moving slots. */
void meta_locks_hold(struct meta_locks *locks, bool is_held);

/* Call after each database commit: makes the epoch even if no locks remain. */
void meta_locks_after_commit(struct meta_locks *locks);
void meta_locks_close(struct meta_locks *locks);

/* Locks of cross-shard transactions: of names, of inodes, of directory moves.
 *
 * A lock is taken by a prepared part and held until that is finished. Who meets
 * one is refused with EINPROGRESS and comes again: nobody waits, so there is no
 * deadlock. They are a table of the database, and in memory beside it, as every
 * op looks at them. By the writer's thread only, but for meta_locks_epoch().
 *
 * A name is known by a hash here: two names of one directory with equal hashes
 * are locked together, on all replicas alike. */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"

struct meta_db;

/* The part of a transaction. */
struct meta_part_id {
    uint32_t coordinator; /* shard */
    uint32_t part;
    uint64_t number; /* of the transaction at the coordinator */
};

struct meta_lock {
    uint64_t ino;  /* of the inode, or of the directory; 0 directory moves */
    uint64_t hash; /* of the name; 0 the inode itself */
    struct meta_part_id holder;
};

struct meta_locks {
    struct meta_lock *locks; /* owned */
    size_t n;
    size_t capacity;

    /* For readers on other threads: odd while the last commit may have locks;
     * it moves at each change between some and none. */
    atomic_uint_least64_t epoch;
};

/* Whether somebody other than the transaction of `self` (may be NULL) has
 * locked the inode, the name, or any name in the directory. */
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

/* Lock a name, or an inode (`name` NULL), which nobody else has locked; what
 * the same part has locked stays locked. Errors: those of SQLite; -ENOMEM */
MUST_CHECK int meta_lock_take(struct meta_db *db,
                              uint64_t ino,
                              const ProtobufCBinaryData *name,
                              const struct meta_part_id *holder);

/* Give up all locks of a part. Errors: those of SQLite */
MUST_CHECK int meta_lock_release(struct meta_db *db,
                                 const struct meta_part_id *holder);

/* Read the table again. Errors: those of SQLite; -ENOMEM */
MUST_CHECK int meta_locks_load(struct meta_db *db);

/* A transaction of the database has been committed. */
void meta_locks_settle(struct meta_locks *locks);
void meta_locks_close(struct meta_locks *locks);

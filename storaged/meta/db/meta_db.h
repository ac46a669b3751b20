/* The SQLite database of one metadata shard: opening, transactions, syncing.
 *
 * Each shard has one writer handle (struct meta_db), used by one thread at a
 * time unless a function specifies otherwise. It has any number of readers
 * (struct meta_reader). Each reader is used by one thread at a time and sees
 * the last commit.
 *
 * The database is in WAL mode: a commit survives a process crash, and
 * meta_db_sync() makes all earlier commits survive a power loss. Never open or
 * close the database file by other means in this process: that would drop the
 * POSIX locks of the whole process. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/sql/free_pages.h"

struct meta_db;
struct meta_reader;

/* Inode numbers: see cluster/meta/ino.h. */
constexpr int META_SLOT_SHIFT = 53;
constexpr unsigned META_ROOT_INO = 1; /* slot 0, sequence 1 */

/* Which part of the cluster's metadata a database holds. */
struct meta_shard_id {
    uint32_t shard;
    uint32_t first_slot; /* that the shard starts with: see meta_slots.h */
    uint32_t last_slot;  /* inclusive; below first_slot: none */
};

/* Create the shard's database `path`, atomically and durably. Shard 0 starts
 * with the root directory (inode META_ROOT_INO, mode 0755, owner 0:0, times
 * `created_ns`); other shards start empty. All replicas of a shard that are
 * created with the same arguments are equal. Shard 0 also stores `map`, the
 * cluster's initial map, unless that is NULL. Errors, described in `msg`:
 * -EEXIST `path` exists; -EBADMSG only its log exists; -ENOSPC, -EIO,
 * -ENOMEM */
MUST_CHECK int meta_db_create(const char *path,
                              uint64_t cluster,
                              const struct meta_shard_id *id,
                              int64_t created_ns,
                              const struct cluster_map *map,
                              struct errmsg *msg);

/* Open the shard's database `path`. A database with a different cluster, shard
 * or slot range, or with a newer format, is rejected with the reason in `msg`.
 * Errors: -ENOENT it does not exist; -EINVAL newer format; -ESTALE different
 * cluster or shard; -EIO, -ENOSPC; -EBADMSG corrupt; -ENOMEM */
MUST_CHECK int meta_db_open(const char *path,
                            uint64_t cluster,
                            const struct meta_shard_id *id,
                            struct meta_db **ret_db,
                            struct errmsg *msg);
void meta_db_close(struct meta_db *db);

/* Read the cluster and shard to which the database `path` belongs. Writes
 * nothing, neither to the database nor beside it. Errors, described in `msg`
 * except for the first: -ENOENT it does not exist; -EINVAL different format;
 * -EBADMSG not a shard database, or damaged; -EIO, -ENOMEM */
MUST_CHECK int meta_db_identify(const char *path,
                                uint64_t *ret_cluster,
                                struct meta_shard_id *ret_id,
                                struct errmsg *msg);

/* Callbacks that observe what ops do, on the writer's thread, before the
 * commit. They cannot affect the changes: replicas stay equal whether or not
 * they are observed. */
struct meta_observer {
    /* The op reads the inode. */
    void (*reads)(void *context, const Gabion__Op *op, uint64_t ino);
    /* The op changes, locks or leases the inode, or a name in it. */
    void (*changes)(void *context, const Gabion__Op *op, uint64_t ino);
    /* The op has just succeeded, and no transaction is about to change what its
     * result describes. Anything the callback adds to the result is not
     * stored. */
    void (*is_done)(void *context,
                    const Gabion__Op *op,
                    Gabion__OpResult *result);
    void *context; /* borrowed, for all callbacks */
};

/* Set the observer, which is copied; a zeroed one disables observation.
 * Writer's thread only. */
void meta_db_observe(struct meta_db *db, const struct meta_observer *observer);

/* Index of the last applied entry; 0 for a new database. */
uint64_t meta_db_applied(const struct meta_db *db);

/* The shard's epoch (history.h), and whether it lists a snapshot. Any thread.
 */
uint64_t meta_db_epoch(const struct meta_db *db);
bool meta_db_has_snapshots(const struct meta_db *db);

/* Check the whole file for damage. Writer's thread only. Errors: -EBADMSG it is
 * damaged; -EIO, -ENOMEM */
MUST_CHECK int meta_db_check(struct meta_db *db);

/* Begin and commit the transaction around apply_entry() calls. An error here
 * means the replica must stop. */
MUST_CHECK int meta_db_begin(struct meta_db *db);
MUST_CHECK int meta_db_commit(struct meta_db *db);
void meta_db_rollback(struct meta_db *db);

/* End the transaction like meta_db_commit(), but possibly defer its commit and
 * combine it with later ones. Readers do not see it until meta_db_flush(), and
 * a crash, or the rollback of a later transaction, undoes it. */
MUST_CHECK int meta_db_commit_lazily(struct meta_db *db);

/* The time (clock_mono_ms()) at which the writer should call meta_db_flush(),
 * or 0 if no commit is deferred. */
int64_t meta_db_flush_due_ms(const struct meta_db *db);

/* Commit what has been deferred. Any thread that is not in a transaction; it
 * may wait for the writer's transaction. All functions that sync or checkpoint
 * the database, or open a connection to it, do this first. Closing it does not.
 *
 * Errors: -EREMCHG deferred transactions have been lost. The replica must stop,
 *         and the database must be reopened. */
MUST_CHECK int meta_db_flush(struct meta_db *db);

/* Make all earlier commits durable (fdatasync of the WAL). Any thread, also
 * while another thread commits. Errors: -EIO, -ENOSPC: the replica must stop.
 */
MUST_CHECK int meta_db_sync(struct meta_db *db);

/* Checkpoint the WAL into the main file, through a separate connection. May be
 * called by any one thread besides the writer. The writer blocks in
 * meta_db_begin() during the final phase, which copies the pages added
 * meanwhile. The calling thread must not be inside a transaction. */
MUST_CHECK int meta_db_checkpoint(struct meta_db *db);

/* As meta_db_checkpoint(), and then truncate the WAL, if its file is larger
 * than `size_kept`. `*ret_is_done` is false if a reader has prevented that. */
MUST_CHECK int meta_db_truncate_wal(struct meta_db *db,
                                    int64_t size_kept,
                                    bool *ret_is_done);

/* Run free_pages_release() on the thread that checkpoints. The writer blocks in
 * meta_db_begin() meanwhile. */
MUST_CHECK int meta_db_release_pages(struct meta_db *db,
                                     const struct free_pages_policy *policy,
                                     enum free_pages_result *ret_result);

/* Report the start and the end of a read transaction that lasts seconds or
 * longer. The WAL cannot be reset while it is pinned, so checkpoints do not
 * block the writer in an attempt to reset it. Any thread. */
void meta_db_pin(struct meta_db *db);
void meta_db_unpin(struct meta_db *db);

/* Pages in the WAL since its last reset, for scheduling checkpoints. Any
 * thread. */
uint64_t meta_db_wal_pages(struct meta_db *db);

/* Open a reader of the database. Errors: -EIO, -ENOMEM */
MUST_CHECK int meta_reader_open(struct meta_db *db,
                                struct meta_reader **ret_reader);
void meta_reader_close(struct meta_reader *reader);

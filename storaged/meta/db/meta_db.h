/* The SQLite database of one metadata shard: opening, transactions, syncing.
 *
 * One writer handle (struct meta_db) per shard, used by one thread at a time
 * except where a function says otherwise; any number of readers (struct
 * meta_reader), each used by one thread at a time, each seeing the last commit.
 *
 * WAL mode: a commit survives the death of the process, and meta_db_sync()
 * makes all commits before it survive the loss of power. Never open or close
 * the database file by other means in this process: POSIX locks of the whole
 * process would be dropped. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "proto/cluster_map.h"
#include "proto/metadata.pb-c.h"

struct meta_db;
struct meta_reader;

/* Inode numbers: see proto/ino.h. */
#define META_SLOT_SHIFT 53
#define META_ROOT_INO   1u /* slot 0, sequence 1 */

/* Which part of the cluster's metadata a database holds. */
struct meta_shard_id {
    uint32_t shard;
    uint32_t first_slot; /* of the inodes made here */
    uint32_t last_slot;  /* inclusive */
};

/* Make the database `path` of the shard, durably and whole or not at all. That
 * of shard 0 begins with the root directory (inode META_ROOT_INO, mode 0755,
 * owner 0:0, times `created_ns`), that of others with nothing: all replicas of
 * a shard that are made with the same arguments are equal. Errors, told in
 * `msg`: -EEXIST something is there; -EBADMSG only its log is there; -ENOSPC,
 * -EIO, -ENOMEM */
MUST_CHECK int meta_db_create(const char *path,
                              uint64_t cluster,
                              const struct meta_shard_id *id,
                              int64_t created_ns,
                              struct errmsg *msg);

/* As meta_db_create(), with the cluster's first map in it, which only shard 0
 * keeps (others: it is ignored; NULL: none). */
MUST_CHECK int meta_db_create_first(const char *path,
                                    uint64_t cluster,
                                    const struct meta_shard_id *id,
                                    int64_t created_ns,
                                    const struct cluster_map *map,
                                    struct errmsg *msg);

/* Open the shard's database `path`. One of another cluster or shard, of other
 * slots or of a newer format is refused with the reason in `msg`. Errors:
 * -ENOENT there is none; -EINVAL newer format; -ESTALE another cluster or
 * shard; -EIO, -ENOSPC, -EBADMSG corrupt; -ENOMEM */
MUST_CHECK int meta_db_open(const char *path,
                            uint64_t cluster,
                            const struct meta_shard_id *id,
                            struct meta_db **ret_db,
                            struct errmsg *msg);
void meta_db_close(struct meta_db *db);

/* Whose database `path` is. Nothing is written, there or beside it. Errors,
 * told in `msg` but for the first: -ENOENT there is none; -EINVAL of another
 * format; -EBADMSG not ours, or damaged; -EIO, -ENOMEM */
MUST_CHECK int meta_db_identify(const char *path,
                                uint64_t *ret_cluster,
                                struct meta_shard_id *ret_id,
                                struct errmsg *msg);

/* Who is told what ops do, on the writer's thread, before it is committed. It
 * has no say in that: replicas stay equal whether they are observed or not. */
struct meta_observer {
    /* The op looks at the inode. */
    void (*reads)(void *context, const Gabion__Op *op, uint64_t ino);
    /* It changes, locks or leases the inode, or a name in it. */
    void (*changes)(void *context, const Gabion__Op *op, uint64_t ino);
    /* It has succeeded just now, and no transaction is about to change what the
     * result tells of. What is added to that is not kept. */
    void (*is_done)(void *context,
                    const Gabion__Op *op,
                    Gabion__OpResult *result);
    void *context; /* borrowed, for all */
};

/* By the writer's thread. The observer is copied; all zeros: there is none. */
void meta_db_observe(struct meta_db *db, const struct meta_observer *observer);

/* Index of the last applied entry; 0 for a new database. */
uint64_t meta_db_applied(const struct meta_db *db);

/* Look through the whole file, by the writer's thread. Errors: -EBADMSG it is
 * damaged; -EIO, -ENOMEM */
MUST_CHECK int meta_db_check(struct meta_db *db);

/* The number that the next session gets which does not bring its own: above
 * all that have ever been open here. By the writer's thread. */
uint64_t meta_db_next_session(const struct meta_db *db);

/* Begin and commit the transaction around apply_entry() calls. An error here
 * means the replica must stop. */
MUST_CHECK int meta_db_begin(struct meta_db *db);
MUST_CHECK int meta_db_commit(struct meta_db *db);
void meta_db_rollback(struct meta_db *db);

/* Make all earlier commits durable (fdatasync of the WAL). Any thread, also
 * while another thread commits. Errors: -EIO, -ENOSPC: the replica must stop.
 */
MUST_CHECK int meta_db_sync(struct meta_db *db);

/* Move the WAL's content to the main file through a handle of its own. Any one
 * thread besides the writer, which waits in meta_db_begin() for the last
 * stretch (the pages that were added meanwhile). Not within a transaction of
 * the same thread. */
MUST_CHECK int meta_db_checkpoint(struct meta_db *db);

/* A read transaction begins that lasts for seconds or more, or has ended: until
 * then the WAL cannot start over, and checkpoints do not have the writer wait
 * for it in vain. Any thread. */
void meta_db_pin(struct meta_db *db);
void meta_db_unpin(struct meta_db *db);

/* Pages in the WAL since it was last reset: when to checkpoint. Any thread. */
uint64_t meta_db_wal_pages(struct meta_db *db);

/* A reader of the same database. Errors: -EIO, -ENOMEM */
MUST_CHECK int meta_reader_open(struct meta_db *db,
                                struct meta_reader **ret_reader);
void meta_reader_close(struct meta_reader *reader);

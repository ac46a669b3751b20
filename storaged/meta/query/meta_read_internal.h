/* What the files that read a shard's database share.
 *
 * A read must not show half of a transaction: what is locked is refused with
 * EINPROGRESS. Whether there are locks at all is known without a query: a read
 * that finds the epoch of the locks free before and after it has met none. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_inode.h"
#include "storaged/meta/query/meta_read.h"

enum reader_statement {
    READ_BEGIN,
    READ_END,
    READ_INODE,
    READ_LOOKUP,
    READ_ENTRY,
    READ_DIR,
    READ_DIR_PLUS,
    READ_SYMLINK,
    READ_XATTR,
    READ_XATTR_NAMES,
    READ_FILE_LOCK,
    READ_FILE_LOCK_LEASE,
    READ_HOLDINGS,
    READ_EXTENTS,
    READ_OBJECT,
    READ_ORPHANS,
    READ_EXPIRED,
    READ_GARBAGE,
    READ_OBJECTS,
    READ_ALL_EXTENTS,
    READ_ALL_NAMES,
    READ_DIRECTORIES,
    READ_REPAIRS,
    READ_LAYOUT,
    READ_SPARSE,
    READ_ON_OBJECT,
    READ_PIECES,
    READ_NOTES,
    READ_NEXT_OBJECT,
    READ_NEXT_MARK,
    READ_HELD,
    READ_REFUSED,
    READ_KEPT_UNTIL,
    READ_SESSIONS,
    READ_STATS,
    READ_POLICY,
    READ_MAP,
    READ_LOCK_INODE,
    READ_LOCK_NAME,
    READ_LOCK_BELOW,
    READ_TXN_STATE,
    READ_TXNS,
    READ_INTENTS,
    READ_STATEMENTS
};

struct meta_reader {
    struct meta_db *db; /* borrowed: only its shard, and the locks' epoch */
    struct meta_sql sql;
    struct meta_leased leased; /* see meta_reader_leased() */
};

/* The statement with the integers bound to its first parameters. */
sqlite3_stmt *meta_reader_statement(struct meta_reader *reader,
                                    enum reader_statement which,
                                    const int64_t values[],
                                    size_t n);

/* Errors: -ENOENT; those of SQLite */
MUST_CHECK int meta_reader_inode(struct meta_reader *reader,
                                 uint64_t ino,
                                 struct meta_inode *ret_inode);

/* A function that fills a reply, or looks for locks in the way of what has been
 * filled in; logical failures go to the reply. */
typedef int (*reader_body)(struct meta_reader *reader,
                           const void *request,
                           void *reply);

/* Run `body`, and `check` if there may be locks, on one state of the database.
 */
MUST_CHECK int meta_reader_run(struct meta_reader *reader,
                               reader_body body,
                               reader_body check,
                               const void *request,
                               void *reply);

/* Look for a lock by one of READ_LOCK_*; `name` is for READ_LOCK_NAME. Errors:
 * -EINPROGRESS there is one; those of SQLite */
MUST_CHECK int meta_reader_check(struct meta_reader *reader,
                                 enum reader_statement which,
                                 uint64_t ino,
                                 const ProtobufCBinaryData *name);

/* Whether a session other than this one has leased the directory. */
bool meta_reader_is_leased(const struct meta_inode *inode, uint64_t session);

/* Look for a lease in the way of the session. Errors: -EINPROGRESS, remembered
 * for meta_reader_leased() */
MUST_CHECK int meta_reader_check_lease(struct meta_reader *reader,
                                       const struct meta_inode *inode,
                                       uint64_t session);

/* The epoch, to be taken before a read, and whether no lock can have been there
 * since. */
uint64_t meta_reader_epoch(const struct meta_reader *reader);
bool meta_reader_is_free(const struct meta_reader *reader, uint64_t epoch);

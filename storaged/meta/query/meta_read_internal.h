/* Declarations shared by the files that read a shard's database.
 *
 * A read must not expose a partly finished cross-shard transaction, so reading
 * a locked item fails with EINPROGRESS. The lock epoch (meta_lock.h) avoids a
 * query in the common case: if it shows no locks both before and after a read,
 * the read cannot have conflicted with one. */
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
    READ_LOCK_COUNT,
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
    READ_REWRITE_QUEUE,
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
    struct meta_db *db; /* borrowed: only for the shard id and lock epoch */
    struct meta_sql sql;
    struct meta_lease_conflict leased; /* see meta_reader_take_conflict() */
};

/* Return the statement with `values` bound to its first parameters. */
sqlite3_stmt *meta_reader_statement(struct meta_reader *reader,
                                    enum reader_statement which,
                                    const int64_t values[],
                                    size_t n);

/* Run a query with `values` as its parameters, and return the first column of
 * its first row. `ret_value` may be NULL. Errors: -ENOENT there is no row */
MUST_CHECK int meta_reader_integer(struct meta_reader *reader,
                                   enum reader_statement which,
                                   const int64_t values[],
                                   size_t n,
                                   uint64_t *ret_value);

/* Errors: -ENOENT; those of SQLite */
MUST_CHECK int meta_reader_inode(struct meta_reader *reader,
                                 uint64_t ino,
                                 struct meta_inode *ret_inode);

/* Callback that fills in a reply, or checks for locks that conflict with the
 * filled-in reply. It stores logical failures in the reply. */
typedef int (*reader_body)(struct meta_reader *reader,
                           const void *request,
                           void *reply);

/* Run `body`, and `check` if locks may exist, on one snapshot of the
 * database. */
MUST_CHECK int meta_reader_run(struct meta_reader *reader,
                               reader_body body,
                               reader_body check,
                               const void *request,
                               void *reply);

/* Check for a lock with one of the READ_LOCK_* statements; `name` is for
 * READ_LOCK_NAME. Errors: -EINPROGRESS a lock exists; those of SQLite */
MUST_CHECK int meta_reader_check(struct meta_reader *reader,
                                 enum reader_statement which,
                                 uint64_t ino,
                                 const ProtobufCBinaryData *name);

/* Whether a session other than `session` has leased the directory. */
bool meta_reader_is_leased(const struct meta_inode *inode, uint64_t session);

/* Check for a lease that blocks the session. Errors: -EINPROGRESS; the lease is
 * then recorded for meta_reader_take_conflict() */
MUST_CHECK int meta_reader_check_lease(struct meta_reader *reader,
                                       const struct meta_inode *inode,
                                       uint64_t session);

/* Call meta_reader_epoch() before a read. meta_reader_saw_no_locks() then
 * returns true if no lock can have existed since that call. */
uint64_t meta_reader_epoch(const struct meta_reader *reader);
bool meta_reader_saw_no_locks(const struct meta_reader *reader, uint64_t epoch);

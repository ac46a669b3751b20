/* Declarations shared by the files that read a shard's database.
 *
 * A read must not expose a partly finished cross-shard transaction, so reading
 * a locked item fails with EINPROGRESS. The lock epoch (meta_lock.h) avoids a
 * query in the common case: if it shows no locks both before and after a read,
 * the read cannot have conflicted with one. */
#pragma once

#include <errno.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_inode.h"
#include "storaged/meta/db/meta_range_lease.h"
#include "storaged/meta/query/meta_read.h"

enum reader_statement {
    READ_BEGIN,
    READ_END,
    READ_INODE,
    READ_LOOKUP,
    READ_ENTRY,
    READ_NAMES_BEFORE,
    READ_NAMES_AFTER,
    READ_DIR,
    READ_DIR_PLUS,
    READ_SYMLINK,
    READ_XATTR,
    READ_XATTR_NAMES,
    READ_FILE_LOCK,
    READ_LOCK_WAIT,
    READ_FILE_LOCK_LEASE,
    READ_RANGE_LEASES,
    READ_LOCK_COUNT,
    READ_EXTENTS,
    READ_OBJECT,
    READ_ORPHANS,
    READ_EXPIRED,
    READ_GARBAGE,
    READ_OBJECTS,
    READ_ALL_NAMES,
    READ_DIRECTORIES,
    READ_REPAIRS,
    READ_MARKED_SINCE,
    READ_LAYOUT,
    READ_SPARSE,
    READ_PIECES,
    READ_REWRITE_QUEUE,
    READ_NEXT_OBJECT,
    READ_NEXT_MARK,
    READ_HELD,
    READ_REFUSED,
    READ_KEPT_UNTIL,
    READ_SESSIONS,
    READ_NEXT_SESSION,
    READ_HIGHEST_SESSION,
    READ_STATS,
    READ_POLICY,
    READ_MAP,
    READ_LOCK_INODE,
    READ_LOCK_NAME,
    READ_LOCK_BELOW,
    READ_TXNS,
    READ_INTENTS,
    READ_SLOTS,
    READ_INFO,
    READ_BY_NAME,
    READ_NEXT_EXTRA,
    READ_COSTLY_LOANS,
    READ_LOAN,
    READ_LOAN_REFUSAL,
    READ_CUT,
    READ_CUT_FILE,
    READ_REGION,
    READ_XATTR_VALUE,
    READ_INLINE,
    READ_INLINE_QUEUE,
    READ_INLINE_OF_FILE,
    READ_INLINE_UPGRADE,
    READ_NEXT_LIVE,
    READ_HOLDS,
    READ_IS_COVERED,
    READ_IS_KEPT,
    READ_KEPT_AFTER,
    READ_ON_OBJECT,
    READ_TRASH_TOTAL,
    READ_RETENTION,
    READ_RETENTION_END,
    READ_USED_OBJECTS,
    READ_REPAIR_STATS,
    READ_STATEMENTS
};

struct meta_reader {
    struct meta_db *db; /* borrowed: for its id, level and lock epoch */
    struct meta_sql sql;
    struct meta_lease_conflict leased; /* see meta_reader_take_conflict() */
    bool is_running;         /* in meta_reader_run(), which has read `slots` */
    struct meta_slots slots; /* of its snapshot */
    /* In that snapshot, inode_extra has no rows in this range of inodes. */
    int64_t plain_first;
    int64_t plain_end;
    /* Set by meta_reader_view(). */
    uint64_t snapshot;                       /* 0: the live rows are read */
    uint64_t realms[OBJECT_REALMS_MAX / 64]; /* a bit for each that it covers */
    sqlite3_stmt *views[READ_STATEMENTS];    /* borrowed from `sql`, or NULL */
    bool has_views;
    bool is_old; /* see meta_reader_is_old() */
};

/* The parameter of the `views` that has the snapshot. */
constexpr int READ_SNAPSHOT_PARAMETER = 9;

/* Read files and directories as of a snapshot, or with 0 as they are now, until
 * meta_reader_run() ends. Errors: -ESTALE the shard does not list the snapshot;
 * those of SQLite */
MUST_CHECK int meta_reader_view(struct meta_reader *reader, uint64_t snapshot);

/* Whether the inode's realm is in the view. */
static inline bool meta_reader_covers(const struct meta_reader *reader,
                                      uint64_t ino)
{
    uint32_t realm = ino_realm(ino);

    return reader->snapshot == 0 ||
           (reader->realms[realm / 64] >> realm % 64 & 1) != 0;
}

/* Check that the inode can be read here. Only in meta_reader_run(). Errors:
 * -EXDEV it is not in the view; those of meta_slots_check() */
static inline int meta_reader_check_home(const struct meta_reader *reader,
                                         uint64_t ino)
{
    return meta_reader_covers(reader, ino)
               ? meta_slots_check(&reader->slots, ino)
               : -EXDEV;
}

/* Whether the shard serves the inode in this view. Only in meta_reader_run().
 */
static inline bool meta_reader_owns(const struct meta_reader *reader,
                                    uint64_t ino)
{
    return meta_slots_serve(&reader->slots, ino) &&
           meta_reader_covers(reader, ino);
}

/* Set `*attr` to a new message with the inode's attributes for a mount.
 * Errors: -ENOMEM; those of SQLite */
MUST_CHECK int meta_reader_attr(struct meta_reader *reader,
                                Gabion__Attr **attr,
                                const struct meta_inode *inode);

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

/* Errors: -ENOENT; in meta_reader_run(), those of meta_slots_check(); those of
 * SQLite */
MUST_CHECK int meta_reader_inode(struct meta_reader *reader,
                                 uint64_t ino,
                                 struct meta_inode *ret_inode);

/* Read the number and type of the inode that a name refers to; the rest of
 * `*ret_inode` is 0. Errors: -ENOENT; those of SQLite */
MUST_CHECK int meta_reader_entry(struct meta_reader *reader,
                                 uint64_t parent,
                                 const ProtobufCBinaryData *name,
                                 struct meta_inode *ret_inode);

/* Fill in the layout of the requested regular file, which is `inode`. Defined
 * in meta_read_layout.c. */
MUST_CHECK int meta_reader_layout(struct meta_reader *reader,
                                  const Gabion__GetLayoutRequest *request,
                                  const struct meta_inode *inode,
                                  Gabion__GetLayoutReply *reply);

/* Copy a column's bytes into an empty field of a message. Errors: -ENOMEM */
MUST_CHECK int meta_reader_copy_bytes(ProtobufCBinaryData *target,
                                      sqlite3_stmt *row,
                                      int column);

/* End a read. A failure of the database or of malloc is returned, and the
 * reply is freed. Any other failure goes to the reply's `error`, and the reply
 * to the pointer at `ret_reply`. */
MUST_CHECK int meta_reader_finish(int rc,
                                  ProtobufCMessage *reply,
                                  int32_t *error,
                                  void *ret_reply);

/* Callback that fills in a reply, or checks for locks that conflict with the
 * filled-in reply. It stores logical failures in the reply. */
typedef int (*reader_body)(struct meta_reader *reader,
                           const void *request,
                           void *reply);

/* Run `body`, and `check` if locks may exist, on one snapshot of the
 * database. `check` may be NULL. */
MUST_CHECK int meta_reader_run(struct meta_reader *reader,
                               reader_body body,
                               reader_body check,
                               const void *request,
                               void *reply);

/* Like meta_reader_run(), in the view of `snapshot`. No lock affects a
 * snapshot, so `check` runs only if that is 0. */
MUST_CHECK int meta_reader_run_in(struct meta_reader *reader,
                                  uint64_t snapshot,
                                  reader_body body,
                                  reader_body check,
                                  const void *request,
                                  void *reply);

struct reader_steps {
    reader_body body; /* NULL: the request is invalid */
    reader_body check;
};

/* Make a reply of `type` with meta_reader_run_in(), and end the read with
 * meta_reader_finish(). An invalid request has the error EINVAL. */
MUST_CHECK int meta_reader_answer(struct meta_reader *reader,
                                  uint64_t snapshot,
                                  struct reader_steps steps,
                                  const void *request,
                                  const ProtobufCMessageDescriptor *type,
                                  void *ret_reply);

/* Check for a lock with one of the READ_LOCK_* statements; `name` is for
 * READ_LOCK_NAME. Errors: -EINPROGRESS a lock exists; those of SQLite */
MUST_CHECK int meta_reader_check(struct meta_reader *reader,
                                 enum reader_statement which,
                                 uint64_t ino,
                                 const ProtobufCBinaryData *name);

/* Check for a lock on the inode or on a name in it; either may change its
 * attributes. Errors: as for meta_reader_check() */
MUST_CHECK int meta_reader_check_inode(struct meta_reader *reader,
                                       uint64_t ino);

/* Whether a session other than `session` has leased the inode, or any session
 * has range leases on it. */
bool meta_reader_is_leased(const struct meta_inode *inode, uint64_t session);

/* Check for a lease that blocks the session. Errors: -EINPROGRESS; the lease is
 * then recorded for meta_reader_take_conflict() */
MUST_CHECK int meta_reader_check_lease(struct meta_reader *reader,
                                       const struct meta_inode *inode,
                                       uint64_t session);

/* As meta_reader_check_lease(), but range leases count only if they overlap
 * `bytes`. Both need a transaction if the inode has range leases. */
MUST_CHECK int meta_reader_check_bytes(struct meta_reader *reader,
                                       const struct meta_inode *inode,
                                       uint64_t session,
                                       struct byte_set bytes);

/* As meta_reader_check_lease(), for the lease of the file's locks. */
MUST_CHECK int meta_reader_check_lock_lease(struct meta_reader *reader,
                                            uint64_t ino,
                                            uint64_t session);

/* Call meta_reader_epoch() before a read. meta_reader_saw_no_locks() then
 * returns true if no lock can have existed since that call. */
uint64_t meta_reader_epoch(const struct meta_reader *reader);
bool meta_reader_saw_no_locks(const struct meta_reader *reader, uint64_t epoch);

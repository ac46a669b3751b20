/* Inside of struct meta_db, for the state machine only (apply*, meta_inode,
 * meta_dentry, meta_extent, meta_object).
 *
 * Schema, one row per line of thought:
 *
 *   meta(key, value)       format, cluster, shard, first_slot, last_slot
 *   counter                one row: struct meta_counters
 *   inode(ino, ...)        one row per inode, unlinked ones included; lease:
 *                          the session that has a directory to itself, with a
 *                          partial index of those that somebody has
 *   dentry(parent, name)   names; an index by (parent, cookie) for readdir
 *   symlink(ino), xattr(ino, name)
 *   extent(ino, offset)    bytes of a file: of an object, or inline; an index
 *                          by object, for the rewriter
 *   object(session, serial)   live = sum of the lengths of its extents; those
 *                          at zero are in a partial index, for the collector,
 *                          those of which little is live in another, for the
 *                          rewriter
 *   rewrite(ino)           files that may have to be rewritten, and why:
 *                          meta_rewrite.h
 *   repair(session, serial)   objects whose blocks may not all be at home; an
 *                          index by margin (how many more may be lost), for the
 *                          healer
 *   refused(session)       objects of it up to serial that are not known here
 *                          will never be: see apply_refuse.c
 *   forgotten(mark)        objects that were known and have been deleted, in
 *                          that order, for some time: see meta_object.h
 *   session(id), result(session, sequence, acked)   a session's acked mark is
 *                          the highest among its kept results
 *   gone_session(id)       the META_GONE_MAX highest sessions that have been
 *                          closed; those below counter.gone_below that are not
 *                          open count as closed, too. Those of each confined
 *                          client apart: see apply_session.c
 *   orphan(number)         inodes without a name, until they are reaped
 *   file_lock(ino, kind, session, owner, first)   what programs have locked by
 *                          fcntl (kind 0) and flock (1); 2: the session has
 *                          leased the file's locks. See apply_file_lock.c
 *   cluster_map(id)        one row, at shard 0: version, and the packed map
 *   txn(number)            transactions that this shard coordinates
 *   intent(coordinator, number, part)   what has been prepared here
 *   lock(ino, name)        what no other op may touch; name empty: the inode;
 *                          ino 0: directory moves (of shard 0)
 *   tombstone(coordinator, number, part)   intents that have been finished
 *   mark(coordinator)      all its transactions below are long over
 *
 * Invariants, which test_apply_model checks; the first two hold over all shards
 * together (meta_crossings.h):
 *   I1 a file's nlink is the number of its dentries; a directory's is 2 + its
 *      subdirectories, 0 when removed; its size is the number of its entries
 *   I2 a directory's parent is where its dentry is; parents form a tree
 *   I3 extents of a file do not overlap and end at or before its size;
 *      allocated is the sum of their lengths
 *   I4 an object's live is the sum of the lengths of the extents on it
 *   I5 an inode has nlink 0 exactly if it has an orphan row
 *   I6 a lock belongs to an intent and an intent has locks; an intent of this
 *      shard's own transactions has its record
 *   I7 a live object with missing blocks has a repair row; a repair row belongs
 *      to an object
 *   I8 only directories that have a name are leased, to sessions that are open;
 *      never the root
 *   I9 locks of files are of open sessions; where two of a kind overlap, both
 *      are shared and of different owners; a file whose locks are leased has
 *      none of other sessions */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "proto/ino.h"
#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/db/meta_lock.h"
#include "storaged/meta/db/meta_migrate.h"
#include "storaged/meta/db/meta_object.h"
#include "storaged/sql/meta_sql.h"

#define META_SEQUENCE_MAX ((1ull << INO_REALM_SHIFT) - 1)

/* Closed sessions that are remembered one by one. */
#define META_GONE_MAX 4096

/* Whether it is worth while to move what is live of an object: less than half
 * is, and at least 64 KiB are not. SQLite finds the index of it only by
 * comparisons that begin with a column. */
#define META_IS_SPARSE "live > 0 AND size > live * 2 AND size - live >= 65536"

/* A lock of somebody else than owner ?4 of session ?3 that is in the way of one
 * of type ?7 on bytes ?5..?6 of the inode ?1. */
#define META_FILE_LOCK_IN_THE_WAY                                  \
    "SELECT session, owner, type, first, last, pid FROM file_lock" \
    " WHERE ino = ?1 AND kind = ?2 AND first <= ?6 AND last >= ?5" \
    " AND (session <> ?3 OR owner <> ?4) AND (type = 2 OR ?7 = 2)" \
    " ORDER BY first LIMIT 1"

/* The writer's statements. */
enum meta_statement {
    META_BEGIN,
    META_COMMIT,
    META_ROLLBACK,
    META_COUNTERS_GET,
    META_COUNTERS_PUT,
    META_INODE_GET,
    META_INODE_INSERT,
    META_INODE_PUT,
    META_INODE_LEASE,
    META_INODE_END_LEASES,
    META_INODE_DELETE,
    META_DENTRY_GET,
    META_DENTRY_INSERT,
    META_DENTRY_PUT,
    META_DENTRY_DELETE,
    META_SYMLINK_INSERT,
    META_SYMLINK_DELETE,
    META_XATTR_GET,
    META_XATTR_PUT,
    META_XATTR_DELETE,
    META_XATTR_DELETE_ALL,
    META_EXTENT_BELOW,
    META_EXTENT_FROM,
    META_EXTENT_INSERT,
    META_EXTENT_GROW,
    META_EXTENT_CUT,
    META_EXTENT_SPLIT,
    META_EXTENT_DELETE,
    META_OBJECT_GET,
    META_OBJECT_INSERT,
    META_OBJECT_ADD_LIVE,
    META_OBJECT_FORGET,
    META_OBJECT_COMPLETE,
    META_REPAIR_MARK,
    META_REPAIR_SETTLE,
    META_REPAIR_DELETE,
    META_REWRITE_NOTE,
    META_REWRITE_GET,
    META_REWRITE_SETTLE,
    META_REFUSED_GET,
    META_REFUSED_PUT,
    META_FORGOTTEN_GET,
    META_FORGOTTEN_INSERT,
    META_FORGOTTEN_FIRST,
    META_FORGOTTEN_DELETE,
    META_SESSION_ALL,
    META_SESSION_INSERT,
    META_SESSION_DELETE,
    META_GONE_GET,
    META_GONE_INSERT,
    META_GONE_LIMITS,
    META_GONE_DELETE,
    META_RESULT_GET,
    META_RESULT_INSERT,
    META_RESULT_TRIM,
    META_ORPHAN_INSERT,
    META_ORPHAN_DELETE,
    META_EXPIRED_INSERT,
    META_EXPIRED_DELETE,
    META_EXPIRED_ANY,
    META_FILE_LOCK_LEASE,
    META_FILE_LOCK_OTHER,
    META_FILE_LOCK_COUNT,
    META_FILE_LOCK_SPLIT,
    META_FILE_LOCK_CUT,
    META_FILE_LOCK_DELETE,
    META_FILE_LOCK_NEXT,
    META_FILE_LOCK_INSERT,
    META_FILE_LOCK_TAKE,
    META_FILE_LOCK_GIVE,
    META_FILE_LOCK_END,
    META_MAP_GET,
    META_MAP_PUT,
    META_TXN_ALL,
    META_TXN_GET,
    META_TXN_INSERT,
    META_TXN_PUT,
    META_TXN_DELETE,
    META_INTENT_GET,
    META_INTENT_INSERT,
    META_INTENT_DELETE,
    META_LOCK_ALL,
    META_LOCK_INSERT,
    META_LOCK_DELETE,
    META_TOMBSTONE_GET,
    META_TOMBSTONE_INSERT,
    META_TOMBSTONE_TRIM,
    META_MARK_GET,
    META_MARK_PUT,
    META_STATEMENTS
};

/* The counter row, written once per transaction. */
struct meta_counters {
    uint64_t applied;       /* index of the last entry */
    uint64_t next_sequence; /* of inode numbers */
    uint64_t next_session;  /* above all numbers of sessions known here */
    uint64_t next_orphan;
    uint64_t n_inodes;
    uint64_t n_objects;
    uint64_t gone_below; /* sessions below it do not come back */
    uint64_t next_txn;   /* that begins here */
    uint64_t next_mark;  /* of objects to be repaired or forgotten, files to be
                            rewritten */
    uint64_t layout;     /* under which objects that are not marked are at home,
                            once there is no pass; 0: of none yet */
    uint64_t pass;       /* over all objects, that is under way; 0: none */
    uint64_t next_object; /* number of the next one that the shard makes */
};

/* What the writer remembers of a session. */
struct meta_session {
    uint64_t id;
    uint64_t acked;   /* ops up to this sequence are refused */
    uint64_t highest; /* sequence among the kept results */
};

/* How a transaction stands at its coordinator; as in metadata.proto. */
enum meta_txn_state {
    META_TXN_NONE,
    META_TXN_PREPARING,
    META_TXN_COMMITTED,
    META_TXN_ABORTED
};

/* What the writer remembers of a transaction that it coordinates. */
struct meta_txn {
    uint64_t number;
    enum meta_txn_state state;
    uint64_t session; /* of the client's op, like the next two */
    uint64_t sequence;
    uint64_t acked;
};

#define META_INODE_CACHE_SIZE 1024u

struct meta_inode;

struct meta_db {
    char *path; /* owned */
    struct meta_shard_id id;
    struct meta_sql writer;    /* the writer's thread only */
    bool in_transaction;       /* the writer's thread only */
    atomic_uint feature_level; /* see meta_migrate.h */
    struct meta_counters counters;
    struct meta_session *sessions; /* owned: all sessions, ascending by id */
    size_t n_sessions;
    size_t sessions_capacity;
    struct meta_locks locks;
    struct meta_txn *txns; /* owned: all transactions, ascending by number */
    size_t n_txns;
    size_t txns_capacity;
    struct meta_inode *inodes; /* owned: META_INODE_CACHE_SIZE slots, by ino */
    struct meta_object_tally tally; /* of the op being applied */
    struct meta_observer observer;  /* see meta_db_observe() */
    const Gabion__Op *observed; /* borrowed: that op; NULL: nobody is told */

    /* Held by a transaction from BEGIN to its end, and by the checkpoint for
     * its last stretch. Taken before sync_lock. */
    pthread_mutex_t writer_lock;
    struct meta_sql checkpointer; /* the checkpoint's thread only */
    atomic_uint_least64_t wal_pages;
    atomic_uint_least64_t n_begun;      /* transactions: numbers them */
    atomic_uint_least64_t last_written; /* the last one that added to the WAL */
    uint64_t last_checkpointed; /* n_begun at the end of the last checkpoint */
    atomic_uint n_pins;         /* long read transactions: see meta_db_pin() */

    pthread_mutex_t sync_lock; /* guards wal */
    struct meta_sql syncer;    /* idle: keeps the file behind wal open */
    sqlite3_file *wal;         /* borrowed from syncer */
};

static inline sqlite3_stmt *meta_db_statement(struct meta_db *db,
                                              enum meta_statement statement)
{
    return db->writer.statements[statement];
}

/* The session, or NULL. Valid until sessions come or go. */
struct meta_session *meta_db_session(struct meta_db *db, uint64_t id);

/* Make room for one more session and give its place in the order; the caller
 * fills it. NULL when out of memory. */
struct meta_session *meta_db_session_add(struct meta_db *db, uint64_t id);
void meta_db_session_remove(struct meta_db *db, struct meta_session *session);

/* The transaction, or NULL. Valid until transactions come or go. */
struct meta_txn *meta_db_txn(struct meta_db *db, uint64_t number);

/* Add one with a number above all others. NULL when out of memory. */
struct meta_txn *meta_db_txn_add(struct meta_db *db, uint64_t number);
void meta_db_txn_remove(struct meta_db *db, struct meta_txn *txn);

/* Whether inodes of that number are made here. */
static inline bool meta_db_owns(const struct meta_db *db, uint64_t ino)
{
    uint64_t slot = ino >> META_SLOT_SHIFT;

    return slot >= db->id.first_slot && slot <= db->id.last_slot;
}

/* The texts of enum meta_statement (meta_schema.c). */
extern const char *const meta_statement_texts[META_STATEMENTS];

/* Make a new database file at `path`, which does not exist. See
 * meta_db_create_first() (meta_schema.c). */
MUST_CHECK int meta_schema_create(const char *path,
                                  uint64_t cluster,
                                  const struct meta_shard_id *id,
                                  int64_t created_ns,
                                  const struct cluster_map *map,
                                  struct errmsg *msg);

/* Check that the database is ours. Errors as meta_db_open(). */
MUST_CHECK int meta_schema_check(struct meta_sql *sql,
                                 const char *path,
                                 uint64_t cluster,
                                 const struct meta_shard_id *id,
                                 struct errmsg *msg);

/* Tell the observer that the op being applied changes the inode. */
void meta_db_tell_change(const struct meta_db *db, uint64_t ino);

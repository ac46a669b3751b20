/* Internals of struct meta_db, for the state machine only (apply*, meta_inode,
 * meta_dentry, meta_extent, meta_object).
 *
 * Schema:
 *
 *   meta(key, value)       format, cluster, shard, first_slot, last_slot; the
 *                          state of moves: see meta_slots.h
 *   counter                one row: struct meta_counters
 *   inode(ino, ...)        one row per inode, unlinked ones included; lease:
 *                          the session with an exclusive lease on a directory,
 *                          with a partial index of the leased inodes;
 *                          unwritten, preallocated, reserved: meta_prealloc.h
 *   dentry(parent, name)   names; an index by (parent, cookie) for readdir
 *   symlink(ino), xattr(ino, name), xattr_value(ino, name): see meta_xattr.h
 *   inode_extra(ino)       annotation, content version and draft state, from
 *                          feature level 2: see meta_extra.h
 *   extent(ino, offset)    file data, in an object or inline; an index by
 *                          object, for the rewriter
 *   inline_data(ino, offset), inline_upgrade   the bytes of longer inline
 *                          extents, from feature level 2: see meta_inline.h
 *   cut(ino, end)          ranges whose extents are dead but not yet deleted,
 *                          from feature level 2: see meta_cut.h
 *   object(session, serial)   live = sum of the lengths of its extents; one
 *                          partial index of objects with live = 0, for the
 *                          garbage collector, and one of sparse objects, for
 *                          the rewriter
 *   hold(number), kept(session, serial)   backups, and the objects that only
 *                          they need, from feature level 3: see meta_hold.h
 *   rewrite(ino)           files that may have to be rewritten, and why:
 *                          meta_rewrite.h
 *   rewrite_region(ino, number)   the parts of large files that such a note
 *                          covers, from feature level 2
 *   repair(session, serial)   objects that may have missing or misplaced
 *                          blocks; an index by margin (how many more blocks may
 *                          be lost), for the healer
 *   refused(session)       the session's unknown objects up to serial will
 *                          never be accepted: see apply_refuse.c
 *   forgotten(mark)        deleted objects, in order of deletion, kept for a
 *                          limited time: see meta_object.h
 *   session(id), result(session, sequence, acked)   a session's acked mark is
 *                          the highest among its stored results
 *   gone_session(id)       the META_GONE_MAX highest closed sessions; those
 *                          below counter.gone_below that are not open also
 *                          count as closed. Tracked separately for each
 *                          confined client: see apply_session.c
 *   orphan(number)         inodes without a name, until they are reaped
 *   file_lock(ino, kind, session, owner, first)   application locks by fcntl
 *                          (kind 0) and flock (1); kind 2: the session has
 *                          leased the file's locks; 3 and 4: requests that
 *                          wait. See apply_file_lock.c, and for the kind -1
 *                          meta_range_lease.h
 *   cluster_map(id)        one row, in shard 0: version, and the packed map
 *   txn(number)            transactions that this shard coordinates
 *   intent(coordinator, number, part)   parts prepared in this shard
 *   lock(ino, name)        items that no other op may access; empty name: the
 *                          inode; ino 0: directory moves (in shard 0)
 *   tombstone(coordinator, number, part)   intents that have been finished
 *   mark(coordinator)      its transactions below this number ended long ago
 *   history, epoch, old_*  snapshots: see history_tables.h
 *
 * Invariants, which test_apply_model checks; the first two hold over all shards
 * together (meta_crossings.h):
 *   I1 a file's nlink is the number of its dentries; a directory's is 2 + its
 *      subdirectories, 0 when removed; its size is the number of its entries
 *   I2 a directory's parent contains its dentry; parents form a tree
 *   I3 extents of a file do not overlap and end at or before its size, except
 *      within cuts; allocated is the sum of their lengths
 *   I4 an object's live is the sum of the lengths of the extents on it, old
 *      ones included, plus its size for each loan; or its size if it is kept
 *   I5 an inode has an orphan row if and only if it has nlink 0 and no entry in
 *      the trash (trash_rows.h)
 *   I6 a lock belongs to an intent and an intent has locks; an intent of this
 *      shard's own transactions has its record
 *   I7 a live object with missing blocks has a repair row; a repair row belongs
 *      to an object
 *   I8 leases are held by open sessions, and a leased directory has a name;
 *      never the root
 *   I9 file locks belong to open sessions; where two of one kind overlap, both
 *      are shared and have different owners; a file whose locks are leased has
 *      no locks of other sessions
 *   I10 an inode_extra row belongs to an inode; content versions are positive;
 *      a draft is a regular file and an orphan */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "cluster/meta/ino.h"
#include "storaged/convert/meta_migrate.h"
#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/db/meta_feed.h"
#include "storaged/meta/db/meta_lock.h"
#include "storaged/meta/db/meta_object.h"
#include "storaged/meta/db/meta_slots.h"
#include "storaged/meta/db/rare_rows.h"
#include "storaged/meta/db/recent_objects.h"
#include "storaged/meta/db/result_table.h"
#include "storaged/meta/snapshot/rows/history.h"
#include "storaged/meta/snapshot/rows/name_log.h"
#include "storaged/meta/usage/rows/usage_tally.h"
#include "storaged/sql/meta_sql.h"

constexpr unsigned long long META_SEQUENCE_MAX = (1ull << INO_REALM_SHIFT) - 1;

/* Number of closed sessions that are recorded individually. */
constexpr int META_GONE_MAX = 4096;

/* SQL condition for a sparse object, whose live bytes are worth moving: less
 * than half is live, and at least 64 KiB is dead. SQLite uses the partial index
 * only if each comparison begins with a column. */
#define META_IS_SPARSE "live > 0 AND size > live * 2 AND size - live >= 65536"

/* SQL for the space that the object `o` takes, apart from compression. */
#define META_SIZE_WITH_PARITY "o.size * (o.k + o.m) / o.k"

/* Query for the bytes of the inline extent at offset ?2 of inode ?1. */
#define META_INLINE_BYTES \
    "SELECT data FROM inline_data WHERE ino = ?1 AND offset = ?2"

/* Query that finds a row if loan ?2 of shard ?1 has been refused. */
#define META_LOAN_REFUSAL \
    "SELECT 1 FROM refused_loan WHERE owner = ?1 AND number >= ?2"

/* Query for a lock, held by any owner other than owner ?4 of session ?3, that
 * conflicts with a lock of type ?7 on bytes ?5..?6 of inode ?1. */
#define META_FILE_LOCK_CONFLICT                                    \
    "SELECT session, owner, type, first, last, pid FROM file_lock" \
    " WHERE ino = ?1 AND kind = ?2 AND first <= ?6 AND last >= ?5" \
    " AND (session <> ?3 OR owner <> ?4) AND (type = 2 OR ?7 = 2)" \
    " ORDER BY first LIMIT 1"

/* SQL condition: no lock conflicts with the waiting request `w`. */
#define META_LOCK_WAIT_IS_READY                                            \
    "NOT EXISTS (SELECT 1 FROM file_lock h WHERE h.ino = w.ino"            \
    " AND h.kind = w.kind - 3 AND h.first <= w.last AND h.last >= w.first" \
    " AND (h.session <> w.session OR h.owner <> w.owner)"                  \
    " AND (h.type = 2 OR w.type = 2))"

/* As META_FILE_LOCK_CONFLICT, for such a request that has come earlier. */
#define META_LOCK_WAIT_CONFLICT                                              \
    "SELECT 0, 0, type, first, last, 0 FROM file_lock w"                     \
    " WHERE ino = ?1 AND kind = ?2 + 3 AND first <= ?6 AND last >= ?5"       \
    " AND (session <> ?3 OR owner <> ?4) AND (type = 2 OR ?7 = 2)"           \
    " AND coalesce(pid < (SELECT pid FROM file_lock WHERE ino = ?1"          \
    " AND kind = ?2 + 3 AND session = ?3 AND owner = ?4 AND first = ?5), 1)" \
    " AND " META_LOCK_WAIT_IS_READY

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
    META_EXTENT_GROWABLE,
    META_EXTENT_CUT,
    META_EXTENT_SPLIT,
    META_EXTENT_DELETE,
    META_OBJECT_GET,
    META_OBJECT_INSERT,
    META_OBJECT_ADD_LIVE,
    META_OBJECT_FORGET,
    META_OBJECT_COMPLETE,
    META_REPAIR_MARK,
    META_REPAIR_UNMARK,
    META_REPAIR_DELETE,
    META_REWRITE_ENQUEUE,
    META_REWRITE_GET,
    META_REWRITE_DEQUEUE,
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
    META_ORPHAN_INSERT,
    META_ORPHAN_DELETE,
    META_EXPIRED_INSERT,
    META_EXPIRED_DELETE,
    META_EXPIRED_ANY,
    META_RANGE_LEASE_OTHERS,
    META_RANGE_LEASE_COUNT,
    META_RANGE_LEASE_INSERT,
    META_RANGE_LEASE_DELETE,
    META_FILE_LOCK_LEASE,
    META_FILE_LOCK_OTHER,
    META_FILE_LOCK_COUNT,
    META_FILE_LOCK_FOREIGN,
    META_FILE_LOCK_SPLIT,
    META_FILE_LOCK_CUT,
    META_FILE_LOCK_DELETE,
    META_FILE_LOCK_NEXT,
    META_FILE_LOCK_INSERT,
    META_FILE_LOCK_TAKE,
    META_FILE_LOCK_RELEASE,
    META_FILE_LOCK_END,
    META_LOCK_WAIT_EARLIER,
    META_LOCK_WAIT_INSERT,
    META_LOCK_WAIT_DELETE,
    META_LOCK_WAIT_DELETE_ALL,
    META_LOCK_WAIT_ANY_READY,
    META_LOCK_WAIT_FILES,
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
    META_BASE_STATEMENTS,
    /* Prepared from FEATURE_LEVEL_WHOLE_FILES on. */
    META_EXTRA_GET = META_BASE_STATEMENTS,
    META_EXTRA_PUT,
    META_INODE_GET_ANNOTATED,
    META_EXTRA_IS_ANNOTATED,
    META_EXTRA_ANNOTATE,
    META_EXTRA_KEEP_VERSION,
    META_EXTRA_CHANGE_DRAFT,
    META_EXTRA_DELETE,
    META_CUT_NEXT,
    META_CUT_INSERT,
    META_CUT_DELETE,
    META_CUT_COUNT,
    META_REGION_INSERT,
    META_REGION_DELETE,
    META_LOAN_INSERT,
    META_LOAN_RENEW,
    META_LOAN_DELETE,
    META_LOAN_REFUSE,
    META_LOAN_IS_REFUSED,
    META_XATTR_VALUE_GET,
    META_XATTR_VALUE_INSERT,
    META_XATTR_VALUE_DELETE,
    META_XATTR_VALUE_DELETE_ALL,
    META_EXTENT_PACK,
    META_INLINE_GET,
    META_INLINE_INSERT,
    META_INLINE_CUT,
    META_INLINE_SPLIT,
    META_INLINE_DELETE,
    META_INLINE_UPGRADE_GET,
    META_INLINE_UPGRADE_NEXT,
    META_INLINE_UPGRADE_COPY,
    META_INLINE_UPGRADE_CLEAR,
    META_INLINE_UPGRADE_PUT,
    META_INLINE_UPGRADE_END,
    META_WHOLE_STATEMENTS,
    /* Prepared from FEATURE_LEVEL_GRANTS on. */
    META_OBJECT_INSERT_BORN = META_WHOLE_STATEMENTS,
    META_HOLD_OPEN,
    META_HOLD_RENEW,
    META_HOLD_SEAL,
    META_HOLD_SUPERSEDE,
    META_HOLD_END,
    META_HOLD_END_ALL,
    META_HOLD_AGE,
    META_HOLD_COVERING,
    META_HOLD_ENDED,
    META_HOLD_COUNT,
    META_HOLD_DELETE,
    META_KEPT_GET,
    META_KEPT_FIRST,
    META_KEPT_INSERT,
    META_KEPT_DELETE,
    META_KEPT_COUNT,
    META_TRASH_GET,
    META_TRASH_ANY,
    META_TRASH_INSERT,
    META_TRASH_DATE,
    META_TRASH_DELETE,
    META_TRASH_RULE_PUT,
    META_TRASH_RULE_DELETE,
    META_RETENTION_GET,
    META_RETENTION_PUT,
    META_RETENTION_DELETE,
    META_RETENTION_DUE,
    META_INODE_PUT_MARKED,
    META_STATEMENTS
};

/* The counter row, written once per transaction. */
struct meta_counters {
    uint64_t applied;       /* index of the last entry */
    uint64_t next_sequence; /* of inode numbers */
    uint64_t next_session;  /* above all session numbers known here */
    uint64_t next_orphan;
    uint64_t n_inodes;
    uint64_t n_objects;
    uint64_t gone_below; /* sessions below it cannot be reopened */
    uint64_t next_txn;   /* for a transaction begun by this shard */
    /* for objects to repair or forget, and for files to rewrite */
    uint64_t next_mark;
    /* Target layout; 0: none yet. When no pass is in progress, the blocks of
     * unmarked objects are on the nodes that it assigns. */
    uint64_t layout;
    uint64_t pass;        /* pass over all objects in progress; 0: none */
    uint64_t next_object; /* for the next object that the shard creates */
};

/* The writer's in-memory state of a session. */
struct meta_session {
    uint64_t id;
    uint64_t acked;   /* ops up to this sequence are rejected */
    uint64_t highest; /* highest sequence among the stored results */
};

/* The state of a transaction at its coordinator, as in metadata.proto. */
enum meta_txn_state {
    META_TXN_NONE,
    META_TXN_PREPARING,
    META_TXN_COMMITTED,
    META_TXN_ABORTED
};

/* The writer's in-memory state of a transaction that it coordinates. */
struct meta_txn {
    uint64_t number;
    enum meta_txn_state state;
    uint64_t session; /* session, sequence and acked of the client's op */
    uint64_t sequence;
    uint64_t acked;
    uint32_t n_applied; /* ops of a batch, within the entry that commits it */
};

constexpr unsigned META_INODE_CACHE_SIZE = 1024;
constexpr unsigned META_INODE_MERGED_MAX = 4;

/* See meta_inode_begin_merge(). Its directories have the cache slots from
 * META_INODE_CACHE_SIZE on, which nothing evicts. */
struct meta_inode_merge {
    bool is_active;
    size_t n;
    bool is_dirty[META_INODE_MERGED_MAX];
};

struct meta_inode;

/* The state of deferred commits: see meta_transaction.c. It changes under
 * writer_lock, except that any thread resets `n_unread`. */
struct meta_deferral {
    _Atomic int64_t due_ms; /* of the deferred commit; 0: there is none */
    atomic_bool is_lost;    /* deferred transactions have been rolled back */
    atomic_uint n_unread;   /* transactions since the last flush */
};

struct meta_db {
    char *path; /* owned */
    struct meta_shard_id id;
    struct meta_sql writer;    /* the writer's thread, or a flush */
    bool in_transaction;       /* the writer's thread only */
    atomic_uint feature_level; /* see meta_migrate.h */
    struct meta_counters counters;
    struct meta_session *sessions; /* owned: all sessions, ascending by id */
    size_t n_sessions;
    size_t sessions_capacity;
    struct result_table results;
    struct meta_slots slots; /* like the next two: see meta_slots.h */
    Gabion__SlotPhase move_phase;
    uint64_t moved; /* SlotState.moved */
    struct history history;
    struct meta_feed feed;
    sqlite3_stmt *dated[META_STATEMENTS]; /* borrowed: see meta_schema_date() */
    struct meta_locks locks;
    atomic_bool has_trash;         /* the table `meta` has the key "trash" */
    atomic_bool has_reserved_news; /* see meta_prealloc_take_news() */
    struct meta_txn *txns; /* owned: all transactions, ascending by number */
    size_t n_txns;
    size_t txns_capacity;
    struct meta_inode *inodes; /* owned: the cache */
    struct meta_inode_merge merge;
    struct rare_rows rare; /* its run is the merge */

    struct meta_object_tally tally; /* of the op being applied */
    struct usage_tally usage;       /* since the last commit */
    struct meta_observer observer;  /* see meta_db_observe() */
    /* borrowed: the op being applied; NULL: the observer is not called */
    const Gabion__Op *observed;

    /* Held from meta_db_begin() to the transaction's end, by a flush, and by a
     * checkpoint during its final phase. Taken before sync_lock. */
    pthread_mutex_t writer_lock;
    struct meta_deferral deferral;
    struct meta_sql checkpointer; /* the checkpoint's thread only */
    atomic_uint_least64_t wal_pages;
    atomic_uint_least64_t n_begun; /* counts and numbers the transactions */
    /* last transaction that added to the WAL */
    atomic_uint_least64_t last_written;
    uint64_t last_checkpointed; /* n_begun at the end of the last checkpoint */
    atomic_uint n_pins;         /* long read transactions: see meta_db_pin() */

    _Atomic uint64_t misplaced_below; /* see meta_read_misplaced_below() */

    struct recent_objects recent; /* has its own lock */
    struct name_log names;        /* has its own lock */

    pthread_mutex_t sync_lock; /* guards wal */
    struct meta_sql syncer;    /* idle: keeps the file of `wal` open */
    sqlite3_file *wal;         /* borrowed from syncer */
};

static inline sqlite3_stmt *meta_db_statement(struct meta_db *db,
                                              enum meta_statement statement)
{
    return db->dated[statement] != nullptr ? db->dated[statement]
                                           : db->writer.statements[statement];
}

/* Run a statement that returns no rows, with `values` as its parameters. */
MUST_CHECK int meta_db_run(struct meta_db *db,
                           enum meta_statement which,
                           const int64_t values[],
                           size_t n);

/* Run a query with `values` as its parameters, and return the first column of
 * its first row. `ret_value` may be NULL. Errors: -ENOENT there is no row */
MUST_CHECK int meta_db_integer(struct meta_db *db,
                               enum meta_statement which,
                               const int64_t values[],
                               size_t n,
                               uint64_t *ret_value);

/* Find a session, or return NULL. The pointer is valid until a session is added
 * or removed. */
struct meta_session *meta_db_session(struct meta_db *db, uint64_t id);

/* Insert a slot for a session at its sorted position and return it; the caller
 * fills it in. Returns NULL when out of memory. */
struct meta_session *meta_db_session_add(struct meta_db *db, uint64_t id);
void meta_db_session_remove(struct meta_db *db, struct meta_session *session);

/* Find a transaction, or return NULL. The pointer is valid until a transaction
 * is added or removed. */
struct meta_txn *meta_db_txn(struct meta_db *db, uint64_t number);

/* Add a transaction whose number is higher than all others. Returns NULL when
 * out of memory. */
struct meta_txn *meta_db_txn_add(struct meta_db *db, uint64_t number);
void meta_db_txn_remove(struct meta_db *db, struct meta_txn *txn);

/* Whether the shard serves the inode's slot. Writer's thread only. */
static inline bool meta_db_owns(const struct meta_db *db, uint64_t ino)
{
    return meta_slots_serve(&db->slots, ino);
}

/* The statements that create the tables of META_FORMAT_BASE. */
extern const char meta_base_schema[];

/* The SQL text of each enum meta_statement (meta_schema.c). */
extern const char *const meta_statement_texts[META_STATEMENTS];

/* The parameter of the dated statements that has the epoch. */
constexpr int META_EPOCH_PARAMETER = 30;

/* Call this when the epoch has changed. After epoch 0, the statements that
 * write rows of files are replaced by *dated* ones, which also set `born`. */
MUST_CHECK int meta_schema_date(struct meta_db *db);

/* Create a database file at `path`, which must not exist. See
 * meta_db_create(). Defined in meta_schema_file.c. */
MUST_CHECK int meta_schema_create(const char *path,
                                  uint64_t cluster,
                                  const struct meta_shard_id *id,
                                  int64_t created_ns,
                                  const struct cluster_map *map,
                                  struct errmsg *msg);

/* Check that the database belongs to this cluster and shard and has a supported
 * format. Errors: those of meta_db_open() */
MUST_CHECK int meta_schema_check(struct meta_sql *sql,
                                 const char *path,
                                 uint64_t cluster,
                                 const struct meta_shard_id *id,
                                 struct errmsg *msg);

/* Notify the observer that the op being applied changes the inode. */
void meta_db_notify_change(const struct meta_db *db, uint64_t ino);

/* Reload the in-memory state from the last commit. Errors: those of SQLite */
MUST_CHECK int meta_db_load(struct meta_db *db);

/* meta_db_flush(), for a caller that holds writer_lock. */
MUST_CHECK int meta_db_flush_locked(struct meta_db *db);

/* Flush, and open a further connection to the database.
 * Errors: those of meta_db_flush() and meta_sql_open() */
MUST_CHECK int meta_db_connect(struct meta_db *db,
                               unsigned cache_kib,
                               struct meta_sql *ret_sql);

/* The tables of a metadata shard and the writer's statements on them. */
#include <string.h>

#include "storaged/meta/db/meta_cut.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_inode.h"
#include "storaged/meta/db/meta_range_lease.h"
#include "storaged/meta/db/meta_retention.h"
#include "storaged/meta/db/meta_xattr.h"

/* Tables keyed by bytes or by several columns are WITHOUT ROWID: one tree
 * instead of two. */
const char meta_base_schema[] =
    "CREATE TABLE meta(key TEXT PRIMARY KEY, value) WITHOUT ROWID;"
    "CREATE TABLE counter(id INTEGER PRIMARY KEY CHECK (id = 1), applied,"
    " next_sequence, next_session, next_orphan, n_inodes, n_objects,"
    " gone_below, next_txn, next_mark, layout, pass, next_object);"
    "CREATE TABLE inode(ino INTEGER PRIMARY KEY, mode, nlink, uid, gid, rdev,"
    " size, allocated CHECK (allocated >= 0), atime, mtime, ctime,"
    " data_version, n_xattrs, parent, next_cookie, orphan, policy, lease);"
    "CREATE INDEX inode_lease ON inode(lease) WHERE lease <> 0;"
    "CREATE TABLE dentry(parent INTEGER, name BLOB, ino INTEGER, type INTEGER,"
    " cookie INTEGER, PRIMARY KEY (parent, name)) WITHOUT ROWID;"
    "CREATE UNIQUE INDEX dentry_cookie ON dentry(parent, cookie);"
    "CREATE TABLE symlink(ino INTEGER PRIMARY KEY, target BLOB);"
    "CREATE TABLE xattr(ino INTEGER, name BLOB, value BLOB,"
    " PRIMARY KEY (ino, name)) WITHOUT ROWID;"
    "CREATE TABLE extent(ino INTEGER, offset INTEGER, length INTEGER,"
    " session INTEGER, serial INTEGER, object_offset INTEGER, data BLOB,"
    " PRIMARY KEY (ino, offset)) WITHOUT ROWID;"
    "CREATE INDEX extent_object ON extent(session, serial) WHERE session <> 0;"
    "CREATE TABLE object(session INTEGER, serial INTEGER, size INTEGER, k, m,"
    " unit, missing, live CHECK (live >= 0), PRIMARY KEY (session, serial))"
    " WITHOUT ROWID;"
    "CREATE INDEX object_policy ON object(k, m);"
    "CREATE INDEX object_garbage ON object(session, serial) WHERE live = 0;"
    "CREATE INDEX object_sparse ON object(session, serial)"
    " WHERE " META_IS_SPARSE ";"
    "CREATE TABLE rewrite(ino INTEGER PRIMARY KEY, why INTEGER, mark INTEGER);"
    "CREATE TABLE repair(session INTEGER, serial INTEGER, margin INTEGER,"
    " mark INTEGER, PRIMARY KEY (session, serial)) WITHOUT ROWID;"
    "CREATE INDEX repair_order ON repair(margin, session, serial);"
    "CREATE TABLE refused(session INTEGER PRIMARY KEY, serial INTEGER);"
    "CREATE TABLE forgotten(mark INTEGER PRIMARY KEY, session INTEGER,"
    " serial INTEGER);"
    "CREATE UNIQUE INDEX forgotten_object ON forgotten(session, serial);"
    "CREATE TABLE session(id INTEGER PRIMARY KEY, host, opened_ns);"
    "CREATE TABLE gone_session(id INTEGER PRIMARY KEY);"
    "CREATE TABLE result(session INTEGER, sequence INTEGER, acked INTEGER,"
    " result BLOB, PRIMARY KEY (session, sequence)) WITHOUT ROWID;"
    "CREATE TABLE orphan(number INTEGER PRIMARY KEY, ino);"
    "CREATE TABLE file_lock(ino INTEGER, kind INTEGER, session INTEGER,"
    " owner INTEGER, first INTEGER, last INTEGER, type INTEGER, pid,"
    " PRIMARY KEY (ino, kind, session, owner, first)) WITHOUT ROWID;"
    "CREATE TABLE cluster_map(id INTEGER PRIMARY KEY CHECK (id = 1), version,"
    " map BLOB);"
    "CREATE TABLE txn(number INTEGER PRIMARY KEY, state INTEGER, session,"
    " sequence, acked, parts BLOB);"
    "CREATE TABLE intent(coordinator INTEGER, number INTEGER, part INTEGER,"
    " prepare BLOB, PRIMARY KEY (coordinator, number, part)) WITHOUT ROWID;"
    "CREATE TABLE lock(ino INTEGER, name BLOB, coordinator, number, part,"
    " PRIMARY KEY (ino, name)) WITHOUT ROWID;"
    "CREATE TABLE tombstone(coordinator INTEGER, number INTEGER, part INTEGER,"
    " PRIMARY KEY (coordinator, number, part)) WITHOUT ROWID;"
    "CREATE TABLE mark(coordinator INTEGER PRIMARY KEY, low);";

#define OWN_FILE_LOCK "ino = ?1 AND kind = ?2 AND session = ?3 AND owner = ?4"

/* The extents from (?1, ?2) to before (?3, ?4) with over ?5 bytes in the row.
 */
#define LONG_IN_ROW                                                            \
    "(ino, offset) >= (?1, ?2) AND (ino, offset) < (?3, ?4) AND length(data) " \
    "> ?5"

#define UPDATE_INODE                                                  \
    "UPDATE inode SET mode = ?2, nlink = ?3, uid = ?4, gid = ?5,"     \
    " rdev = ?6, size = ?7, allocated = ?8, atime = ?9, mtime = ?10," \
    " ctime = ?11, data_version = ?12, n_xattrs = ?13, parent = ?14," \
    " next_cookie = ?15, orphan = ?16, policy = ?17"

#define SET_MARKS                                                    \
    ", write_version = ?19, write_writer = ?20, write_before = ?21," \
    " attr_version = ?22, attr_writer = ?23, attr_before = ?24"

#define INSERT_EXTRA \
    "INSERT INTO inode_extra(ino, version_offset, draft, annotation"

#define FIND_GROWABLE                                                  \
    "SELECT offset FROM extent WHERE ino = ?1 AND offset ="            \
    " (SELECT max(offset) FROM extent WHERE ino = ?1 AND offset < ?2)" \
    " AND offset + length = ?2 AND session = 0 AND serial = 0"         \
    " AND length + ?3 <= 16384" /* META_INLINE_MAX */

#define SPLIT_EXTENT(more)                                                  \
    "INSERT INTO extent(ino, offset, length, session, serial,"              \
    " object_offset, data" more ") SELECT ino, ?3, length - (?3 - offset)," \
    " session, serial, object_offset + (?3 - offset),"                      \
    " substr(data, ?3 - offset + 1)" more " FROM extent"                    \
    " WHERE ino = ?1 AND offset = ?2"

const char *const meta_statement_texts[META_STATEMENTS] = {
    [META_BEGIN] = "BEGIN IMMEDIATE",
    [META_COMMIT] = "COMMIT",
    [META_ROLLBACK] = "ROLLBACK",
    [META_COUNTERS_GET] =
        "SELECT applied, next_sequence, next_session, next_orphan, n_inodes,"
        " n_objects, gone_below, next_txn, next_mark, layout, pass,"
        " next_object FROM counter WHERE id = 1",
    [META_COUNTERS_PUT] =
        "UPDATE counter SET applied = ?1, next_sequence = ?2,"
        " next_session = ?3, next_orphan = ?4, n_inodes = ?5, n_objects = ?6,"
        " gone_below = ?7, next_txn = ?8, next_mark = ?9, layout = ?10,"
        " pass = ?11, next_object = ?12 WHERE id = 1",
    [META_INODE_GET] = "SELECT * FROM inode WHERE ino = ?1",
    [META_INODE_INSERT] =
        "INSERT OR IGNORE INTO inode(" META_INODE_COLUMNS ") VALUES"
        " (?1,?2,?3,?4,?5,?6,?7,?8,?9,?10,?11,?12,?13,?14,?15,?16,?17,"
        "?18)",
    [META_INODE_PUT] = UPDATE_INODE " WHERE ino = ?1",
    [META_INODE_PUT_MARKED] = UPDATE_INODE SET_MARKS " WHERE ino = ?1",
    [META_INODE_LEASE] = "UPDATE inode SET lease = ?2 WHERE ino = ?1",
    [META_INODE_END_LEASES] =
        "UPDATE inode SET lease = 0 WHERE lease IN (?1, -1) AND lease <> 0"
        " AND NOT EXISTS (SELECT 1 FROM file_lock WHERE ino = inode.ino"
        " AND kind = -1 AND session <> ?1)",
    [META_INODE_DELETE] = "DELETE FROM inode WHERE ino = ?1",
    [META_DENTRY_GET] = "SELECT ino, type, cookie, 0 FROM dentry"
                        " WHERE parent = ?1 AND name = ?2",
    [META_DENTRY_INSERT] = "INSERT INTO dentry(parent, ino, type, cookie, name)"
                           " VALUES (?1, ?2, ?3, ?4, ?5)",
    [META_DENTRY_PUT] = "UPDATE dentry SET ino = ?2, type = ?3"
                        " WHERE parent = ?1 AND name = ?5 AND cookie = ?4",
    [META_DENTRY_DELETE] = "DELETE FROM dentry WHERE parent = ?1 AND name = ?2",
    [META_SYMLINK_INSERT] = "INSERT INTO symlink(ino, target) VALUES (?1, ?2)",
    [META_SYMLINK_DELETE] = "DELETE FROM symlink WHERE ino = ?1",
    [META_XATTR_GET] = "SELECT value FROM xattr WHERE ino = ?1 AND name = ?2",
    [META_XATTR_PUT] =
        "INSERT INTO xattr(ino, name, value) VALUES (?1, ?2, ?3)"
        " ON CONFLICT (ino, name) DO UPDATE SET value = excluded.value",
    [META_XATTR_DELETE] = "DELETE FROM xattr WHERE ino = ?1 AND name = ?2",
    [META_XATTR_DELETE_ALL] = "DELETE FROM xattr WHERE ino = ?1",
    [META_EXTENT_BELOW] =
        "SELECT offset, length, session, serial, object_offset, 0 FROM extent"
        " WHERE ino = ?1 AND offset < ?2 ORDER BY offset DESC",
    [META_EXTENT_FROM] =
        "SELECT offset, length, session, serial, object_offset, data"
        " FROM extent WHERE ino = ?1 AND offset < ?3 AND offset >= coalesce("
        "(SELECT e.offset FROM extent AS e WHERE e.ino = ?1 AND e.offset <= ?2"
        " ORDER BY e.offset DESC LIMIT 1), ?2) AND offset + length > ?2"
        " ORDER BY offset",
    [META_EXTENT_INSERT] =
        "INSERT INTO extent(ino, offset, length, session, serial,"
        " object_offset, data) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
    [META_EXTENT_GROWABLE] = FIND_GROWABLE,
    /* substr() of NULL is NULL: both kinds of extents go the same way. */
    [META_EXTENT_CUT] = "UPDATE extent SET length = ?3 - offset,"
                        " data = substr(data, 1, ?3 - offset)"
                        " WHERE ino = ?1 AND offset = ?2",
    [META_EXTENT_SPLIT] = SPLIT_EXTENT(""),
    [META_EXTENT_DELETE] =
        "DELETE FROM extent WHERE ino = ?1 AND offset >= ?2 AND offset < ?3",
    [META_OBJECT_GET] = "SELECT size, k, m, unit, live FROM object"
                        " WHERE session = ?1 AND serial = ?2",
    [META_OBJECT_INSERT] =
        "INSERT INTO object(session, serial, size, k, m, unit, missing, live)"
        " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)",
    [META_OBJECT_ADD_LIVE] = "UPDATE object SET live = live + ?3"
                             " WHERE session = ?1 AND serial = ?2",
    [META_OBJECT_FORGET] = "DELETE FROM object"
                           " WHERE session = ?1 AND serial = ?2 AND live = 0",
    [META_OBJECT_COMPLETE] = "UPDATE object SET missing = 0"
                             " WHERE session = ?1 AND serial = ?2",
    [META_REPAIR_MARK] =
        "INSERT INTO repair(session, serial, margin, mark)"
        " SELECT session, serial, m - ?3, ?4 FROM object"
        " WHERE session = ?1 AND serial = ?2 AND live > 0"
        " ON CONFLICT (session, serial) DO UPDATE SET mark = excluded.mark,"
        " margin = CASE ?5 WHEN 0 THEN excluded.margin ELSE margin - ?3 END",
    [META_REPAIR_UNMARK] = "DELETE FROM repair"
                           " WHERE session = ?1 AND serial = ?2 AND mark = ?3",
    [META_REPAIR_DELETE] = "DELETE FROM repair"
                           " WHERE session = ?1 AND serial = ?2",
    /* Why a file is noted (?2) is as in meta_rewrite.h. A note that says
     * nothing new is not written, but for that of a changed coding. */
    [META_REWRITE_ENQUEUE] =
        "INSERT INTO rewrite(ino, why, mark) VALUES (?1, ?2, ?3)"
        " ON CONFLICT (ino) DO UPDATE SET why = why | excluded.why,"
        " mark = excluded.mark"
        " WHERE excluded.why <> 1 OR why & excluded.why = 0",
    [META_REWRITE_GET] = "SELECT why FROM rewrite WHERE ino = ?1",
    [META_REWRITE_DEQUEUE] = "DELETE FROM rewrite WHERE ino = ?1 AND mark = ?2",
    [META_REFUSED_GET] =
        "SELECT 1 FROM refused WHERE session = ?1 AND serial >= ?2",
    [META_REFUSED_PUT] =
        "INSERT INTO refused(session, serial) VALUES (?1, ?2)"
        " ON CONFLICT (session) DO UPDATE SET serial = excluded.serial"
        " WHERE excluded.serial > serial",
    [META_FORGOTTEN_GET] =
        "SELECT 1 FROM forgotten WHERE session = ?1 AND serial = ?2",
    [META_FORGOTTEN_INSERT] =
        "INSERT INTO forgotten(session, serial, mark) VALUES (?1, ?2, ?3)",
    [META_FORGOTTEN_FIRST] = "SELECT session, serial FROM forgotten"
                             " WHERE mark < ?1 ORDER BY mark LIMIT 1",
    [META_FORGOTTEN_DELETE] =
        "DELETE FROM forgotten WHERE session = ?1 AND serial = ?2",
    [META_SESSION_ALL] =
        "SELECT id, coalesce((SELECT max(acked) FROM result"
        " WHERE session = id), 0), coalesce((SELECT max(sequence) FROM result"
        " WHERE session = id), 0) FROM session ORDER BY id",
    [META_SESSION_INSERT] = "INSERT INTO session(id, opened_ns, host)"
                            " VALUES (?1, ?2, ?3)",
    [META_SESSION_DELETE] = "DELETE FROM session WHERE id = ?1",
    [META_GONE_GET] = "SELECT 1 FROM gone_session WHERE id IN (?1, ?2)",
    [META_GONE_INSERT] = "INSERT INTO gone_session(id) VALUES (?1)",
    [META_GONE_LIMITS] = "SELECT count(*), min(id) FROM gone_session"
                         " WHERE id BETWEEN ?1 AND ?2",
    [META_GONE_DELETE] = "DELETE FROM gone_session WHERE id = ?1",
    [META_ORPHAN_INSERT] = "INSERT INTO orphan(number, ino) VALUES (?1, ?2)",
    /* An expired session in its grace period (sessions.h) is a row of `meta`:
     * the key "expired:ID", and the next orphan number at the time. */
    [META_EXPIRED_INSERT] =
        "INSERT OR REPLACE INTO meta(key, value) VALUES ('expired:' || ?1, ?2)",
    [META_EXPIRED_DELETE] = "DELETE FROM meta WHERE key = 'expired:' || ?1",
    [META_EXPIRED_ANY] =
        "SELECT 1 FROM meta WHERE key > 'expired:' AND key < 'expired;'",
    [META_ORPHAN_DELETE] = "DELETE FROM orphan WHERE number = ?1",
    [META_RANGE_LEASE_OTHERS] = META_RANGE_LEASES_OF_OTHERS,
    [META_RANGE_LEASE_COUNT] = "SELECT count(*) FROM file_lock"
                               " WHERE ino = ?1 AND kind = -1 AND session = ?2",
    [META_RANGE_LEASE_INSERT] =
        "INSERT INTO file_lock SELECT ?1, -1, ?2, coalesce(max(owner), 0) + 1,"
        " ?3, ?4, ?5, ?6 FROM file_lock WHERE ino = ?1 AND kind = -1",
    [META_RANGE_LEASE_DELETE] =
        "DELETE FROM file_lock"
        " WHERE ino = ?1 AND kind = -1 AND session = ?2",
    [META_FILE_LOCK_LEASE] = "SELECT session FROM file_lock"
                             " WHERE ino = ?1 AND kind = 2",
    /* ?1..?8 are the columns of the table, here and in the next ones. */
    [META_FILE_LOCK_OTHER] = META_FILE_LOCK_CONFLICT,
    [META_FILE_LOCK_COUNT] = "SELECT count(*) FROM file_lock WHERE ino = ?1",
    [META_FILE_LOCK_FOREIGN] = "SELECT session FROM file_lock"
                               " WHERE ino = ?1 AND (kind < 3 OR ?3)"
                               " AND session <> ?2 LIMIT 1",
    [META_FILE_LOCK_SPLIT] =
        "INSERT INTO file_lock SELECT ino, kind, session, owner, ?6 + 1, last,"
        " type, pid FROM file_lock WHERE " OWN_FILE_LOCK
        " AND first <= ?6 AND last > ?6",
    [META_FILE_LOCK_CUT] =
        "UPDATE file_lock SET last = ?5 - 1"
        " WHERE " OWN_FILE_LOCK " AND first < ?5 AND last >= ?5",
    [META_FILE_LOCK_DELETE] = "DELETE FROM file_lock WHERE " OWN_FILE_LOCK
                              " AND first BETWEEN ?5 AND ?6",
    [META_FILE_LOCK_NEXT] =
        "SELECT min(?5, coalesce(min(first), ?5)),"
        " max(?6, coalesce(max(last), ?6)) FROM file_lock"
        " WHERE " OWN_FILE_LOCK
        " AND type = ?7 AND (last = ?5 - 1 OR first = ?6 + 1)",
    [META_FILE_LOCK_INSERT] =
        "INSERT INTO file_lock VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)",
    [META_FILE_LOCK_TAKE] =
        "INSERT INTO file_lock SELECT ?1, 2, ?2, 0, 0, 0, 2, 0"
        " WHERE NOT EXISTS (SELECT 1 FROM file_lock WHERE ino = ?1"
        " AND (kind = 2 OR (kind < 2 AND session <> ?2)))"
        " AND coalesce(?2 = (SELECT session FROM file_lock WHERE ino = ?1"
        " AND kind > 2 ORDER BY pid LIMIT 1), 1)",
    [META_FILE_LOCK_RELEASE] = "DELETE FROM file_lock"
                               " WHERE ino = ?1 AND kind = 2 AND session = ?2",
    [META_FILE_LOCK_END] = "DELETE FROM file_lock WHERE session = ?1",
    [META_LOCK_WAIT_EARLIER] = META_LOCK_WAIT_CONFLICT,
    [META_LOCK_WAIT_INSERT] =
        "INSERT INTO file_lock SELECT ?1, ?2 + 3, ?3, ?4, ?5, ?6, ?7,"
        " coalesce(max(pid), 0) + 1 FROM file_lock WHERE ino = ?1 AND kind > 2"
        " ON CONFLICT DO UPDATE SET last = ?6, type = ?7",
    [META_LOCK_WAIT_DELETE] =
        "DELETE FROM file_lock WHERE ino = ?1 AND kind = ?2 + 3"
        " AND session = ?3 AND owner = ?4 AND first = ?5",
    [META_LOCK_WAIT_DELETE_ALL] =
        "DELETE FROM file_lock WHERE ino = ?1 AND kind > 2 AND session = ?2",
    [META_LOCK_WAIT_ANY_READY] =
        "SELECT 1 FROM file_lock w WHERE ino = ?1 AND kind > 2"
        " AND " META_LOCK_WAIT_IS_READY,
    [META_LOCK_WAIT_FILES] =
        "SELECT DISTINCT ino FROM file_lock WHERE kind > 2",
    [META_MAP_GET] = "SELECT version, map FROM cluster_map WHERE id = 1",
    [META_MAP_PUT] = "INSERT OR REPLACE INTO cluster_map(id, version, map)"
                     " VALUES (1, ?1, ?2)",
    [META_TXN_ALL] = "SELECT number, state, session, sequence, acked FROM txn"
                     " ORDER BY number",
    [META_TXN_GET] = "SELECT parts FROM txn WHERE number = ?1",
    [META_TXN_INSERT] =
        "INSERT INTO txn(number, state, session, sequence, acked, parts)"
        " VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
    [META_TXN_PUT] = "UPDATE txn SET state = ?2 WHERE number = ?1",
    [META_TXN_DELETE] = "DELETE FROM txn WHERE number = ?1",
    [META_INTENT_GET] = "SELECT prepare FROM intent WHERE coordinator = ?1"
                        " AND number = ?2 AND part = ?3",
    [META_INTENT_INSERT] =
        "INSERT INTO intent(coordinator, number, part, prepare)"
        " VALUES (?1, ?2, ?3, ?4)",
    [META_INTENT_DELETE] = "DELETE FROM intent WHERE coordinator = ?1"
                           " AND number = ?2 AND part = ?3",
    [META_LOCK_ALL] = "SELECT ino, name, coordinator, number, part FROM lock"
                      " ORDER BY ino, name",
    [META_LOCK_INSERT] =
        "INSERT INTO lock(ino, coordinator, number, part, name)"
        " VALUES (?1, ?2, ?3, ?4, ?5)",
    [META_LOCK_DELETE] = "DELETE FROM lock WHERE coordinator = ?1"
                         " AND number = ?2 AND part = ?3",
    [META_TOMBSTONE_GET] = "SELECT 1 FROM tombstone WHERE coordinator = ?1"
                           " AND number = ?2 AND part = ?3",
    [META_TOMBSTONE_INSERT] =
        "INSERT OR IGNORE INTO tombstone(coordinator, number, part)"
        " VALUES (?1, ?2, ?3)",
    [META_TOMBSTONE_TRIM] =
        "DELETE FROM tombstone WHERE coordinator = ?1 AND number < ?2",
    [META_MARK_GET] = "SELECT low FROM mark WHERE coordinator = ?1",
    [META_MARK_PUT] = "INSERT INTO mark(coordinator, low) VALUES (?1, ?2)"
                      " ON CONFLICT (coordinator) DO UPDATE"
                      " SET low = excluded.low",
    [META_EXTRA_GET] =
        "SELECT version_offset, draft FROM inode_extra WHERE ino = ?1",
    [META_EXTRA_PUT] = INSERT_EXTRA
    ") VALUES (?1, ?2, ?3, x'')"
    " ON CONFLICT (ino) DO UPDATE SET version_offset = ?2, draft = ?3",
    [META_INODE_GET_ANNOTATED] =
        "SELECT length(annotation), inode.*"
        " FROM inode LEFT JOIN inode_extra USING (ino) WHERE ino = ?1",
    [META_EXTRA_IS_ANNOTATED] =
        "SELECT 1 WHERE ?2 ="
        " coalesce((SELECT annotation FROM inode_extra WHERE ino = ?1), x'')",
    [META_EXTRA_ANNOTATE] =
        INSERT_EXTRA ") VALUES (?1, 0, 0, ?2)"
                     " ON CONFLICT (ino) DO UPDATE SET annotation = ?2",
    [META_EXTRA_KEEP_VERSION] = INSERT_EXTRA
    ") VALUES (?1, ?2, 0, x'')"
    " ON CONFLICT (ino) DO UPDATE SET version_offset = version_offset + ?2",
    [META_EXTRA_CHANGE_DRAFT] =
        "UPDATE inode_extra SET draft = ?3 WHERE ino = ?1 AND draft = ?2",
    [META_EXTRA_DELETE] = "DELETE FROM inode_extra WHERE ino = ?1",
    [META_CUT_NEXT] = META_CUT_QUERY,
    [META_CUT_INSERT] = "INSERT INTO cut(ino, end, start) VALUES (?1, ?2, ?3)",
    [META_CUT_DELETE] = "DELETE FROM cut WHERE ino = ?1 AND end = ?2",
    [META_CUT_COUNT] = "SELECT count(*), max(offset) FROM (SELECT offset"
                       " FROM extent WHERE ino = ?1 AND offset >= ?2"
                       " AND offset < ?3 ORDER BY offset LIMIT ?4)",
    [META_REGION_INSERT] =
        "INSERT OR IGNORE INTO rewrite_region(ino, number) VALUES (?1, ?2)",
    [META_REGION_DELETE] = "DELETE FROM rewrite_region WHERE ino = ?1",
    [META_LOAN_INSERT] = "INSERT INTO loan VALUES (?1, ?2, ?3, ?4)",
    [META_LOAN_RENEW] = "UPDATE loan SET number = ?4"
                        " WHERE session = ?1 AND serial = ?2 AND borrower = ?3",
    [META_LOAN_DELETE] = "DELETE FROM loan WHERE session = ?1 AND serial = ?2"
                         " AND borrower = ?3 AND number = ?4",
    [META_LOAN_REFUSE] =
        "INSERT INTO refused_loan VALUES (?1, ?2)"
        " ON CONFLICT (owner) DO UPDATE SET number = ?2 WHERE number < ?2",
    [META_LOAN_IS_REFUSED] = META_LOAN_REFUSAL,
    [META_XATTR_VALUE_GET] = META_XATTR_LONG_VALUE,
    [META_XATTR_VALUE_INSERT] =
        "INSERT INTO xattr_value(ino, name, value) VALUES (?1, ?2, ?3)",
    [META_XATTR_VALUE_DELETE] =
        "DELETE FROM xattr_value WHERE ino = ?1 AND name = ?2",
    [META_XATTR_VALUE_DELETE_ALL] = "DELETE FROM xattr_value WHERE ino = ?1",
    [META_EXTENT_PACK] =
        "UPDATE extent SET session = ?4, serial = ?5, object_offset = ?6,"
        " data = NULL WHERE ino = ?1 AND offset = ?2 AND length = ?3"
        " AND session = 0",
    [META_INLINE_GET] = META_INLINE_BYTES,
    [META_INLINE_INSERT] =
        "INSERT INTO inline_data(ino, offset, data) VALUES (?1, ?2, ?3)",
    [META_INLINE_CUT] =
        "UPDATE inline_data SET data = substr(data, 1, ?3 - offset)"
        " WHERE ino = ?1 AND offset = ?2",
    [META_INLINE_SPLIT] =
        "INSERT INTO inline_data(ino, offset, data)"
        " SELECT ino, ?3, substr(data, ?3 - offset + 1) FROM inline_data"
        " WHERE ino = ?1 AND offset = ?2",
    [META_INLINE_DELETE] = "DELETE FROM inline_data"
                           " WHERE ino = ?1 AND offset >= ?2 AND offset < ?3",
    [META_INLINE_UPGRADE_GET] = "SELECT ino, offset FROM inline_upgrade",
    [META_INLINE_UPGRADE_NEXT] =
        "SELECT ino, offset FROM extent WHERE (ino, offset) >= (?1, ?2)"
        " ORDER BY ino, offset LIMIT 1 OFFSET ?3",
    [META_INLINE_UPGRADE_COPY] =
        "INSERT INTO inline_data(ino, offset, data) SELECT ino, offset, data"
        " FROM extent WHERE " LONG_IN_ROW " ORDER BY ino, offset",
    [META_INLINE_UPGRADE_CLEAR] =
        "UPDATE extent SET data = NULL WHERE " LONG_IN_ROW,
    [META_INLINE_UPGRADE_PUT] =
        "UPDATE inline_upgrade SET ino = ?1, offset = ?2",
    [META_INLINE_UPGRADE_END] = "DELETE FROM inline_upgrade",
    [META_OBJECT_INSERT_BORN] =
        "INSERT INTO object(session, serial, size, k, m, unit, missing, live,"
        " born) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
    /* The actions of ChangeHold: ?1 id, ?2 ms, ?3 a new mark, ?4 stamp. */
    [META_HOLD_OPEN] = "INSERT INTO hold SELECT ?3, ?1, NULL, ?2, ?3, 0"
                       " WHERE NOT EXISTS (SELECT 1 FROM hold WHERE id = ?1)",
    [META_HOLD_RENEW] = "UPDATE hold SET left_ms = ?2, stamp = ?3"
                        " WHERE id = ?1 AND left_ms > 0 AND sealed IS NULL",
    [META_HOLD_SEAL] =
        "UPDATE hold SET left_ms = ?2, stamp = ?3,"
        " sealed = coalesce(sealed, ?3) WHERE id = ?1 AND left_ms > 0",
    [META_HOLD_SUPERSEDE] =
        "UPDATE hold SET left_ms = 0 WHERE sealed < (SELECT number FROM hold"
        " WHERE id = ?1 AND left_ms > 0 AND sealed IS NOT NULL)",
    [META_HOLD_END] = "UPDATE hold SET left_ms = 0 WHERE id = ?1",
    [META_HOLD_END_ALL] = "UPDATE hold SET left_ms = 0",
    [META_HOLD_AGE] = "UPDATE hold SET left_ms = max(left_ms - ?2, 0),"
                      " stamp = ?3 WHERE stamp <= ?4",
    /* The newest hold on the object, if that has died at the mark ?3. */
    [META_HOLD_COVERING] =
        "SELECT number FROM hold CROSS JOIN object"
        " WHERE left_ms > 0 AND number < ?3 AND session = ?1 AND serial = ?2"
        " AND live = 0 AND (sealed IS NULL OR born <= sealed)"
        " ORDER BY number DESC LIMIT 1",
    [META_HOLD_ENDED] =
        "SELECT number FROM hold WHERE left_ms = 0 ORDER BY number LIMIT 1",
    [META_HOLD_COUNT] =
        "UPDATE hold SET size = size + ?3 * (SELECT " META_SIZE_WITH_PARITY
        " FROM object o WHERE session = ?1 AND serial = ?2) WHERE number = ?4",
    [META_HOLD_DELETE] = "DELETE FROM hold WHERE number = ?1",
    [META_KEPT_GET] = "SELECT 1 FROM kept WHERE session = ?1 AND serial = ?2",
    [META_KEPT_FIRST] = "SELECT session, serial, died FROM kept WHERE hold = ?1"
                        " ORDER BY session, serial LIMIT 1",
    [META_KEPT_INSERT] = "INSERT INTO kept(session, serial, died, hold)"
                         " VALUES (?1, ?2, ?3, ?4)",
    [META_KEPT_COUNT] = "UPDATE object SET live = live + ?3 * size"
                        " WHERE session = ?1 AND serial = ?2",
    [META_KEPT_DELETE] = "DELETE FROM kept WHERE session = ?1 AND serial = ?2",
    [META_TRASH_GET] =
        "SELECT removed_ns FROM trash WHERE ino = ?1 AND key = ?2",
    [META_TRASH_ANY] = "SELECT 1 FROM trash WHERE ino = ?1",
    [META_TRASH_INSERT] =
        "INSERT OR REPLACE INTO trash(ino, key, removed_ns, size, since_ms,"
        " until_ms) VALUES (?1, ?4, ?2, ?3, 0, 0)",
    /* A mount may commit a file's data just after its removal. */
    [META_TRASH_DATE] =
        "UPDATE trash SET since_ms = ?2, until_ms = ?3,"
        " size = coalesce((SELECT allocated FROM inode WHERE ino = ?1"
        " AND nlink = 0 AND NOT EXISTS (SELECT 1 FROM trash t WHERE t.ino = ?1"
        " AND t.key <> ?4 AND t.size > 0)), 0)"
        " WHERE ino = ?1 AND key = ?4",
    [META_TRASH_DELETE] = "DELETE FROM trash WHERE ino = ?1 AND key = ?2",
    [META_TRASH_RULE_PUT] =
        "INSERT OR REPLACE INTO trash_rule VALUES (?1, ?2, ?3, ?4)",
    [META_TRASH_RULE_DELETE] = "DELETE FROM trash_rule WHERE ino = ?1",
    [META_RETENTION_GET] = META_RETENTION_QUERY,
    [META_RETENTION_PUT] =
        "INSERT OR REPLACE INTO retention VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
    [META_RETENTION_DELETE] = "DELETE FROM retention WHERE ino = ?1",
    [META_RETENTION_DUE] = "SELECT ino FROM retention WHERE is_running"
                           " AND until_ms <= ?1 ORDER BY until_ms, ino",
};

/* An inode without a name keeps the epoch in which it lost the last one. */
#define DATE_INODE \
    ", born = iif(nlink = 0 AND ?3 = 0, born, ?30) WHERE ino = ?1"

/* ?30 is META_EPOCH_PARAMETER. */
/* NOLINTBEGIN(bugprone-suspicious-missing-comma): each entry has its index */
static const char *const dated_texts[META_STATEMENTS] = {
    [META_INODE_INSERT] =
        "INSERT OR IGNORE INTO inode(" META_INODE_COLUMNS ", born) VALUES"
        " (?1,?2,?3,?4,?5,?6,?7,?8,?9,?10,?11,?12,?13,?14,?15,?16,?17,?18,?30)",
    [META_INODE_PUT] = UPDATE_INODE DATE_INODE,
    [META_INODE_PUT_MARKED] = UPDATE_INODE SET_MARKS DATE_INODE,
    [META_DENTRY_GET] = "SELECT ino, type, cookie, born FROM dentry"
                        " WHERE parent = ?1 AND name = ?2",
    [META_DENTRY_INSERT] =
        "INSERT INTO dentry VALUES (?1, ?5, ?2, ?3, ?4, ?30)",
    [META_DENTRY_PUT] = "UPDATE dentry SET ino = ?2, type = ?3, born = ?30"
                        " WHERE parent = ?1 AND name = ?5 AND cookie = ?4",
    [META_SYMLINK_INSERT] = "INSERT INTO symlink VALUES (?1, ?2, ?30)",
    [META_XATTR_PUT] = "INSERT OR REPLACE INTO xattr VALUES (?1, ?2, ?3, ?30)",
    [META_EXTENT_BELOW] =
        "SELECT offset, length, session, serial, object_offset, born,"
        " session = 0 AND data IS NULL"
        " FROM extent WHERE ino = ?1 AND offset < ?2 ORDER BY offset DESC",
    [META_EXTENT_INSERT] =
        "INSERT INTO extent VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?30)",
    [META_EXTENT_GROWABLE] = FIND_GROWABLE " AND born = ?30",
    [META_EXTENT_SPLIT] = SPLIT_EXTENT(", born"),
    [META_EXTRA_PUT] =
        "INSERT INTO inode_extra VALUES (?1, ?2, ?3, x'', ?30) ON CONFLICT"
        " DO UPDATE SET version_offset = ?2, draft = ?3, born = ?30",
    [META_EXTRA_ANNOTATE] =
        "INSERT INTO inode_extra VALUES (?1, 0, 0, ?2, ?30) ON CONFLICT"
        " DO UPDATE SET annotation = ?2, born = ?30",
    [META_EXTRA_KEEP_VERSION] =
        "INSERT INTO inode_extra VALUES (?1, ?2, 0, x'', ?30) ON CONFLICT"
        " DO UPDATE SET version_offset = version_offset + ?2, born = ?30",
    [META_CUT_INSERT] = "INSERT INTO cut VALUES (?1, ?2, ?3, ?30)",
};
/* NOLINTEND(bugprone-suspicious-missing-comma) */

/* The text that replaces a statement's own at this level and epoch, or NULL. */
static const char *dated_text(const struct meta_db *db,
                              size_t statement,
                              int64_t epoch)
{
    if (statement == META_INODE_INSERT && meta_db_has_births(db)) {
        return "INSERT OR IGNORE INTO inode(" META_INODE_COLUMNS
               ", birth, born)"
               " VALUES (?1,?2,?3,?4,?5,?6,?7,?8,?9,?10,?11,?12,?13,?14,?15,"
               "?16,?17,?18,?19,?30)";
    }
    return epoch > 0 ? dated_texts[statement] : nullptr;
}

int meta_schema_date(struct meta_db *db)
{
    int64_t epoch = (int64_t)meta_db_epoch(db);
    int rc = 0;

    memset(db->dated, 0, sizeof db->dated);
    for (size_t i = 0; rc == 0 && i < META_STATEMENTS; i++) {
        const char *text = dated_text(db, i, epoch);

        if (text != nullptr) {
            rc = meta_sql_query(&db->writer, text, nullptr, 0, &db->dated[i]);
        }
        if (sqlite3_bind_parameter_count(db->dated[i]) ==
            META_EPOCH_PARAMETER) {
            (void)sqlite3_bind_int64(db->dated[i], META_EPOCH_PARAMETER, epoch);
        }
    }
    return rc;
}

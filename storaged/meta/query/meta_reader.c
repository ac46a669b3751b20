/* A reader's SQLite connection and its statements. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "proto/wire.h"
#include "storaged/meta/db/meta_cut.h"
#include "storaged/meta/db/meta_retention.h"
#include "storaged/meta/db/meta_xattr.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/sql/page_scrub.h"

constexpr unsigned READER_CACHE_KIB = 16384;

/* Up to ?3 objects `o` of shard ?4 after (?1, ?2) that meet the condition. With
 * a negative ?4, those of all shards. */
#define OWN_OBJECTS(condition)                                              \
    "SELECT o.session, o.serial, o.size, o.k, o.m, o.unit, o.live, r.mark," \
    " r.margin, o.missing FROM object o LEFT JOIN repair r"                 \
    " ON r.session = o.session AND r.serial = o.serial"                     \
    " WHERE (o.session, o.serial) > (?1, ?2) AND " condition                \
    " AND (o.serial >> 56 = ?4 OR ?4 < 0)" /* OBJECT_SHARD_SHIFT */         \
    " ORDER BY o.session, o.serial LIMIT ?3"

/* The pieces that a table has in the object (?1, ?2), if it has dead bytes. */
#define ON_OBJECT(table, died)                                             \
    "SELECT e.ino, e.offset, e.length, e.object_offset, o.session,"        \
    " o.serial, o.size, o.k, o.m, o.unit, o.missing, o.live, " died        \
    " FROM object o CROSS JOIN " table " e INDEXED BY " table "_object"    \
    " ON e.session = o.session AND e.serial = o.serial AND e.session <> 0" \
    " WHERE o.session = ?1 AND o.serial = ?2 AND o.live < o.size"

#define IS_KEPT                                            \
    "EXISTS (SELECT 1 FROM kept WHERE session = o.session" \
    " AND serial = o.serial)"

static const char *const reader_texts[READ_STATEMENTS] = {
    [READ_BEGIN] = "BEGIN",
    [READ_END] = "COMMIT",
    [READ_INODE] = "SELECT * FROM inode WHERE ino = ?1",
    [READ_LOOKUP] =
        "SELECT (SELECT p.lease FROM inode AS p WHERE p.ino = ?1), d.cookie,"
        " i.* FROM dentry AS d LEFT JOIN inode AS i ON i.ino = d.ino"
        " WHERE d.parent = ?1 AND d.name = ?2",
    [READ_ENTRY] = "SELECT ino, type, cookie FROM dentry"
                   " WHERE parent = ?1 AND name = ?2",
    [READ_NAMES_BEFORE] = "SELECT name FROM dentry WHERE parent = ?1"
                          " AND name < ?2 ORDER BY name DESC",
    [READ_NAMES_AFTER] = "SELECT name FROM dentry WHERE parent = ?1"
                         " AND name > ?2 ORDER BY name",
    [READ_DIR] = "SELECT name, ino, cookie, type FROM dentry"
                 " INDEXED BY dentry_cookie"
                 " WHERE parent = ?1 AND cookie > ?2 ORDER BY cookie LIMIT ?3",
    [READ_DIR_PLUS] =
        "SELECT d.name, d.ino, d.cookie, d.type, i.* FROM dentry AS d"
        " INDEXED BY dentry_cookie LEFT JOIN inode AS i ON i.ino = d.ino"
        " WHERE d.parent = ?1 AND d.cookie > ?2 ORDER BY d.cookie LIMIT ?3",
    [READ_SYMLINK] = "SELECT target FROM symlink WHERE ino = ?1",
    [READ_XATTR] = "SELECT value FROM xattr WHERE ino = ?1 AND name = ?2",
    [READ_XATTR_NAMES] = "SELECT name FROM xattr WHERE ino = ?1 ORDER BY name",
    [READ_LOCK_WAIT] = META_LOCK_WAIT_CONFLICT,
    /* As META_FILE_LOCK_CONFLICT, but a mount's own lock must not hide another
     * mount's on the same byte: see client/fs/fs_database.c. */
    [READ_FILE_LOCK] =
        "SELECT session, owner, type, first, last, pid FROM file_lock"
        " WHERE ino = ?1 AND kind = ?2 AND first <= ?6 AND last >= ?5"
        " AND (session <> ?3 OR owner <> ?4) AND (type = 2 OR ?7 = 2)"
        " ORDER BY first, session = ?3 LIMIT 1",
    [READ_RANGE_LEASES] = META_RANGE_LEASES_OF_OTHERS,
    [READ_FILE_LOCK_LEASE] = "SELECT session FROM file_lock"
                             " WHERE ino = ?1 AND kind = 2 AND session <> ?2",
    [READ_LOCK_COUNT] =
        "SELECT (SELECT count(*) FROM file_lock WHERE session = ?1) +"
        " (SELECT count(*) FROM inode WHERE lease = ?1 AND lease <> 0)",
    [READ_EXTENTS] =
        "SELECT offset, length, session, serial, object_offset, data"
        " FROM extent WHERE ino = ?1 AND offset >= coalesce("
        "(SELECT e.offset FROM extent AS e WHERE e.ino = ?1 AND e.offset <= ?2"
        " ORDER BY e.offset DESC LIMIT 1), ?2) AND offset + length > ?2"
        " ORDER BY offset LIMIT ?3",
    [READ_OBJECT] = "SELECT size, k, m, unit, missing FROM object"
                    " WHERE session = ?1 AND serial = ?2",
    [READ_ORPHANS] = "SELECT number, ino FROM orphan WHERE number > ?1"
                     " ORDER BY number LIMIT ?2",
    [READ_EXPIRED] = "SELECT CAST(substr(key, 9) AS INTEGER), value FROM meta"
                     " WHERE key > 'expired:' AND key < 'expired;'",
    [READ_GARBAGE] = "SELECT session, serial FROM object"
                     " INDEXED BY object_garbage WHERE live = 0"
                     " AND (session, serial) > (?1, ?2)"
                     " ORDER BY session, serial LIMIT ?3",
    [READ_OBJECTS] = OWN_OBJECTS("o.live > 0"),
    [READ_ALL_NAMES] = "SELECT parent, name, ino FROM dentry"
                       " WHERE (parent, name) > (?1, ?2) ORDER BY parent, name",
    [READ_DIRECTORIES] =
        "SELECT ino, parent FROM inode"
        " WHERE ino > ?1 AND (mode & 61440) = 16384 ORDER BY ino LIMIT ?2",
    [READ_REPAIRS] =
        "SELECT o.session, o.serial, o.size, o.k, o.m, o.unit, o.live, r.mark,"
        " r.margin, o.missing"
        " FROM repair r INDEXED BY repair_order CROSS JOIN object o"
        " ON r.session = o.session AND r.serial = o.serial"
        " WHERE (r.margin, r.session, r.serial) > (?1, ?2, ?3) AND r.mark < ?5"
        " ORDER BY r.margin, r.session, r.serial LIMIT ?4",
    [READ_MARKED_SINCE] =
        "SELECT o.session, o.serial, o.size, o.k, o.m, o.unit, o.live, r.mark,"
        " r.margin, o.missing FROM repair r CROSS JOIN object o"
        " ON r.session = o.session AND r.serial = o.serial WHERE r.mark >= ?1",
    [READ_LAYOUT] = "SELECT layout, pass FROM counter",
    [READ_SPARSE] = "SELECT session, serial FROM object"
                    " INDEXED BY object_sparse WHERE " META_IS_SPARSE
                    " AND (session, serial) > (?1, ?2)"
                    " ORDER BY session, serial LIMIT ?3",
    /* Each piece is followed by its object. */
    [READ_ON_OBJECT] =
        ON_OBJECT("extent", "0") " UNION ALL " ON_OBJECT("old_extent",
                                                         "e.died") " LIMIT ?3",
    [READ_PIECES] =
        "SELECT e.ino, e.offset, e.length, e.object_offset, o.session,"
        " o.serial, o.size, o.k, o.m, o.unit, o.missing, o.live"
        " FROM extent e LEFT JOIN object o"
        " ON o.session = e.session AND o.serial = e.serial"
        " WHERE e.ino = ?1 AND e.offset >= ?2 ORDER BY e.offset LIMIT ?3",
    [READ_REWRITE_QUEUE] = "SELECT ino, why, mark FROM rewrite WHERE ino > ?1"
                           " ORDER BY ino LIMIT 1",
    [READ_NEXT_OBJECT] = "SELECT next_object FROM counter",
    [READ_NEXT_MARK] = "SELECT next_mark FROM counter",
    [READ_HELD] = "SELECT live > 0, EXISTS (SELECT 1 FROM repair AS r"
                  " WHERE r.session = ?1 AND r.serial = ?2)"
                  " FROM object WHERE session = ?1 AND serial = ?2",
    [READ_REFUSED] =
        "SELECT 1 FROM refused WHERE session = ?1 AND serial >= ?2",
    [READ_KEPT_UNTIL] = "SELECT value FROM meta WHERE key = 'kept_until'",
    [READ_SESSIONS] = "SELECT id FROM session ORDER BY id",
    [READ_NEXT_SESSION] = "SELECT next_session FROM counter",
    [READ_HIGHEST_SESSION] = "SELECT max(id) FROM (SELECT id FROM session"
                             " UNION ALL SELECT id & ?1 FROM gone_session"
                             " UNION ALL SELECT gone_below - 1 FROM counter)"
                             " WHERE id BETWEEN 0 AND ?1 - ?1 / 8",
    [READ_MAP] = "SELECT map FROM cluster_map WHERE id = 1",
    [READ_STATS] = "SELECT n_inodes, n_objects, applied,"
                   " (SELECT count(*) FROM object INDEXED BY object_garbage"
                   "  WHERE live = 0),"
                   " (SELECT count(*) FROM session) - (SELECT count(*) FROM"
                   "  meta WHERE key > 'dormant:' AND key < 'dormant;'),"
                   " (SELECT count(*) FROM repair),"
                   " (SELECT count(*) FROM repair WHERE margin <= 0),"
                   " (SELECT min(margin) FROM repair),"
                   " (SELECT count(*) FROM repair WHERE margin < 0),"
                   " CASE pass WHEN 0 THEN layout ELSE 0 END,"
                   " (SELECT count(*) FROM inode INDEXED BY inode_lease"
                   "  WHERE lease <> 0),"
                   " (SELECT count(*) FROM object INDEXED BY object_sparse"
                   "  WHERE " META_IS_SPARSE "),"
                   " (SELECT count(*) FROM rewrite) FROM counter",
    [READ_POLICY] = "SELECT k, m FROM object WHERE (k, m) > (?1, ?2)"
                    " ORDER BY k, m LIMIT 1",
    [READ_LOCK_INODE] = "SELECT 1 FROM lock WHERE ino = ?1 AND name = x''",
    [READ_LOCK_NAME] = "SELECT 1 FROM lock WHERE ino = ?1 AND name = ?2",
    [READ_LOCK_BELOW] =
        "SELECT 1 FROM lock WHERE ino = ?1 AND name > x'' LIMIT 1",
    [READ_TXNS] = "SELECT number, state, session, sequence, parts FROM txn"
                  " ORDER BY number",
    [READ_INTENTS] = "SELECT coordinator, number, part FROM intent"
                     " WHERE coordinator <> ?1"
                     " ORDER BY coordinator, number, part",
    [READ_SLOTS] = META_SLOTS_QUERY,
    [READ_NEXT_EXTRA] = "SELECT ino, length(annotation) FROM inode_extra"
                        " WHERE ino >= ?1 ORDER BY ino LIMIT 1",
    [READ_INFO] =
        "SELECT version_offset, annotation, inode.*"
        " FROM inode LEFT JOIN inode_extra USING (ino) WHERE ino = ?1",
    /* A range scan of the primary key, which the caller ends. */
    [READ_BY_NAME] =
        "SELECT x.version_offset, x.annotation, d.name, d.ino, d.type, i.*"
        " FROM dentry AS d LEFT JOIN inode AS i ON i.ino = d.ino"
        " LEFT JOIN inode_extra AS x ON x.ino = d.ino"
        " WHERE d.parent = ?1 AND d.name >= ?2 ORDER BY d.name",
    [READ_COSTLY_LOANS] =
        "SELECT l.session, l.serial, l.borrower, l.number FROM loan l"
        " CROSS JOIN object o ON o.session = l.session AND o.serial = l.serial"
        " WHERE (l.session, l.serial, l.borrower) > (?1, ?2, ?3)"
        " AND o.size > 2 * (o.live - o.size * (SELECT count(*) FROM loan"
        " WHERE session = l.session AND serial = l.serial))"
        " ORDER BY l.session, l.serial, l.borrower LIMIT ?4",
    [READ_LOAN] = "SELECT 1 FROM loan"
                  " WHERE session = ?1 AND serial = ?2 AND borrower = ?3",
    [READ_LOAN_REFUSAL] = META_LOAN_REFUSAL,
    [READ_CUT] = META_CUT_QUERY,
    [READ_CUT_FILE] =
        "SELECT ino, start FROM cut WHERE ino > ?1 ORDER BY ino, end LIMIT 1",
    [READ_REGION] = "SELECT number FROM rewrite_region WHERE ino = ?1"
                    " AND number >= ?2 ORDER BY number LIMIT 1",
    [READ_XATTR_VALUE] = META_XATTR_LONG_VALUE,
    [READ_INLINE] = META_INLINE_BYTES,
    [READ_INLINE_QUEUE] =
        "SELECT e.ino, e.offset, e.length, e.serial, e.object_offset,"
        " i.data_version, i.policy, i.parent, i.ctime"
        " FROM inline_data d INDEXED BY inline_data_extent"
        " CROSS JOIN extent e ON e.ino = d.ino AND e.offset = d.offset"
        " CROSS JOIN inode i ON i.ino = d.ino"
        " WHERE (d.ino, d.offset) > (?1, ?2) ORDER BY d.ino, d.offset LIMIT ?3",
    [READ_INLINE_OF_FILE] =
        "SELECT e.ino, e.offset, e.length, e.serial, e.object_offset,"
        " i.data_version, i.policy, i.parent, i.ctime, e.data"
        " FROM (SELECT offset FROM inline_data WHERE ino = ?1"
        "  UNION ALL SELECT offset FROM extent WHERE ino = ?1"
        "  AND offset >= ?2 AND offset < ?3 AND length(data) <= ?4) d"
        " CROSS JOIN extent e ON e.ino = ?1 AND e.offset = d.offset"
        " CROSS JOIN inode i ON i.ino = ?1",
    [READ_INLINE_UPGRADE] = "SELECT 1 FROM inline_upgrade",
    [READ_NEXT_LIVE] =
        "SELECT session, serial FROM object WHERE (session, serial) > (?1, ?2)"
        " AND live > 0 ORDER BY session, serial LIMIT 1",
    [READ_TRASH_TOTAL] = "SELECT n, size FROM trash_total",
    [READ_RETENTION] = META_RETENTION_QUERY,
    [READ_RETENTION_END] = "SELECT until_ms, ino FROM retention"
                           " WHERE is_running ORDER BY until_ms",
    [READ_HOLDS] = "SELECT max(stamp), min(left_ms), max(left_ms), total(size),"
                   " max(id = 0 AND left_ms > 0) FROM hold",
    [READ_IS_COVERED] = "SELECT 1 FROM hold CROSS JOIN object"
                        " WHERE left_ms > 0 AND session = ?1 AND serial = ?2"
                        " AND (?3 OR sealed IS NULL OR born <= sealed)",
    [READ_IS_KEPT] = "SELECT 1 FROM kept WHERE session = ?1 AND serial = ?2",
    [READ_KEPT_AFTER] = "SELECT session, serial, died FROM kept WHERE "
                        "(session, serial) > (?1, ?2)"
                        " ORDER BY session, serial LIMIT ?3",
    [READ_USED_OBJECTS] = OWN_OBJECTS("o.live > 0 AND NOT " IS_KEPT),
    [READ_REPAIR_STATS] =
        "SELECT count(*), sum(margin <= 0), min(margin), sum(margin < 0)"
        " FROM repair o WHERE margin >= 0 OR NOT " IS_KEPT,
};

/* The tables that an old schema lacks count as empty. A damaged database can
 * thus be read, although it may be impossible to migrate it. */
static int prepare_old(struct meta_sql *sql)
{
    const char *texts[READ_STATEMENTS];

    for (size_t i = 0; i < READ_STATEMENTS; i++) {
        sqlite3_stmt *trial = nullptr;
        int code = sqlite3_prepare_v2(sql->handle, reader_texts[i], -1, &trial,
                                      nullptr);

        texts[i] = code == SQLITE_ERROR ? "SELECT ?9 WHERE 0" : reader_texts[i];
        (void)sqlite3_finalize(trial);
    }
    return meta_sql_prepare(sql, texts, READ_STATEMENTS);
}

int meta_reader_open(struct meta_db *db, struct meta_reader **ret_reader)
{
    struct meta_reader *reader = calloc(1, sizeof *reader);
    uint32_t level;
    int rc;

    if (reader == nullptr) {
        return -ENOMEM;
    }
    reader->db = db;
    rc = meta_db_connect(db, READER_CACHE_KIB, &reader->sql);
    if (rc == 0) {
        rc = meta_migrate_read_level(&reader->sql, &level);
    }
    if (rc == 0) {
        reader->is_old = level < FEATURE_LEVEL_FLOOR;
        rc = reader->is_old ? prepare_old(&reader->sql)
                            : meta_sql_prepare(&reader->sql, reader_texts,
                                               READ_STATEMENTS);
    }
    if (rc != 0) {
        rc = meta_migrate_classify(&reader->sql, rc);
        meta_reader_close(reader);
        return page_scrub_probe(db->path) == -EBADMSG ? -EREMCHG : rc;
    }
    *ret_reader = reader;
    return 0;
}

bool meta_reader_is_old(const struct meta_reader *reader)
{
    return reader->is_old;
}

void meta_reader_close(struct meta_reader *reader)
{
    if (reader != nullptr) {
        meta_sql_close(&reader->sql);
        free(reader);
    }
}

sqlite3_stmt *meta_reader_statement(struct meta_reader *reader,
                                    enum reader_statement which,
                                    const int64_t values[],
                                    size_t n)
{
    sqlite3_stmt *found = reader->sql.statements[which];

    if (reader->snapshot != 0 && reader->views[which] != nullptr) {
        found = reader->views[which];
        (void)sqlite3_bind_int64(found, READ_SNAPSHOT_PARAMETER,
                                 (int64_t)reader->snapshot);
    }
    meta_sql_bind(found, values, n);
    return found;
}

int meta_reader_integer(struct meta_reader *reader,
                        enum reader_statement which,
                        const int64_t values[],
                        size_t n,
                        uint64_t *ret_value)
{
    sqlite3_stmt *row = meta_reader_statement(reader, which, values, n);
    int rc = meta_sql_row(row);

    if (rc == 0 && ret_value != nullptr) {
        *ret_value = meta_sql_u64(row, 0);
    }
    (void)sqlite3_reset(row);
    return rc;
}

int meta_reader_inode(struct meta_reader *reader,
                      uint64_t ino,
                      struct meta_inode *ret_inode)
{
    sqlite3_stmt *row =
        meta_reader_statement(reader, READ_INODE, SQL_VALUES(ino));
    int rc = reader->is_running ? meta_reader_check_home(reader, ino) : 0;

    if (rc == 0) {
        rc = meta_sql_row(row);
    }
    if (rc == 0) {
        meta_inode_from_row(row, 0, ret_inode);
        (void)sqlite3_reset(row);
    }
    return rc;
}

/* One query covers the consecutive inodes of a listing that have none. */
static int has_annotation(struct meta_reader *reader,
                          uint64_t ino,
                          bool *ret_has)
{
    const int64_t key = (int64_t)ino;
    sqlite3_stmt *row;
    int rc;

    *ret_has = false;
    if (!meta_reader_covers(reader, ino) ||
        (reader->is_running && key >= reader->plain_first &&
         key < reader->plain_end)) {
        return 0;
    }
    row = meta_reader_statement(reader, READ_NEXT_EXTRA, &key, 1);
    rc = meta_sql_row(row);
    if (rc != 0 && rc != -ENOENT) {
        return rc;
    }
    reader->plain_first = key;
    reader->plain_end = rc == 0 ? sqlite3_column_int64(row, 0) : INT64_MAX;
    *ret_has =
        rc == 0 && reader->plain_end == key && sqlite3_column_int(row, 1) != 0;
    (void)sqlite3_reset(row);
    return 0;
}

int meta_reader_attr(struct meta_reader *reader,
                     Gabion__Attr **attr,
                     const struct meta_inode *inode)
{
    struct meta_inode complete = *inode;
    int rc = has_annotation(reader, inode->ino, &complete.has_annotation);

    if (rc != 0) {
        return rc;
    }
    *attr = meta_inode_attr(&complete);
    return *attr != nullptr ? 0 : -ENOMEM;
}

int meta_reader_entry(struct meta_reader *reader,
                      uint64_t parent,
                      const ProtobufCBinaryData *name,
                      struct meta_inode *ret_inode)
{
    sqlite3_stmt *row =
        meta_reader_statement(reader, READ_ENTRY, SQL_VALUES(parent));
    int rc;

    meta_sql_bind_bytes(row, 2, name->data, name->len);
    rc = meta_sql_row(row);
    if (rc == 0) {
        *ret_inode = (struct meta_inode){
            .ino = meta_sql_u64(row, 0),
            .mode = (uint32_t)sqlite3_column_int64(row, 1),
        };
        (void)sqlite3_reset(row);
    }
    return rc;
}

bool meta_reader_is_leased(const struct meta_inode *inode, uint64_t session)
{
    return inode->lease != 0 && inode->lease != session;
}

int meta_reader_check_lease(struct meta_reader *reader,
                            const struct meta_inode *inode,
                            uint64_t session)
{
    return meta_reader_check_bytes(reader, inode, session, BYTE_SET_ALL);
}

/* A reader without a session caches nothing, and the cluster's own jobs are
 * such readers. They see what is committed, as after the end of the holder's
 * session. Errors: -ENOENT the holder is not dormant */
static int pass_dormant(struct meta_reader *reader, uint64_t holder)
{
    int64_t unused;

    return meta_sql_fetch(&reader->sql,
                          "SELECT 1 FROM meta WHERE key = 'dormant:' || ?1",
                          SQL_VALUES(holder), &unused);
}

int meta_reader_check_bytes(struct meta_reader *reader,
                            const struct meta_inode *inode,
                            uint64_t session,
                            struct byte_set bytes)
{
    const int64_t values[] = { (int64_t)inode->ino, (int64_t)session, 0 };
    uint64_t holder = inode->lease;
    int rc = 0;

    if (holder == META_LEASE_RANGES) {
        rc = meta_range_lease_find(
            meta_reader_statement(reader, READ_RANGE_LEASES, values, 3), bytes,
            &holder);
    }
    if (rc != 0 || holder == 0 || holder == session) {
        return rc;
    }
    rc = session == 0 && holder == inode->lease ? pass_dormant(reader, holder)
                                                : -ENOENT;
    if (rc != -ENOENT) {
        return rc;
    }
    reader->leased =
        (struct meta_lease_conflict){ .ino = inode->ino, .holder = holder };
    return -EINPROGRESS;
}

struct meta_lease_conflict meta_reader_take_conflict(struct meta_reader *reader)
{
    struct meta_lease_conflict leased = reader->leased;

    reader->leased = (struct meta_lease_conflict){ 0 };
    return leased;
}

uint64_t meta_reader_epoch(const struct meta_reader *reader)
{
    return atomic_load(&reader->db->locks.epoch);
}

bool meta_reader_saw_no_locks(const struct meta_reader *reader, uint64_t epoch)
{
    return epoch % 2 == 0 && epoch == meta_reader_epoch(reader);
}

int meta_reader_run(struct meta_reader *reader,
                    reader_body body,
                    reader_body check,
                    const void *request,
                    void *reply)
{
    return meta_reader_run_in(reader, 0, body, check, request, reply);
}

/* SQLite ends a transaction in which the disk has failed. */
static bool is_in_transaction(const struct meta_reader *reader)
{
    return sqlite3_get_autocommit(reader->sql.handle) == 0;
}

int meta_reader_run_in(struct meta_reader *reader,
                       uint64_t snapshot,
                       reader_body body,
                       reader_body check,
                       const void *request,
                       void *reply)
{
    uint64_t epoch = meta_reader_epoch(reader);
    int rc = meta_sql_run(reader->sql.statements[READ_BEGIN]);
    int end_rc;

    if (rc != 0) {
        return rc;
    }
    rc = meta_slots_read(reader->sql.statements[READ_SLOTS], &reader->db->id,
                         &reader->slots);
    if (rc == 0) {
        reader->is_running = true;
        rc = meta_reader_view(reader, snapshot);
        if (rc == 0) {
            rc = body(reader, request, reply);
        }
        reader->snapshot = 0;
        reader->is_running = false;
    }
    if (check != nullptr && snapshot == 0 && is_in_transaction(reader) &&
        !meta_reader_saw_no_locks(reader, epoch)) {
        int check_rc = check(reader, request, reply);

        rc = check_rc != 0 ? check_rc : rc;
    }
    if (!is_in_transaction(reader)) {
        return rc != 0 ? rc : -EIO;
    }
    end_rc = meta_sql_run(reader->sql.statements[READ_END]);
    return end_rc != 0 ? end_rc : rc;
}

int meta_reader_check(struct meta_reader *reader,
                      enum reader_statement which,
                      uint64_t ino,
                      const ProtobufCBinaryData *name)
{
    sqlite3_stmt *row = meta_reader_statement(reader, which, SQL_VALUES(ino));
    int rc;

    if (name != nullptr) {
        meta_sql_bind_bytes(row, 2, name->data, name->len);
    }
    rc = meta_sql_row(row);
    if (rc == 0) {
        (void)sqlite3_reset(row);
        return -EINPROGRESS;
    }
    return rc == -ENOENT ? 0 : rc;
}

static bool is_logical(int rc)
{
    return rc != -EIO && rc != -ENOSPC && rc != -EBADMSG && rc != -ENOMEM &&
           rc != -ENOEXEC;
}

int meta_reader_finish(int rc,
                       ProtobufCMessage *reply,
                       int32_t *error,
                       void *ret_reply)
{
    if (rc != 0 && !is_logical(rc)) {
        protobuf_c_message_free_unpacked(reply, nullptr);
        return rc;
    }
    *error = -rc;
    memcpy(ret_reply, &reply, sizeof(ProtobufCMessage *));
    return 0;
}

int meta_reader_answer(struct meta_reader *reader,
                       uint64_t snapshot,
                       struct reader_steps steps,
                       const void *request,
                       const ProtobufCMessageDescriptor *type,
                       void *ret_reply)
{
    const ProtobufCFieldDescriptor *error =
        protobuf_c_message_descriptor_get_field_by_name(type, "error");
    void *reply = wire_new(type);
    int rc = -EINVAL;

    assert(error != nullptr && error->type == PROTOBUF_C_TYPE_INT32);
    if (reply == nullptr) {
        return -ENOMEM;
    }
    if (steps.body != nullptr) {
        rc = meta_reader_run_in(reader, snapshot, steps.body, steps.check,
                                request, reply);
    }
    return meta_reader_finish(
        rc, reply, (void *)((char *)reply + error->offset), ret_reply);
}

int meta_reader_copy_bytes(ProtobufCBinaryData *target,
                           sqlite3_stmt *row,
                           int column)
{
    size_t size = (size_t)sqlite3_column_bytes(row, column);

    return wire_copy(target, sqlite3_column_blob(row, column), size);
}

int meta_reader_check_inode(struct meta_reader *reader, uint64_t ino)
{
    int rc = meta_reader_check(reader, READ_LOCK_INODE, ino, nullptr);

    return rc != 0 ? rc
                   : meta_reader_check(reader, READ_LOCK_BELOW, ino, nullptr);
}

/* Opening, and writing rows. raft_log_turn.c makes them durable, and
 * raft_log_load.c reads them. */
#include "storaged/raft/log/raft_log.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/checksum.h"
#include "storaged/raft/log/raft_log_internal.h"
#include "storaged/raft/log/raft_members.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/page_vfs.h"
#include "storaged/sql/schema_check.h"
#include "storaged/sql/wal_vfs.h"

constexpr int LOG_APPLICATION_ID = 0x4761624c; /* "GabL" */
constexpr unsigned LOG_CACHE_KIB = 8192;

static_assert(WAL_VFS_SIZE == 16777216, "raft_log_open() limits the WAL to it");

/* Term and vote share a row, so that they change atomically. Entries have
 * rowids, because in a WITHOUT ROWID table SQLite reads a whole row, which may
 * be megabytes, to compare its key. The statements work with either kind of
 * table. */
static const char schema[] =
    "CREATE TABLE meta(key TEXT PRIMARY KEY, value) WITHOUT ROWID;"
    "CREATE TABLE replica(grp INTEGER PRIMARY KEY, id, term, vote, checksum);"
    "CREATE TABLE entry(grp INTEGER, idx INTEGER, term, kind, checksum,"
    " data BLOB, PRIMARY KEY (grp, idx));"
    "CREATE TABLE snapshot(grp INTEGER PRIMARY KEY, idx, term, members_idx,"
    " checksum, members BLOB);";

static const char *const statements[LOG_STATEMENTS_N] = {
    [LOG_BEGIN] = "BEGIN IMMEDIATE",
    [LOG_COMMIT] = "COMMIT",
    [LOG_REPLICA_INSERT] = "INSERT INTO replica(grp, id, term, vote, checksum)"
                           " VALUES (?1, ?2, ?3, ?4, ?5)",
    [LOG_REPLICA_UPDATE] = "UPDATE replica SET term = ?3, vote = ?4,"
                           " checksum = ?5 WHERE grp = ?1 AND id = ?2",
    [LOG_REPLICA_GET] =
        "SELECT id, term, vote, checksum FROM replica WHERE grp = ?1",
    [LOG_REPLICA_ALL] = "SELECT grp FROM replica ORDER BY grp",
    [LOG_REPLICA_DELETE] = "DELETE FROM replica WHERE grp = ?1",
    [LOG_ENTRY_INSERT] =
        "INSERT INTO entry(grp, idx, term, kind, checksum, data)"
        " VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
    [LOG_ENTRY_LAST] = "SELECT max(idx) FROM entry WHERE grp = ?1",
    [LOG_ENTRY_ALL] = "SELECT idx, term, kind, checksum, data FROM entry"
                      " WHERE grp = ?1 ORDER BY idx",
    [LOG_ENTRY_GET] = "SELECT idx, term, kind, checksum, data FROM entry"
                      " WHERE grp = ?1 AND idx = ?2 AND term = ?3",
    [LOG_ENTRY_DELETE_FROM] = "DELETE FROM entry WHERE grp = ?1 AND idx >= ?2",
    [LOG_ENTRY_DELETE_TO] = "DELETE FROM entry WHERE grp = ?1 AND idx <= ?2",
    [LOG_SNAPSHOT_PUT] =
        "INSERT OR REPLACE INTO snapshot(grp, idx, term, members_idx,"
        " checksum, members) VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
    [LOG_SNAPSHOT_GET] = "SELECT idx, term, members_idx, checksum, members"
                         " FROM snapshot WHERE grp = ?1",
    [LOG_SNAPSHOT_DELETE] = "DELETE FROM snapshot WHERE grp = ?1",
    [LOG_META_PUT] = "INSERT OR REPLACE INTO meta"
                     " VALUES ('format', ?1), ('redo_salt', ?2)",
};

int64_t log_row_checksum(const int64_t values[],
                         size_t n,
                         const void *bytes,
                         size_t size)
{
    int64_t all[8];

    assert(n < sizeof all / sizeof all[0]);
    memcpy(all, values, n * sizeof all[0]);
    all[n] = checksum_crc32c(bytes, size);
    return checksum_crc32c(all, (n + 1) * sizeof all[0]);
}

/* -------------------------------------------------------- opening, creating */

int raft_log_create(const char *path, uint64_t cluster, struct errmsg *msg)
{
    char *sql = sqlite3_mprintf(
        "PRAGMA application_id=%d; PRAGMA user_version=%u; %s"
        "INSERT INTO meta VALUES ('format', %d), ('cluster', %lld)",
        LOG_APPLICATION_ID, RAFT_PURGE_FIRST, schema, LOG_FORMAT_BASE,
        (long long)cluster);
    int rc;

    if (sql == nullptr) {
        return -ENOMEM;
    }
    rc = meta_create(path, "Raft log", sql, msg);
    sqlite3_free(sql);
    return rc;
}

static int quick_check_row(void *context, int n, char **values, char **)
{
    bool *is_good = context;

    *is_good = n == 1 && values[0] != nullptr && strcmp(values[0], "ok") == 0;
    return 0;
}

/* Check that the file is an intact Raft log of this cluster. */
static int check_store(struct raft_log *log,
                       const char *path,
                       uint64_t cluster,
                       struct errmsg *msg)
{
    int64_t application = 0;
    int64_t format = 0;
    int64_t found = 0;
    bool is_good = false;
    int rc = meta_sql_integer(&log->sql, "PRAGMA application_id", &application);

    if (rc == 0 && application == LOG_APPLICATION_ID) {
        rc = meta_sql_integer(
            &log->sql, "SELECT value FROM meta WHERE key = 'format'", &format);
    }
    if (rc == 0 && application == LOG_APPLICATION_ID) {
        rc = meta_sql_integer(
            &log->sql, "SELECT value FROM meta WHERE key = 'cluster'", &found);
    }
    if (rc == 0 && format >= LOG_FORMAT_BASE && format <= LOG_FORMAT_REDO) {
        rc = meta_sql_errno(sqlite3_exec(log->sql.handle,
                                         "PRAGMA quick_check(1)",
                                         quick_check_row, &is_good, nullptr));
    }
    if (rc == 0 && format > LOG_FORMAT_REDO) {
        errmsg_set(msg,
                   "%s has format %" PRId64
                   ", but this program supports format %d: use the version of "
                   "Gabion that wrote it, or a newer one",
                   path, format, LOG_FORMAT_REDO);
        return -EINVAL;
    }
    if (rc == 0 && is_good && (uint64_t)found != cluster) {
        errmsg_set(msg,
                   "%s belongs to cluster %016" PRIx64
                   ", not to cluster %016" PRIx64,
                   path, (uint64_t)found, cluster);
        return -ESTALE;
    }
    if (rc == 0 && !is_good) {
        rc = -EBADMSG;
    }
    if (rc != 0 && rc != -ENOEXEC) {
        errmsg_set(msg, "%s is not a Raft log of Gabion, or is damaged (%s)",
                   path, err_text(rc));
    }
    return rc;
}

/* Reject an empty file, which SQLite would treat as a new database. */
static int check_file(const char *path, struct errmsg *msg)
{
    struct stat st;
    int rc = 0;

    if (stat(path, &st) != 0) {
        rc = errno == ENOENT ? -ENOENT : -EIO;
    } else if (!S_ISREG(st.st_mode) || st.st_size == 0) {
        rc = -EBADMSG;
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot open the Raft log %s: %s", path, err_text(rc));
    }
    return rc;
}

static int on_commit(void *context, sqlite3 *, const char *, int wal_pages)
{
    struct raft_log *log = context;

    log->wal_pages = wal_pages;
    return SQLITE_OK;
}

int raft_log_open(const char *path,
                  uint64_t cluster,
                  struct raft_log **ret_log,
                  struct errmsg *msg)
{
    const char *vfs = page_vfs_name(PAGE_VFS_DURABLE);
    struct raft_log *log;
    int rc = check_file(path, msg);

    if (rc != 0) {
        return rc;
    }
    log = calloc(1, sizeof *log);
    if (log == nullptr) {
        return -ENOMEM;
    }
    log->path = strdup(path);
    rc = log->path != nullptr
             ? meta_sql_open(path, vfs, LOG_CACHE_KIB, &log->sql, msg)
             : -ENOMEM;
    if (rc == 0) {
        rc = meta_sql_exec(&log->sql, "PRAGMA synchronous=FULL;"
                                      "PRAGMA journal_size_limit=16777216;"
                                      "PRAGMA locking_mode=EXCLUSIVE");
    }
    if (rc == 0) {
        rc = check_store(log, path, cluster, msg);
    }
    if (rc == 0) {
        rc = meta_sql_prepare(&log->sql, statements, LOG_STATEMENTS_N);
    }
    if (rc == 0) {
        rc = log_replay(log);
    }
    if (rc != 0) {
        rc = schema_classify(log->sql.handle, schema, rc);
        log->failed = true;
        if (msg != nullptr && msg->text[0] == '\0') {
            errmsg_set(msg, "cannot open the Raft log %s: %s", path,
                       err_text(rc));
        }
        raft_log_close(log);
        return rc;
    }
    (void)sqlite3_wal_hook(log->sql.handle, on_commit, log);
    log->may_shrink = true;
    *ret_log = log;
    return 0;
}

void raft_log_close(struct raft_log *log)
{
    if (log == nullptr) {
        return;
    }
    log_close_redo(log);
    meta_sql_close(&log->sql);
    free(log->path);
    free(log);
}

/* --------------------------------------------------------------------- rows */

static int run_with(struct raft_log *log,
                    enum log_statement which,
                    uint64_t first,
                    uint64_t second)
{
    sqlite3_stmt *statement = log_statement(log, which);
    int64_t values[2] = { (int64_t)first, (int64_t)second };

    meta_sql_bind(statement, values,
                  (size_t)sqlite3_bind_parameter_count(statement));
    return meta_sql_run(statement);
}

static int put_replica(struct raft_log *log,
                       enum log_statement which,
                       const int64_t row[4])
{
    sqlite3_stmt *statement = log_statement(log, which);
    int64_t values[5] = { row[0], row[1], row[2], row[3],
                          log_row_checksum(row, 4, "", 0) };

    meta_sql_bind(statement, values, 5);
    return meta_sql_run(statement);
}

/* Read the first column of a query for the group. Errors: -ENOENT no row */
static int get_number(struct raft_log *log,
                      enum log_statement which,
                      uint32_t group,
                      int64_t *ret_number)
{
    sqlite3_stmt *statement = log_query(log, which, group);
    int rc = meta_sql_row(statement);

    if (rc == 0) {
        *ret_number = sqlite3_column_int64(statement, 0);
        (void)sqlite3_reset(statement);
    }
    return rc;
}

/* Index of the next entry to be stored. */
static int get_next(struct raft_log *log, uint32_t group, uint64_t *ret_next)
{
    int64_t last = 0;
    int rc = get_number(log, LOG_ENTRY_LAST, group, &last);

    if (rc != 0) {
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    if (last == 0) {
        rc = get_number(log, LOG_SNAPSHOT_GET, group, &last);
    }
    *ret_next = (uint64_t)last + 1;
    return rc == -ENOENT ? 0 : rc;
}

int log_append(struct raft_log *log,
               uint32_t group,
               const struct log_entry *entries,
               size_t n)
{
    uint64_t next = 0;
    int rc = get_next(log, group, &next);

    for (size_t i = 0; i < n && rc == 0; i++) {
        sqlite3_stmt *statement = log_statement(log, LOG_ENTRY_INSERT);
        const struct log_entry *entry = &entries[i];
        int64_t row[5] = { group, (int64_t)entry->index, (int64_t)entry->term,
                           entry->kind, 0 };

        if (entry->index != next + i) {
            return -EINVAL;
        }
        row[4] = log_row_checksum(row, 4, entry->data->data, entry->data->size);
        meta_sql_bind(statement, row, 5);
        meta_sql_bind_bytes(statement, 6, entry->data->data, entry->data->size);
        rc = meta_sql_run(statement);
    }
    return rc;
}

static int put_snapshot(struct raft_log *log,
                        uint32_t group,
                        const struct raft_snapshot_ref *snapshot)
{
    sqlite3_stmt *statement = log_statement(log, LOG_SNAPSHOT_PUT);
    int64_t row[5] = { group, (int64_t)snapshot->index, (int64_t)snapshot->term,
                       (int64_t)snapshot->members_index, 0 };
    struct buf *members;
    int rc = raft_members_encode(&snapshot->members, &members);

    if (rc != 0) {
        return rc;
    }
    row[4] = log_row_checksum(row, 4, members->data, members->size);
    meta_sql_bind(statement, row, 5);
    meta_sql_bind_bytes(statement, 6, members->data, members->size);
    rc = meta_sql_run(statement);
    buf_unref(members);
    return rc;
}

static int write_parts(struct raft_log *log,
                       uint32_t group,
                       const struct raft_write *write)
{
    int64_t id = 0;
    int rc = get_number(log, LOG_REPLICA_GET, group, &id);

    if (rc != 0) {
        return rc == -ENOENT ? -EINVAL : rc;
    }
    if (write->has_vote) {
        int64_t row[4] = { group, id, (int64_t)write->term,
                           (int64_t)write->vote };

        rc = put_replica(log, LOG_REPLICA_UPDATE, row);
    }
    if (rc == 0 && write->from != 0) {
        rc = run_with(log, LOG_ENTRY_DELETE_FROM, group, write->from);
    }
    if (rc == 0 && write->n_entries > 0) {
        rc = log_append(log, group, write->entries, write->n_entries);
    }
    if (rc == 0 && write->snapshot != nullptr) {
        uint64_t drop_to =
            write->drop_to < INT64_MAX ? write->drop_to : INT64_MAX;

        log->may_shrink = true;
        rc = put_snapshot(log, group, write->snapshot);
        if (rc == 0) {
            rc = run_with(log, LOG_ENTRY_DELETE_TO, group, drop_to);
        }
    }
    return rc;
}

int raft_log_write(struct raft_log *log,
                   uint32_t group,
                   const struct raft_write *write)
{
    assert(log->in_turn);
    log_record(log, group, write);
    return log->failed ? -EIO : log_fail(log, write_parts(log, group, write));
}

int raft_log_add(struct raft_log *log,
                 uint32_t group,
                 const struct raft_saved *saved)
{
    int64_t row[4] = { group, (int64_t)saved->replica, (int64_t)saved->term,
                       (int64_t)saved->vote };
    int64_t id = 0;
    int rc;

    assert(log->in_turn && saved->snapshot.index == 0);
    log_record(log, group, nullptr);
    if (log->failed) {
        return -EIO;
    }
    rc = get_number(log, LOG_REPLICA_GET, group, &id);
    if (rc != -ENOENT) {
        return log_fail(log, rc == 0 ? -EEXIST : rc);
    }
    rc = put_replica(log, LOG_REPLICA_INSERT, row);
    if (rc == 0 && saved->n_entries > 0) {
        rc = log_append(log, group, saved->entries, saved->n_entries);
    }
    return log_fail(log, rc);
}

int raft_log_remove(struct raft_log *log, uint32_t group)
{
    int rc;

    assert(log->in_turn);
    if (log->failed) {
        return -EIO;
    }
    log_record(log, group, nullptr);
    log->may_shrink = true;
    rc = run_with(log, LOG_ENTRY_DELETE_FROM, group, 0);
    if (rc == 0) {
        rc = run_with(log, LOG_SNAPSHOT_DELETE, group, 0);
    }
    if (rc == 0) {
        rc = run_with(log, LOG_REPLICA_DELETE, group, 0);
    }
    return log_fail(log, rc);
}

int raft_log_renumber(struct raft_log *log,
                      uint32_t group,
                      uint64_t replica,
                      uint64_t term)
{
    int64_t row[4] = { group, (int64_t)replica, (int64_t)term, 0 };
    int64_t id = 0;
    int rc;

    assert(log->in_turn);
    log_record(log, group, nullptr);
    rc = log->failed ? -EIO : get_number(log, LOG_REPLICA_GET, group, &id);
    if (rc == 0) {
        rc = run_with(log, LOG_REPLICA_DELETE, group, 0);
    }
    if (rc == 0) {
        rc = put_replica(log, LOG_REPLICA_INSERT, row);
    }
    return rc == -ENOENT ? rc : log_fail(log, rc);
}

/* Opening, syncing and checkpoints.
 *
 * Three connections share the database file. The *writer* appends each commit
 * to the WAL with one write (wal_vfs.h). The *checkpointer* copies the WAL to
 * the main file. The *syncer* only keeps the WAL open. SQLite has one
 * sqlite3_file per connection for the WAL, so syncing through the syncer's
 * touches no state of another thread. (Opening the WAL with open(2) and closing
 * it would drop the process's POSIX locks.)
 *
 * When meta_db_sync() returns, every earlier commit is either in the WAL, which
 * has been synced, or in the main file, which the checkpointer syncs before it
 * lets the WAL be overwritten. */
#include "storaged/meta/db/meta_db.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/array.h"
#include "common/bisect.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_inode.h"
#include "storaged/sql/page_vfs.h"

constexpr unsigned WRITER_CACHE_KIB = 65536;
constexpr unsigned OTHER_CACHE_KIB = 256;

/* How long the final phase of a checkpoint, which blocks the writer, waits for
 * readers. */
constexpr int CHECKPOINT_BUSY_MS = 100;

int meta_db_run(struct meta_db *db,
                enum meta_statement which,
                const int64_t values[],
                size_t n)
{
    sqlite3_stmt *prepared = meta_db_statement(db, which);

    meta_sql_bind(prepared, values, n);
    return meta_sql_run(prepared);
}

int meta_db_integer(struct meta_db *db,
                    enum meta_statement which,
                    const int64_t values[],
                    size_t n,
                    uint64_t *ret_value)
{
    sqlite3_stmt *row = meta_db_statement(db, which);
    int rc;

    meta_sql_bind(row, values, n);
    rc = meta_sql_row(row);
    if (rc == 0 && ret_value != nullptr) {
        *ret_value = meta_sql_u64(row, 0);
    }
    (void)sqlite3_reset(row);
    return rc;
}

/* Index of the session, or its insertion point. */
static size_t find_session(const struct meta_db *db, uint64_t id)
{
    return BISECT(0, db->n_sessions, i, db->sessions[i].id < id);
}

struct meta_session *meta_db_session(struct meta_db *db, uint64_t id)
{
    size_t i = find_session(db, id);

    return i < db->n_sessions && db->sessions[i].id == id ? &db->sessions[i]
                                                          : nullptr;
}

struct meta_session *meta_db_session_add(struct meta_db *db, uint64_t id)
{
    size_t i = find_session(db, id);

    if (ARRAY_RESERVE(&db->sessions, &db->sessions_capacity,
                      db->n_sessions + 1) != 0) {
        return nullptr;
    }
    memmove(&db->sessions[i + 1], &db->sessions[i],
            (db->n_sessions - i) * sizeof db->sessions[0]);
    db->n_sessions++;
    db->sessions[i] = (struct meta_session){ .id = id };
    return &db->sessions[i];
}

void meta_db_session_remove(struct meta_db *db, struct meta_session *session)
{
    size_t i = (size_t)(session - db->sessions);

    db->n_sessions--;
    memmove(session, session + 1,
            (db->n_sessions - i) * sizeof db->sessions[0]);
}

static int load_counters(struct meta_db *db)
{
    sqlite3_stmt *row = meta_db_statement(db, META_COUNTERS_GET);
    int rc = meta_sql_row(row);

    if (rc != 0) {
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    db->counters = (struct meta_counters){
        .applied = meta_sql_u64(row, 0),
        .next_sequence = meta_sql_u64(row, 1),
        .next_session = meta_sql_u64(row, 2),
        .next_orphan = meta_sql_u64(row, 3),
        .n_inodes = meta_sql_u64(row, 4),
        .n_objects = meta_sql_u64(row, 5),
        .gone_below = meta_sql_u64(row, 6),
        .next_txn = meta_sql_u64(row, 7),
        .next_mark = meta_sql_u64(row, 8),
        .layout = meta_sql_u64(row, 9),
        .pass = meta_sql_u64(row, 10),
        .next_object = meta_sql_u64(row, 11),
    };
    (void)sqlite3_reset(row);
    return 0;
}

static int load_sessions(struct meta_db *db)
{
    sqlite3_stmt *rows = meta_db_statement(db, META_SESSION_ALL);
    int rc = 0;

    db->n_sessions = 0;
    SQL_FOR_ROWS (rows, &rc) {
        struct meta_session *session =
            meta_db_session_add(db, meta_sql_u64(rows, 0));

        if (session == nullptr) {
            return -ENOMEM;
        }
        session->acked = meta_sql_u64(rows, 1);
        session->highest = meta_sql_u64(rows, 2);
    }
    return rc;
}

struct meta_txn *meta_db_txn(struct meta_db *db, uint64_t number)
{
    for (size_t i = 0; i < db->n_txns; i++) {
        if (db->txns[i].number == number) {
            return &db->txns[i];
        }
    }
    return nullptr;
}

struct meta_txn *meta_db_txn_add(struct meta_db *db, uint64_t number)
{
    if (ARRAY_RESERVE(&db->txns, &db->txns_capacity, db->n_txns + 1) != 0) {
        return nullptr;
    }
    db->txns[db->n_txns] = (struct meta_txn){ .number = number };
    return &db->txns[db->n_txns++];
}

void meta_db_txn_remove(struct meta_db *db, struct meta_txn *txn)
{
    size_t i = (size_t)(txn - db->txns);

    db->n_txns--;
    memmove(txn, txn + 1, (db->n_txns - i) * sizeof db->txns[0]);
}

static int load_txns(struct meta_db *db)
{
    sqlite3_stmt *rows = meta_db_statement(db, META_TXN_ALL);
    int rc = 0;

    db->n_txns = 0;
    SQL_FOR_ROWS (rows, &rc) {
        struct meta_txn *txn = meta_db_txn_add(db, meta_sql_u64(rows, 0));

        if (txn == nullptr) {
            return -ENOMEM;
        }
        txn->state = (enum meta_txn_state)sqlite3_column_int64(rows, 1);
        txn->session = meta_sql_u64(rows, 2);
        txn->sequence = meta_sql_u64(rows, 3);
        txn->acked = meta_sql_u64(rows, 4);
    }
    return rc;
}

static int load_trash(struct meta_db *db)
{
    int64_t n = 0;
    int rc = meta_sql_integer(
        &db->writer, "SELECT count(*) FROM meta WHERE key = 'trash'", &n);

    atomic_store(&db->has_trash, n > 0);
    return rc;
}

int meta_db_load(struct meta_db *db)
{
    int rc = load_counters(db);

    if (rc == 0) {
        rc = meta_migrate_load_level(db);
    }
    if (rc == 0) {
        rc = load_sessions(db);
    }
    if (rc == 0) {
        rc = load_txns(db);
    }
    if (rc == 0) {
        rc = load_trash(db);
    }
    if (rc == 0) {
        rc = meta_feed_load(db);
    }
    if (rc == 0) {
        rc = meta_locks_load(db);
    }
    if (rc == 0) {
        rc = meta_slots_load(db);
    }
    if (rc == 0) {
        rc = history_load(&db->history, meta_db_has_history(db));
    }
    if (rc == 0) {
        rc = meta_schema_date(db);
    }
    meta_inode_cache_clear(db);
    result_table_discard(&db->results);
    meta_object_tally_reset(&db->tally);
    db->usage.sql.connection = &db->writer;
    db->usage.n = 0;
    return rc;
}

/* The WAL hook: runs at the end of each commit. */
static int note_wal_pages(void *context, sqlite3 *, const char *, int n_pages)
{
    struct meta_db *db = context;

    atomic_store(&db->wal_pages, (uint64_t)n_pages);
    atomic_store(&db->last_written, atomic_load(&db->n_begun));
    return SQLITE_OK;
}

/* Configure the writer as wal_vfs.h requires: SQLite treats each commit as
 * synced, and only the checkpointer runs checkpoints. */
static int open_writer_handle(struct meta_db *db, struct errmsg *msg)
{
    int rc = meta_sql_open(db->path, page_vfs_name(PAGE_VFS_BATCHED),
                           WRITER_CACHE_KIB, &db->writer, msg);

    if (rc == 0) {
        rc = meta_sql_exec(&db->writer, "PRAGMA synchronous=FULL");
    }
    if (rc == 0) {
        rc = meta_sql_errno(sqlite3_db_config(
            db->writer.handle, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr));
    }
    return rc;
}

static int open_writer(struct meta_db *db, uint64_t cluster, struct errmsg *msg)
{
    int rc = open_writer_handle(db, msg);

    if (rc != 0) {
        return rc;
    }
    rc = meta_schema_check(&db->writer, db->path, cluster, &db->id, msg);
    if (rc != 0) {
        return rc;
    }
    rc = meta_sql_prepare(&db->writer, meta_statement_texts,
                          META_BASE_STATEMENTS);
    if (rc == 0) {
        rc = meta_db_load(db);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot use the metadata database %s: %s", db->path,
                   sqlite3_errmsg(db->writer.handle));
    }
    (void)sqlite3_wal_hook(db->writer.handle, note_wal_pages, db);
    return meta_db_classify(db, rc);
}

static int open_syncer(struct meta_db *db, struct errmsg *msg)
{
    int rc =
        meta_sql_open(db->path, nullptr, OTHER_CACHE_KIB, &db->syncer, msg);

    if (rc == 0) { /* the first read opens the WAL */
        rc = meta_sql_exec(&db->syncer, "SELECT applied FROM counter");
    }
    if (rc == 0) {
        rc = meta_sql_errno(sqlite3_file_control(
            db->syncer.handle, "main", SQLITE_FCNTL_JOURNAL_POINTER, &db->wal));
    }
    if (rc == 0 && (db->wal == nullptr || db->wal->pMethods == nullptr)) {
        errmsg_set(msg,
                   "%s: the filesystem does not support SQLite's write-ahead "
                   "log; use a local filesystem",
                   db->path);
        return -EIO;
    }
    return rc;
}

/* Check for a database at `path`. Errors: -ENOENT neither it nor its WAL
 * exists; -EBADMSG it is empty, or only its WAL exists; -EIO, -ENOMEM */
static int find_database(const char *path, struct errmsg *msg)
{
    struct stat st;
    char *wal;
    int found;

    if (stat(path, &st) == 0) {
        if (st.st_size > 0) {
            return 0;
        }
        errmsg_set(
            msg,
            "the metadata database %s is empty; it may have been truncated",
            path);
        return -EBADMSG;
    }
    if (errno != ENOENT) {
        errmsg_set(msg, "cannot open the metadata database %s: %s", path,
                   err_text(errno));
        return -EIO;
    }
    wal = sqlite3_mprintf("%s-wal", path);
    if (wal == nullptr) {
        return -ENOMEM;
    }
    found = stat(wal, &st);
    sqlite3_free(wal);
    if (found == 0) {
        errmsg_set(msg,
                   "the metadata database %s is missing, but its write-ahead "
                   "log exists",
                   path);
        return -EBADMSG;
    }
    return -ENOENT;
}

int meta_db_create(const char *path,
                   uint64_t cluster,
                   const struct meta_shard_id *id,
                   int64_t created_ns,
                   const struct cluster_map *map,
                   struct errmsg *msg)
{
    int rc = find_database(path, msg);

    if (rc == 0) {
        errmsg_set(msg, "the metadata database %s already exists", path);
        return -EEXIST;
    }
    return rc != -ENOENT
               ? rc
               : meta_schema_create(path, cluster, id, created_ns, map, msg);
}

static struct meta_db *db_new(const char *path, const struct meta_shard_id *id)
{
    struct meta_db *db = calloc(1, sizeof *db);

    if (db == nullptr) {
        return nullptr;
    }
    (void)pthread_mutex_init(&db->writer_lock, nullptr);
    (void)pthread_mutex_init(&db->sync_lock, nullptr);
    recent_objects_init(&db->recent);
    name_log_init(&db->names);
    result_table_init(&db->results, &db->writer);
    db->id = *id;
    db->history.sql = &db->writer;
    db->path = strdup(path);
    db->inodes = calloc(META_INODE_CACHE_SIZE + META_INODE_MERGED_MAX,
                        sizeof *db->inodes);
    if (db->path == nullptr || db->inodes == nullptr) {
        meta_db_close(db);
        return nullptr;
    }
    return db;
}

int meta_db_open(const char *path,
                 uint64_t cluster,
                 const struct meta_shard_id *id,
                 struct meta_db **ret_db,
                 struct errmsg *msg)
{
    struct meta_db *db = db_new(path, id);
    int rc;

    if (db == nullptr) {
        errmsg_set(msg, "out of memory");
        return -ENOMEM;
    }
    rc = find_database(path, msg);
    if (rc == 0) {
        rc = open_writer(db, cluster, msg);
    }
    if (rc == 0) {
        rc = meta_sql_open(path, nullptr, OTHER_CACHE_KIB, &db->checkpointer,
                           msg);
        (void)sqlite3_busy_timeout(db->checkpointer.handle, CHECKPOINT_BUSY_MS);
    }
    if (rc == 0) {
        rc = open_syncer(db, msg);
    }
    if (rc == 0) { /* a WAL that an earlier process has left */
        rc = meta_db_checkpoint(db);
    }
    if (rc != 0) {
        if (msg != nullptr && msg->text[0] == '\0') {
            errmsg_set(msg, "cannot open the metadata database %s: %s", path,
                       err_text(rc));
        }
        meta_db_close(db);
        return rc;
    }
    *ret_db = db;
    return 0;
}

void meta_db_close(struct meta_db *db)
{
    if (db == nullptr) {
        return;
    }
    if (db->in_transaction) {
        meta_db_rollback(db);
    }
    meta_sql_close(&db->writer);
    meta_sql_close(&db->syncer);
    meta_sql_close(&db->checkpointer);
    meta_object_tally_close(&db->tally);
    recent_objects_close(&db->recent);
    name_log_close(&db->names);
    meta_feed_close(&db->feed);
    result_table_discard(&db->results);
    (void)pthread_mutex_destroy(&db->sync_lock);
    (void)pthread_mutex_destroy(&db->writer_lock);
    meta_locks_close(&db->locks);
    free(db->txns);
    free(db->sessions);
    free(db->inodes);
    free(db->path);
    free(db);
}

void meta_db_observe(struct meta_db *db, const struct meta_observer *observer)
{
    db->observer = *observer;
}

void meta_db_notify_change(const struct meta_db *db, uint64_t ino)
{
    if (db->observed != nullptr) {
        db->observer.changes(db->observer.context, db->observed, ino);
    }
}

uint64_t meta_db_applied(const struct meta_db *db)
{
    return db->counters.applied;
}

uint64_t meta_db_epoch(const struct meta_db *db)
{
    return atomic_load(&db->history.epoch);
}

bool meta_db_has_snapshots(const struct meta_db *db)
{
    return atomic_load(&db->history.has_snapshots);
}

int meta_db_check(struct meta_db *db)
{
    return meta_sql_check(&db->writer);
}

int meta_db_connect(struct meta_db *db,
                    unsigned cache_kib,
                    struct meta_sql *ret_sql)
{
    int rc = meta_db_flush(db);

    return rc != 0
               ? rc
               : meta_sql_open(db->path, nullptr, cache_kib, ret_sql, nullptr);
}

int meta_db_sync(struct meta_db *db)
{
    int rc = meta_db_flush(db);
    int code;

    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(&db->sync_lock);
    code = db->wal->pMethods->xSync(db->wal, SQLITE_SYNC_NORMAL);
    (void)pthread_mutex_unlock(&db->sync_lock);
    if (code != SQLITE_OK) {
        log_error("cannot sync the metadata write-ahead log file=%s code=%d",
                  db->path, code);
    }
    return meta_sql_errno(code);
}

/* Run a checkpoint; a lock held by a reader is no failure. */
static int checkpoint(struct meta_db *db, int mode, bool *ret_complete)
{
    sqlite3 *handle = db->checkpointer.handle;
    int n_pages = 0;
    int n_copied = 0;
    int code =
        sqlite3_wal_checkpoint_v2(handle, nullptr, mode, &n_pages, &n_copied);

    db->last_checkpointed = atomic_load(&db->n_begun);
    *ret_complete = code == SQLITE_OK && n_pages == n_copied;
    if (code != SQLITE_OK && (code & 0xff) != SQLITE_BUSY) {
        return meta_sql_fail(handle, code);
    }
    return 0;
}

/* Most pages are copied concurrently with the writer. The few that it adds
 * meanwhile are copied while it is blocked, so that it then restarts the WAL.
 * Otherwise a busy writer would grow the WAL without limit.
 *
 * Before 3.51.3, SQLite loses commits if a writer resets the WAL while a
 * checkpoint starts (https://sqlite.org/wal.html#walresetbug). A writer resets
 * only a WAL that has been copied completely. So a checkpoint runs concurrently
 * only if a transaction has begun and committed since the last one. */
static int reset_wal(struct meta_db *db, int mode, bool *ret_is_reset)
{
    bool complete;
    int rc = 0;

    *ret_is_reset = false;
    if (atomic_load(&db->last_written) > db->last_checkpointed) {
        rc = checkpoint(db, SQLITE_CHECKPOINT_PASSIVE, &complete);
    }
    if (rc != 0 || atomic_load(&db->n_pins) > 0) {
        return rc;
    }
    LOCK_GUARD(&db->writer_lock);
    rc = meta_db_flush_locked(db);
    if (rc == 0) {
        rc = checkpoint(db, mode, ret_is_reset);
    }
    if (rc == 0 && *ret_is_reset) {
        atomic_store(&db->wal_pages, 0);
    }
    return rc;
}

int meta_db_checkpoint(struct meta_db *db)
{
    bool is_reset;

    return reset_wal(db, SQLITE_CHECKPOINT_RESTART, &is_reset);
}

int meta_db_truncate_wal(struct meta_db *db,
                         int64_t size_kept,
                         bool *ret_is_done)
{
    sqlite3_int64 size = 0;
    int code;

    (void)pthread_mutex_lock(&db->sync_lock);
    code = db->wal->pMethods->xFileSize(db->wal, &size);
    (void)pthread_mutex_unlock(&db->sync_lock);
    *ret_is_done = true;
    if (code != SQLITE_OK || size <= size_kept) {
        return meta_sql_errno(code);
    }
    return reset_wal(db, SQLITE_CHECKPOINT_TRUNCATE, ret_is_done);
}

int meta_db_release_pages(struct meta_db *db,
                          const struct free_pages_policy *policy,
                          enum free_pages_result *ret_result)
{
    int rc;

    LOCK_GUARD(&db->writer_lock);
    rc = meta_db_flush_locked(db);
    if (rc == 0) {
        (void)atomic_fetch_add(&db->n_begun, 1);
        rc = free_pages_release(&db->writer, policy, ret_result);
    }
    return rc;
}

void meta_db_pin(struct meta_db *db)
{
    (void)atomic_fetch_add(&db->n_pins, 1);
}

void meta_db_unpin(struct meta_db *db)
{
    unsigned before = atomic_fetch_sub(&db->n_pins, 1);

    assert(before > 0);
}

uint64_t meta_db_wal_pages(struct meta_db *db)
{
    return atomic_load(&db->wal_pages);
}

/* Makes turns durable, in the redo log or in the database, and keeps the
 * database's files small.
 *
 * The log thread stores the writes of one turn in these steps:
 *
 * 1. raft_log_begin() opens a transaction of SQLite, unless one is still open.
 * 2. raft_log_write() changes the rows at once. log_record() also copies
 *    appended entries into the next record of the redo log, each as a struct
 *    entry_header followed by the data.
 * 3. If that record has all writes of the turn, raft_log_commit() writes and
 *    syncs only the record. The transaction stays open, and loads read from it.
 *    Only now may the groups learn that their writes are durable.
 * 4. A turn with a vote, a truncation or a snapshot, or one that does not fit
 *    into the redo log, takes commit_transaction() instead. So does
 *    raft_log_flush(), some seconds after a record. The commit includes all
 *    recorded turns, and a new salt that voids their records.
 * 5. raft_log_checkpoint() and raft_log_shrink() run between turns.
 *
 * What can go wrong:
 *
 * - The process or the machine stops. SQLite rolls back the open transaction,
 *   and log_replay() repeats the records that have the database's salt. Rows
 *   and salt change in one commit, so no turn is lost or repeated. A torn last
 *   record is ignored, because its turn was never reported.
 * - A durable record is damaged or missing. The replicas may have acknowledged
 *   its entries, so log_replay() marks the whole log as damaged.
 * - A write or a sync fails, or the disk is full. The content of the disk is
 *   then unknown. log_fail() leaves the turn unfinished and makes all later
 *   calls fail, until the node has stopped its replicas and reopened the log.
 * - A read fails, and SQLite rolls back the open transaction. The rows then
 *   lack the recorded turns, so raft_log_has_failed() fails the log too.
 * - The redo log cannot be opened. Every turn commits the database, which is
 *   only slower, and open_redo() tries again after REDO_RETRY_MS. */
#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/random.h"
#include "storaged/raft/log/raft_log_internal.h"
#include "storaged/sql/free_pages.h"
#include "storaged/sql/page_format.h"
#include "storaged/sql/page_scrub.h"
#include "storaged/sql/sql_rebuild.h"
#include "storaged/sql/wal_vfs.h"

/* The checkpoint threshold, in frames. It leaves room for the transaction of a
 * full redo log within the file's preallocated size. */
constexpr int WAL_PAGES_MAX =
    (int)((WAL_VFS_SIZE - REDO_LOG_SIZE * 3 / 2) / WAL_FRAME_SIZE);

constexpr int REDO_RETRY_MS = 60000;

/* Little-endian, without padding. */
struct entry_header {
    uint64_t index;
    uint64_t term;
    uint32_t group;
    uint32_t kind;
    uint64_t size;
};

int log_fail(struct raft_log *log, int rc)
{
    if (rc != 0 && !log->failed) {
        log->failed = true;
        log_error("Raft log failed error=\"%s\"", err_text(rc));
    }
    return rc;
}

bool raft_log_has_failed(struct raft_log *log)
{
    if (log->in_transaction && sqlite3_get_autocommit(log->sql.handle) != 0) {
        (void)log_fail(log, -EIO);
    }
    return log->failed;
}

/* ------------------------------------------------------------- transactions */

static int begin_transaction(struct raft_log *log)
{
    int rc =
        log->in_transaction ? 0 : meta_sql_run(log_statement(log, LOG_BEGIN));

    assert(!log->failed);
    log->in_transaction = rc == 0;
    return rc;
}

/* Open the redo log if it is wanted, and again if its files are gone. Returns
 * whether it has been opened. Without it, turns are only slower. */
static bool open_redo(struct raft_log *log)
{
    int rc;

    assert(!log->in_turn);
    if (!log->may_open_redo || clock_mono_ms() < log->redo_retry_ms ||
        (log->redo != nullptr &&
         (!log->is_salt_used || redo_log_is_in_place(log->redo)))) {
        return false;
    }
    redo_log_close(log->redo);
    log->redo = nullptr;
    rc = redo_log_open(log->path, &log->redo);
    if (rc != 0) {
        log_warn("cannot open the redo log, metadata changes are slower "
                 "file=%s" REDO_LOG_SUFFIX " error=\"%s\"",
                 log->path, err_text(rc));
        log->redo_retry_ms = clock_mono_ms() + REDO_RETRY_MS;
    }
    return rc == 0;
}

/* The salt is 0 while the redo log is not in use. */
static int put_new_salt(struct raft_log *log)
{
    sqlite3_stmt *statement = log_statement(log, LOG_META_PUT);
    uint64_t salt = random_id();

    assert(log->in_transaction);
    log->salt = log->redo != nullptr ? salt | 1 : 0;
    meta_sql_bind(statement, SQL_VALUES(LOG_FORMAT_REDO, log->salt));
    return meta_sql_run(statement);
}

/* Commit the database, which voids the redo log's records. */
static int commit_transaction(struct raft_log *log)
{
    int rc = 0;

    assert(log->in_transaction && !log->in_turn && !log->failed);
    if (open_redo(log) || log->is_salt_used) {
        rc = put_new_salt(log);
    }
    if (rc == 0) {
        rc = meta_sql_run(log_statement(log, LOG_COMMIT));
    }
    if (rc != 0) {
        return rc;
    }
    log->in_transaction = false;
    log->is_salt_used = false;
    if (log->redo != nullptr) {
        redo_log_restart(log->redo, log->salt);
    }
    return 0;
}

bool raft_log_can_flush(const struct raft_log *log)
{
    return log->in_transaction && !log->failed;
}

int raft_log_flush(struct raft_log *log)
{
    assert(!log->in_turn || log->failed);
    if (raft_log_has_failed(log)) {
        return -EIO;
    }
    return log->in_transaction ? log_fail(log, commit_transaction(log)) : 0;
}

void log_close_redo(struct raft_log *log)
{
    redo_log_close(log->redo);
    log->redo = nullptr;
    log->may_open_redo = false;
    if (log->salt != 0 && !log->in_turn && !raft_log_has_failed(log) &&
        begin_transaction(log) == 0) {
        log->is_salt_used = true;
        (void)commit_transaction(log); /* or else the next start replays */
    }
}

/* -------------------------------------------------------------------- turns */

void raft_log_allow_redo(struct raft_log *log)
{
    log->may_open_redo = true;
}

int raft_log_begin(struct raft_log *log)
{
    assert(!log->in_turn || log->failed);
    if (raft_log_has_failed(log)) {
        return -EIO;
    }
    log->in_turn = true;
    log->is_recorded = log->redo != nullptr;
    log->has_writes = false;
    return log_fail(log, begin_transaction(log));
}

void log_record(struct raft_log *log,
                uint32_t group,
                const struct raft_write *write)
{
    assert(log->in_turn && (log->redo != nullptr || !log->is_recorded));
    if (write == nullptr || write->has_vote || write->from != 0 ||
        write->snapshot != nullptr) {
        log->is_recorded = false;
        return;
    }
    for (size_t i = 0; i < write->n_entries && log->is_recorded; i++) {
        const struct log_entry *entry = &write->entries[i];
        struct entry_header header = { htole64(entry->index),
                                       htole64(entry->term), htole32(group),
                                       htole32(entry->kind),
                                       htole64(entry->data->size) };

        log->has_writes = true;
        log->is_recorded =
            redo_log_add(log->redo, &header, sizeof header) &&
            redo_log_add(log->redo, entry->data->data, entry->data->size);
    }
}

int raft_log_commit(struct raft_log *log)
{
    assert(log->in_turn);
    if (log->failed) {
        return -EIO;
    }
    log->in_turn = false;
    if (!log->is_recorded || !log->has_writes) {
        return log_fail(log, commit_transaction(log));
    }
    assert(log->in_transaction && log->salt != 0);
    log->is_salt_used = true;
    return log_fail(log, redo_log_commit(log->redo));
}

/* ---------------------------------------------------------------- replaying */

/* Append the entry at the start of `*data`, and advance past it. */
static int replay_entry(struct raft_log *log,
                        const uint8_t **data,
                        size_t *size)
{
    struct entry_header header;
    struct log_entry entry;
    size_t data_size;
    int rc;

    assert(log->in_transaction && log->is_salt_used);
    if (*size < sizeof header) {
        return -EBADMSG;
    }
    memcpy(&header, *data, sizeof header);
    if (le64toh(header.size) > *size - sizeof header) {
        return -EBADMSG;
    }
    data_size = (size_t)le64toh(header.size);
    entry = (struct log_entry){ .index = le64toh(header.index),
                                .term = le64toh(header.term),
                                .kind = (enum entry_kind)le32toh(header.kind),
                                .data = buf_new(data_size) };
    if (entry.data == nullptr) {
        return -ENOMEM;
    }
    memcpy(entry.data->data, *data + sizeof header, data_size);
    *data += sizeof header + data_size;
    *size -= sizeof header + data_size;
    rc = log_append(log, le32toh(header.group), &entry, 1);
    buf_unref(entry.data);
    return rc == -EINVAL ? -EBADMSG : rc;
}

/* redo_record_cb */
static int replay_record(void *context, const uint8_t *data, size_t size)
{
    struct raft_log *log = context;
    int rc = begin_transaction(log);

    while (rc == 0 && size > 0) {
        rc = replay_entry(log, &data, &size);
    }
    return rc;
}

int log_replay(struct raft_log *log)
{
    int64_t salt = 0;
    int rc = meta_sql_integer(&log->sql,
                              "SELECT coalesce((SELECT value FROM meta"
                              " WHERE key = 'redo_salt'), 0)",
                              &salt);

    assert(log->redo == nullptr && !log->in_transaction);
    if (rc != 0 || salt == 0) {
        return rc;
    }
    log->salt = (uint64_t)salt;
    log->is_salt_used = true;
    rc = redo_log_replay(log->path, log->salt, replay_record, log);
    if (rc == -EBADMSG) {
        (void)page_scrub_mark_damaged(
            log->path, "its redo log is damaged, missing or an older copy");
    }
    return rc;
}

/* --------------------------------------------------- checkpoints, shrinking */

static int checkpoint(struct raft_log *log, int mode)
{
    int code = sqlite3_wal_checkpoint_v2(log->sql.handle, nullptr, mode,
                                         nullptr, nullptr);

    assert(!log->in_transaction);
    if (code != SQLITE_OK) {
        return meta_sql_fail(log->sql.handle, code);
    }
    log->wal_pages = 0;
    log->has_released = false;
    return 0;
}

void raft_log_limit_wal(struct raft_log *log, uint64_t size)
{
    log->wal_limit = size;
}

int raft_log_checkpoint(struct raft_log *log)
{
    bool is_due = log->wal_pages >= WAL_PAGES_MAX ||
                  (log->wal_limit != 0 &&
                   (uint64_t)log->wal_pages * WAL_FRAME_SIZE >= log->wal_limit);

    assert(!log->in_turn || log->failed);
    if (log->failed) {
        return -EIO;
    }
    return log->in_transaction || !is_due
               ? 0
               : log_fail(log, checkpoint(log, SQLITE_CHECKPOINT_PASSIVE));
}

bool raft_log_can_shrink(const struct raft_log *log)
{
    return log->may_shrink && !log->failed;
}

/* A busy group's log halves at each snapshot and then grows again, so as many
 * free pages as used ones are kept. */
int raft_log_shrink(struct raft_log *log)
{
    static const struct free_pages_policy policy = { 100, FREE_PAGES_SMALL };
    enum free_pages_result result;
    int rc = raft_log_flush(log);

    if (rc == 0) {
        rc = log_fail(log, free_pages_release(&log->sql, &policy, &result));
    }
    if (rc != 0) {
        return rc;
    }
    if (result == FREE_PAGES_RELEASED) {
        log->has_released = true;
        return raft_log_checkpoint(log);
    }
    log->may_shrink = false;
    rc = log->has_released ? checkpoint(log, SQLITE_CHECKPOINT_PASSIVE) : 0;
    return rc == -ENOSPC ? 0 : log_fail(log, rc); /* the WAL keeps the pages */
}

/* ------------------------------------------------------------------ purging */

/* Errors: -EAGAIN */
static int check_dropped(struct raft_log *log, const struct raft_purge *purge)
{
    char *query = sqlite3_mprintf(
        "SELECT EXISTS (SELECT 1 FROM snapshot WHERE grp = %u AND idx >= %llu)"
        " AND NOT EXISTS (SELECT 1 FROM entry WHERE grp = %u AND idx <= %llu)",
        purge->group, (unsigned long long)purge->index, purge->group,
        (unsigned long long)purge->index);
    int64_t is_dropped = 0;
    int rc = query != nullptr ? meta_sql_integer(&log->sql, query, &is_dropped)
                              : -ENOMEM;

    sqlite3_free(query);
    return rc == 0 && purge->index > 0 && is_dropped == 0 ? -EAGAIN : rc;
}

static int erase_remains(struct raft_log *log, uint32_t number)
{
    int rc = sql_rebuild(&log->sql);

    assert(!log->in_transaction); /* so the redo log has no valid record */
    if (rc == 0) {
        rc = checkpoint(log, SQLITE_CHECKPOINT_TRUNCATE);
    }
    if (rc == 0) {
        rc = redo_log_erase(log->path);
    }
    return rc == 0 ? sql_rebuild_set_mark(&log->sql, number) : rc;
}

int raft_log_purge(struct raft_log *log, const struct raft_purge *purge)
{
    uint32_t done = 0;
    int rc = raft_log_has_failed(log) ? -EIO
                                      : sql_rebuild_get_mark(&log->sql, &done);

    if (rc != 0 || done >= purge->number) {
        return rc;
    }
    rc = check_dropped(log, purge);
    if (rc == 0) {
        rc = raft_log_flush(log);
    }
    if (rc != 0) {
        return rc;
    }
    rc = erase_remains(log, purge->number);
    return rc == -ENOSPC ? rc : log_fail(log, rc);
}

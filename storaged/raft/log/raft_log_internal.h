/* Internals shared by the files of the Raft log store. */
#pragma once

#include <sqlite3.h>

#include "storaged/raft/log/raft_log.h"
#include "storaged/sql/meta_sql.h"
#include "storaged/sql/redo_log.h"

constexpr int LOG_FORMAT_BASE = 1;
constexpr int LOG_FORMAT_REDO = 2; /* `meta` has the salt of a redo log */

enum log_statement {
    LOG_BEGIN,
    LOG_COMMIT,
    LOG_REPLICA_INSERT,
    LOG_REPLICA_UPDATE,
    LOG_REPLICA_GET,
    LOG_REPLICA_ALL,
    LOG_REPLICA_DELETE,
    LOG_ENTRY_INSERT,
    LOG_ENTRY_LAST,
    LOG_ENTRY_ALL,
    LOG_ENTRY_GET,
    LOG_ENTRY_DELETE_FROM,
    LOG_ENTRY_DELETE_TO,
    LOG_SNAPSHOT_PUT,
    LOG_SNAPSHOT_GET,
    LOG_SNAPSHOT_DELETE,
    LOG_META_PUT,
    LOG_STATEMENTS_N,
};

struct raft_log {
    struct meta_sql sql; /* owned */
    char *path;          /* owned */
    bool failed;         /* never reset */
    bool in_turn;
    bool in_transaction; /* during a turn, and while the redo log has records */
    int wal_pages;       /* in SQLite's log, after the last commit */
    bool may_shrink;     /* entries have been dropped since it last tried */
    uint64_t wal_limit;  /* see raft_log_limit_wal() */
    bool has_released;   /* pages, since the last checkpoint */

    struct redo_log *redo; /* owned; NULL: every turn commits the database */
    bool may_open_redo;
    int64_t redo_retry_ms; /* when to try again after a failure to open it */
    uint64_t salt;         /* the database's; 0: it needs no redo log */
    bool is_salt_used;     /* a record may have the database's salt */
    bool is_recorded;      /* the next record has all writes of this turn */
    bool has_writes;       /* this turn */
};

static inline sqlite3_stmt *log_statement(const struct raft_log *log,
                                          enum log_statement which)
{
    return log->sql.statements[which];
}

/* Get a statement whose only parameter is the group, with that bound. */
static inline sqlite3_stmt *log_query(const struct raft_log *log,
                                      enum log_statement which,
                                      int64_t group)
{
    meta_sql_bind(log_statement(log, which), &group, 1);
    return log_statement(log, which);
}

/* Checksum of a row: its integers and its bytes. */
int64_t log_row_checksum(const int64_t values[],
                         size_t n,
                         const void *bytes,
                         size_t size);

/* ---- raft_log.c ---- */

/* Append rows for the entries. Errors: -EINVAL they do not continue the stored
 * ones; those of SQLite */
MUST_CHECK int log_append(struct raft_log *log,
                          uint32_t group,
                          const struct log_entry *entries,
                          size_t n);

/* ---- raft_log_turn.c ---- */

/* Fail the log until it is reopened, unless `rc` is 0. Returns `rc`. */
int log_fail(struct raft_log *log, int rc);

/* Close the redo log. Outside a turn, commit its turns and record that it is no
 * longer needed. */
void log_close_redo(struct raft_log *log);

/* Add the write to the turn's redo record, if it only appends entries. NULL is
 * a change of another kind. Otherwise the turn will commit the database. */
void log_record(struct raft_log *log,
                uint32_t group,
                const struct raft_write *write);

/* Apply the redo log to a log that has just been opened. This commits nothing,
 * so it works on a full disk. Errors: those of redo_log_replay() */
MUST_CHECK int log_replay(struct raft_log *log);

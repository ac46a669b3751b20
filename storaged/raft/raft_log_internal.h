/* Internals shared by the files of the Raft log store. */
#pragma once

#include <sqlite3.h>

#include "storaged/raft/raft_log.h"
#include "storaged/sql/meta_sql.h"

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
    LOG_STATEMENTS_N,
};

struct raft_log {
    struct meta_sql sql; /* owned */
    bool failed;         /* never reset */
    bool in_transaction;
    int wal_pages;     /* in SQLite's log, after the last commit */
    bool may_shrink;   /* entries have been dropped since it last tried */
    bool has_released; /* pages, since the last checkpoint */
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

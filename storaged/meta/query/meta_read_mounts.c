#include "storaged/meta/query/meta_read_mounts.h"

#include "storaged/meta/query/meta_read_internal.h"

int meta_read_mounts(struct meta_reader *reader,
                     meta_mount_cb *take,
                     void *context)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(
        &reader->sql,
        "SELECT id, CAST(host AS TEXT), opened_ns FROM session ORDER BY id",
        nullptr, 0, &rows);

    SQL_FOR_ROWS (rows, &rc) {
        const char *host = (const char *)sqlite3_column_text(rows, 1);

        rc = take(context, meta_sql_u64(rows, 0), host != nullptr ? host : "",
                  sqlite3_column_int64(rows, 2));
    }
    return rc;
}

int meta_read_idle_sessions(struct meta_reader *reader,
                            void (*visit)(void *context, uint64_t session),
                            void *context)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(
        &reader->sql,
        "SELECT value FROM meta WHERE key > 'idle:' AND key < 'idle;'", nullptr,
        0, &rows);

    SQL_FOR_ROWS (rows, &rc) {
        visit(context, meta_sql_u64(rows, 0));
    }
    return rc;
}

int meta_read_dormant_sessions(struct meta_reader *reader,
                               uint64_t only,
                               void (*visit)(void *context,
                                             uint64_t session,
                                             uint64_t next_orphan),
                               void *context)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(
        &reader->sql,
        "SELECT CAST(substr(key, 9) AS INTEGER) AS session, value FROM meta"
        " WHERE key > 'dormant:' AND key < 'dormant;' AND ?1 IN (0, session)",
        SQL_VALUES(only), &rows);

    SQL_FOR_ROWS (rows, &rc) {
        visit(context, meta_sql_u64(rows, 0), meta_sql_u64(rows, 1));
    }
    return rc;
}

int meta_read_next_session(struct meta_reader *reader, uint64_t *ret_number)
{
    return meta_reader_integer(reader, READ_NEXT_SESSION, nullptr, 0,
                               ret_number);
}

int meta_read_highest_session(struct meta_reader *reader, uint64_t *ret_number)
{
    return meta_reader_integer(reader, READ_HIGHEST_SESSION,
                               SQL_VALUES(OBJECT_SESSION_MAX), ret_number);
}

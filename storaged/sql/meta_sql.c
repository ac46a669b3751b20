#include "storaged/sql/meta_sql.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/log.h"
#include "storaged/sql/page_vfs.h"
#include "storaged/sql/schema_check.h"

int meta_sql_errno(int code)
{
    switch (code & 0xff) {
    case SQLITE_OK:
        return 0;
    case SQLITE_FULL:
        return -ENOSPC;
    case SQLITE_NOMEM:
        return -ENOMEM;
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB:
    case SQLITE_CONSTRAINT:
        return -EBADMSG;
    case SQLITE_ERROR:
    case SQLITE_SCHEMA:
    case SQLITE_MISUSE:
    case SQLITE_RANGE:
        return -ENOEXEC;
    default:
        return -EIO;
    }
}

int meta_sql_fail(sqlite3 *handle, int code)
{
    log_error("metadata database failed file=%s code=%d error=\"%s\"",
              sqlite3_db_filename(handle, "main"),
              sqlite3_extended_errcode(handle), sqlite3_errmsg(handle));
    return page_vfs_is_damaged(handle) ? -EREMCHG : meta_sql_errno(code);
}

int meta_sql_exec(struct meta_sql *sql, const char *text)
{
    int code = sqlite3_exec(sql->handle, text, nullptr, nullptr, nullptr);

    return code == SQLITE_OK ? 0 : meta_sql_fail(sql->handle, code);
}

int meta_sql_integer(struct meta_sql *sql, const char *text, int64_t *ret_value)
{
    sqlite3_stmt *statement = nullptr;
    int code = sqlite3_prepare_v2(sql->handle, text, -1, &statement, nullptr);
    int rc = meta_sql_errno(code);

    if (rc == 0) {
        code = sqlite3_step(statement);
        if (code == SQLITE_ROW) {
            *ret_value = sqlite3_column_int64(statement, 0);
        } else {
            rc = code == SQLITE_DONE ? -EBADMSG : meta_sql_errno(code);
        }
    }
    if (rc == -ENOEXEC) {
        rc = meta_sql_fail(sql->handle, code);
    }
    (void)sqlite3_finalize(statement);
    return rc;
}

/* From SQLite 3.46 on, an argument of pragma_quick_check or
 * pragma_integrity_check is always the name of a table, never a limit. */
int meta_sql_check(struct meta_sql *sql)
{
    int64_t is_sound = 0;
    int rc = meta_sql_integer(
        sql, "SELECT quick_check = 'ok' FROM pragma_quick_check", &is_sound);

    return rc == 0 && is_sound != 1 ? -EBADMSG : rc;
}

int meta_sql_open(const char *path,
                  const char *vfs,
                  unsigned cache_kib,
                  struct meta_sql *ret_sql,
                  struct errmsg *msg)
{
    char pragmas[512];
    int code;

    code = sqlite3_open_v2(
        path, &ret_sql->handle, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX,
        vfs != nullptr ? vfs : page_vfs_name(PAGE_VFS_PLAIN));
    if (code == SQLITE_OK) {
        (void)snprintf(pragmas, sizeof pragmas,
                       "PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL; "
                       "PRAGMA wal_autocheckpoint=0; PRAGMA temp_store=MEMORY; "
                       "PRAGMA secure_delete=OFF; "
                       "PRAGMA cell_size_check=ON; PRAGMA cache_size=-%u",
                       cache_kib);
        (void)sqlite3_busy_timeout(ret_sql->handle, META_SQL_BUSY_MS);
        code =
            sqlite3_exec(ret_sql->handle, pragmas, nullptr, nullptr, nullptr);
    }
    if (code != SQLITE_OK) {
        errmsg_set(msg, "cannot open the metadata database %s: %s", path,
                   ret_sql->handle != nullptr ? sqlite3_errmsg(ret_sql->handle)
                                              : "out of memory");
    }
    return schema_classify(ret_sql->handle, "", meta_sql_errno(code));
}

int meta_sql_prepare(struct meta_sql *sql, const char *const texts[], size_t n)
{
    sqlite3_stmt **statements;

    if (n <= sql->n_statements) {
        return 0;
    }
    statements = reallocarray(sql->statements, n, sizeof(sqlite3_stmt *));
    if (statements == nullptr) {
        return -ENOMEM;
    }
    sql->statements = statements;
    for (size_t i = sql->n_statements; i < n; i++) {
        int code = sqlite3_prepare_v3(sql->handle, texts[i], -1,
                                      SQLITE_PREPARE_PERSISTENT, &statements[i],
                                      nullptr);

        if (code != SQLITE_OK) {
            return meta_sql_fail(sql->handle, code);
        }
        sql->n_statements++;
    }
    return 0;
}

struct meta_sql_cached {
    const char *text;        /* static; its address is the key */
    sqlite3_stmt *statement; /* owned */
};

static int add_cached(struct meta_sql *sql, const char *text)
{
    sqlite3_stmt *statement = nullptr;
    int code;

    if (ARRAY_GROW(&sql->cached, sql->n_cached) != 0) {
        return -ENOMEM;
    }
    code = sqlite3_prepare_v3(sql->handle, text, -1, SQLITE_PREPARE_PERSISTENT,
                              &statement, nullptr);
    if (code != SQLITE_OK) {
        return meta_sql_fail(sql->handle, code);
    }
    sql->cached[sql->n_cached++] = (struct meta_sql_cached){ text, statement };
    return 0;
}

int meta_sql_query(struct meta_sql *sql,
                   const char *text,
                   const int64_t values[],
                   size_t n,
                   sqlite3_stmt **ret_statement)
{
    size_t i = 0;
    int rc;

    while (i < sql->n_cached && sql->cached[i].text != text) {
        i++;
    }
    rc = i < sql->n_cached ? 0 : add_cached(sql, text);
    if (rc == 0) {
        *ret_statement = sql->cached[i].statement;
        meta_sql_bind(*ret_statement, values, n);
    }
    return rc;
}

int meta_sql_change(struct meta_sql *sql,
                    const char *text,
                    const int64_t values[],
                    size_t n)
{
    sqlite3_stmt *statement = nullptr;
    int rc = meta_sql_query(sql, text, values, n, &statement);

    return rc != 0 ? rc : meta_sql_run(statement);
}

int meta_sql_fetch(struct meta_sql *sql,
                   const char *text,
                   const int64_t values[],
                   size_t n,
                   int64_t ret_columns[])
{
    sqlite3_stmt *row = nullptr;
    int rc = meta_sql_query(sql, text, values, n, &row);

    if (rc == 0) {
        rc = meta_sql_row(row);
    }
    for (int i = 0; rc == 0 && i < sqlite3_column_count(row); i++) {
        ret_columns[i] = sqlite3_column_int64(row, i);
    }
    (void)sqlite3_reset(row);
    return rc;
}

void meta_sql_close(struct meta_sql *sql)
{
    for (size_t i = 0; i < sql->n_cached; i++) {
        (void)sqlite3_finalize(sql->cached[i].statement);
    }
    free(sql->cached);
    for (size_t i = 0; i < sql->n_statements; i++) {
        (void)sqlite3_finalize(sql->statements[i]);
    }
    free(sql->statements);
    if (sql->handle != nullptr) {
        int code = sqlite3_close(sql->handle);

        assert(code == SQLITE_OK);
    }
    *sql = (struct meta_sql){ 0 };
}

void meta_sql_bind(sqlite3_stmt *statement, const int64_t values[], size_t n)
{
    for (size_t i = 0; i < n; i++) {
        int code = sqlite3_bind_int64(statement, (int)i + 1, values[i]);

        assert(code == SQLITE_OK);
    }
}

void meta_sql_bind_bytes(sqlite3_stmt *statement,
                         int index,
                         const void *bytes,
                         size_t size)
{
    int code = sqlite3_bind_blob64(statement, index, size > 0 ? bytes : "",
                                   size, SQLITE_STATIC);

    assert(code == SQLITE_OK);
}

int meta_sql_row(sqlite3_stmt *statement)
{
    int code = sqlite3_step(statement);

    if (code == SQLITE_ROW) {
        return 0;
    }
    if (code != SQLITE_DONE) {
        int rc = meta_sql_fail(sqlite3_db_handle(statement), code);

        (void)sqlite3_reset(statement);
        return rc;
    }
    (void)sqlite3_reset(statement);
    return -ENOENT;
}

void meta_sql_end_loop(const struct meta_sql_loop *loop)
{
    if (sqlite3_stmt_busy(loop->rows)) {
        (void)sqlite3_reset(loop->rows);
    }
    if (*loop->rc == -ENOENT) {
        *loop->rc = 0;
    }
}

int meta_sql_run(sqlite3_stmt *statement)
{
    int code = sqlite3_step(statement);
    int rc = 0;

    assert(code != SQLITE_ROW);
    if (code != SQLITE_DONE) {
        rc = meta_sql_fail(sqlite3_db_handle(statement), code);
    }
    (void)sqlite3_reset(statement);
    return rc;
}

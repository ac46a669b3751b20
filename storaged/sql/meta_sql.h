/* One SQLite connection of a metadata shard, with its prepared statements.
 *
 * A connection is used by one thread at a time. This module logs each SQLite
 * error once, with SQLite's message, and converts it to an errno, so callers
 * only need to propagate it. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include <sqlite3.h>

#include "common/err.h"
#include "common/object_id.h"

/* How long a connection waits for another connection's lock. All such locks are
 * held only briefly. */
constexpr int META_SQL_BUSY_MS = 10000;

struct meta_sql {
    sqlite3 *handle;           /* owned */
    sqlite3_stmt **statements; /* owned: n_statements entries */
    size_t n_statements;
    struct meta_sql_cached *cached; /* owned: see meta_sql_query() */
    size_t n_cached;
};

/* Open the existing database `path` in WAL mode, through the VFS named `vfs`
 * (NULL: PAGE_VFS_PLAIN), with a page cache of `cache_kib`. Zero-initialise
 * `*ret_sql`; call meta_sql_close() even after a failure. Errors: -EBADMSG
 * corrupt or not a database; -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int meta_sql_open(const char *path,
                             const char *vfs,
                             unsigned cache_kib,
                             struct meta_sql *ret_sql,
                             struct errmsg *msg);

/* Prepare the first `n` statements, unless an earlier call has done so:
 * `sql->statements[i]` is compiled from `texts[i]`.
 * Errors: those of meta_sql_open(); -ENOEXEC SQLite rejects a text. */
MUST_CHECK int meta_sql_prepare(struct meta_sql *sql,
                                const char *const texts[],
                                size_t n);

void meta_sql_close(struct meta_sql *sql);

/* The errno of an SQLite result code: -EBADMSG for damage, -ENOEXEC for a
 * statement that SQLite rejects (see schema_check.h), -ENOSPC, -ENOMEM or -EIO.
 * Every function that runs SQL can return each of them. */
int meta_sql_errno(int code);

/* Log the connection's last error and return its errno. That is -EREMCHG once
 * damage has taken the database out of service: clients try another replica. */
int meta_sql_fail(sqlite3 *handle, int code);

/* Run statements without parameters and results. */
MUST_CHECK int meta_sql_exec(struct meta_sql *sql, const char *text);

/* Run a query that returns one integer. Errors: those of SQLite; -EBADMSG the
 * query returned none. */
MUST_CHECK int meta_sql_integer(struct meta_sql *sql,
                                const char *text,
                                int64_t *ret_value);

/* Run SQLite's consistency check on the whole database. Errors: -EBADMSG the
 * database is damaged; other errors of SQLite */
MUST_CHECK int meta_sql_check(struct meta_sql *sql);

/* The two arguments `values` and `n` of a function that binds integers. */
#define SQL_VALUES(...)               \
    (const int64_t[]){ __VA_ARGS__ }, \
        sizeof((int64_t[]){ __VA_ARGS__ }) / sizeof(int64_t)

/* Bind integers to the parameters 1..n of a reset statement. */
void meta_sql_bind(sqlite3_stmt *statement, const int64_t values[], size_t n);

/* Bind bytes, which must remain valid until the statement is reset. NULL with
 * size 0 is an empty value, not SQL's NULL. */
void meta_sql_bind_bytes(sqlite3_stmt *statement,
                         int index,
                         const void *bytes,
                         size_t size);

/* Step to the next row. Returns 0 if there is one; read it before the statement
 * is stepped again or reset. Returns -ENOENT after the last row. On failure,
 * and after the last row, the statement has been reset. */
MUST_CHECK int meta_sql_row(sqlite3_stmt *statement);

/* Run the following block for each row of the statement in the variable `rows`,
 * for as long as `*rc` is 0. If it is not 0 at the start, `rows` may be NULL.
 *
 *     rc = meta_sql_query(sql, text, SQL_VALUES(ino), &rows);
 *     SQL_FOR_ROWS (rows, &rc) {
 *         rc = add_name(list, rows);
 *     }
 *
 * The statement is reset however the loop is left. `*rc` is then 0 or the first
 * error. -ENOENT, also from the block, means the end of the rows and becomes 0;
 * a caller that must recognise the end uses meta_sql_row(). */
#define SQL_FOR_ROWS(rows, rc) SQL_FOR_ROWS_WHILE (rows, rc, 1)

/* As SQL_FOR_ROWS(), but fetch each row only if `condition` holds. */
#define SQL_FOR_ROWS_WHILE(rows, rc, condition)                              \
    for (const struct meta_sql_loop rows##_loop                              \
         __attribute__((cleanup(meta_sql_end_loop), unused)) = { rows, rc }; \
         *(rc) == 0 && (condition) && (*(rc) = meta_sql_row(rows)) == 0;)

struct meta_sql_loop {
    sqlite3_stmt *rows; /* borrowed */
    int *rc;            /* borrowed */
};

void meta_sql_end_loop(const struct meta_sql_loop *loop);

static inline uint64_t meta_sql_u64(sqlite3_stmt *row, int column)
{
    return (uint64_t)sqlite3_column_int64(row, column);
}

/* The object id in `column` and the one after it. */
static inline struct object_id meta_sql_object(sqlite3_stmt *row, int column)
{
    return (struct object_id){ .session = meta_sql_u64(row, column),
                               .serial = meta_sql_u64(row, column + 1) };
}

/* Run a statement that returns no rows, and reset it. A constraint violation
 * means that the database is inconsistent, and returns -EBADMSG. */
MUST_CHECK int meta_sql_run(sqlite3_stmt *statement);

/* Get the statement for a string constant, with `values` bound to its first
 * parameters. It is prepared on first use, and the connection owns it. */
MUST_CHECK int meta_sql_query(struct meta_sql *sql,
                              const char *text,
                              const int64_t values[],
                              size_t n,
                              sqlite3_stmt **ret_statement);

/* meta_sql_query(), followed by meta_sql_run(). */
MUST_CHECK int meta_sql_change(struct meta_sql *sql,
                               const char *text,
                               const int64_t values[],
                               size_t n);

/* Run meta_sql_query(), and return all columns of the first row as integers.
 * Errors: -ENOENT there is no row; those of SQLite */
MUST_CHECK int meta_sql_fetch(struct meta_sql *sql,
                              const char *text,
                              const int64_t values[],
                              size_t n,
                              int64_t ret_columns[]);

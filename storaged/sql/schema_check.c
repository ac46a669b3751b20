#include "storaged/sql/schema_check.h"

#include <errno.h>
#include <stddef.h>

#include "common/log.h"
#include "storaged/sql/meta_sql.h"

/* Lists all parts of a schema, or only the column ?2 of the table ?1. An index
 * or a trigger has the column ''. */
static const char parts_query[] =
    "SELECT s.name, coalesce(c.name, '') AS field"
    " FROM sqlite_schema s LEFT JOIN pragma_table_info(s.name) c"
    " WHERE s.sql IS NOT NULL AND (?1 IS NULL OR s.name = ?1)"
    " AND (?2 IS NULL OR field = ?2)";

/* Search with `actual` for the current row of `expected`. */
static int find_part(sqlite3_stmt *actual, sqlite3_stmt *expected)
{
    int rc = 0;

    for (int i = 0; i < 2 && rc == 0; i++) {
        rc = meta_sql_errno(sqlite3_bind_value(
            actual, i + 1, sqlite3_column_value(expected, i)));
    }
    if (rc == 0) {
        rc = meta_sql_row(actual);
    }
    (void)sqlite3_reset(actual);
    if (rc != -ENOENT) {
        return rc;
    }
    log_error("database lacks a part of its schema file=%s name=%s column=%s",
              sqlite3_db_filename(sqlite3_db_handle(actual), "main"),
              sqlite3_column_text(expected, 0),
              sqlite3_column_text(expected, 1));
    return -EBADMSG;
}

static int find_parts(sqlite3 *handle, sqlite3_stmt *expected)
{
    sqlite3_stmt *actual = nullptr;
    int code = sqlite3_prepare_v2(handle, parts_query, -1, &actual, nullptr);
    /* The model has accepted this query, so the cause is in the file. */
    int rc = code == SQLITE_ERROR ? -EBADMSG : meta_sql_errno(code);

    SQL_FOR_ROWS (expected, &rc) {
        rc = find_part(actual, expected);
    }
    (void)sqlite3_finalize(actual);
    return rc;
}

int schema_check(sqlite3 *handle, const char *schema)
{
    sqlite3 *model = nullptr;
    sqlite3_stmt *expected = nullptr;
    int code = sqlite3_open(":memory:", &model);
    int rc;

    if (code == SQLITE_OK) {
        code = sqlite3_exec(model, schema, nullptr, nullptr, nullptr);
    }
    if (code == SQLITE_OK) {
        code = sqlite3_prepare_v2(model, parts_query, -1, &expected, nullptr);
    }
    rc =
        code == SQLITE_OK ? find_parts(handle, expected) : meta_sql_errno(code);
    (void)sqlite3_finalize(expected);
    (void)sqlite3_close(model);
    return rc;
}

int schema_classify(sqlite3 *handle, const char *schema, int rc)
{
    return rc == -ENOEXEC && schema_check(handle, schema) == -EBADMSG ? -EBADMSG
                                                                      : rc;
}

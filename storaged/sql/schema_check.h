/* Distinguishes a damaged schema from an error in our own SQL.
 *
 * SQLite returns the same code for a statement that is wrong, and for a correct
 * one whose table the database has lost. Only a comparison with the expected
 * schema shows which has happened. */
#pragma once

#include <sqlite3.h>

#include "common/err.h"

/* Check that the schema of a database is readable, and has every table, column,
 * index and trigger that the statements in `schema` create. It may have more.
 * Errors: -EBADMSG it does not; those of meta_sql_errno() */
MUST_CHECK int schema_check(sqlite3 *handle, const char *schema);

/* Return `rc`, the result of using a database, or -EBADMSG if it is -ENOEXEC
 * and schema_check() finds damage. May overwrite sqlite3_errmsg(). */
MUST_CHECK int schema_classify(sqlite3 *handle, const char *schema, int rc);

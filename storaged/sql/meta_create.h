/* Atomic creation of a SQLite database: it exists completely or not at all. */
#pragma once

#include "common/err.h"

/* Create the database `path`, which must not exist, and run `sql` on it in a
 * transaction. The result is durable on return. The database is built under a
 * temporary name, so `path` never refers to an incomplete one. Leftovers of an
 * interrupted creation are removed. `what` describes the database in `msg`, for
 * example "metadata database".
 * Errors, described in `msg`: -EEXIST `path` exists; -ENOSPC, -EIO, -ENOMEM */
MUST_CHECK int meta_create(const char *path,
                           const char *what,
                           const char *sql,
                           struct errmsg *msg);

/* Remove a database that is not open, and its auxiliary files. Missing files
 * are ignored. */
void meta_create_remove(const char *path);

/* Rename the files of a database that is not open, as far as they exist, and
 * sync both directories. Not atomic. Errors: -ENOSPC, -EIO, -ENOMEM */
MUST_CHECK int meta_create_move(const char *path, const char *new_path);

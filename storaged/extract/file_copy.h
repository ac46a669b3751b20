/* Copies SQLite databases. SQLite creates files next to a database even when it
 * only reads, and extraction must not modify its source. */
#pragma once

#include "common/err.h"

/* Copy the SQLite database `from`, with its logs, to `to`.
 * Errors: -ENOENT `from` does not exist; those of open(2), read(2) and
 *         write(2) */
MUST_CHECK int file_copy_database(const char *from, const char *to);

/* Remove a database copy and SQLite's auxiliary files for it. */
void file_copy_remove(const char *path);

/* Remove only the auxiliary files. Their content must already be in the
 * database. */
void file_copy_remove_log(const char *path);

/* What looks for contradictions by SQL has in common: meta_check.c and the
 * oracle of the tests for all shards together. */
#pragma once

#include <sqlite3.h>

#include "common/err.h"
#include "storaged/meta/query/meta_check.h"

/* File types, as in `mode & S_IFMT`. */
#define META_IS_DIRECTORY(mode) "((" mode ") & 61440 = 16384)"
#define META_IS_REGULAR(mode)   "((" mode ") & 61440 = 32768)"
#define META_IS_SYMLINK(mode)   "((" mode ") & 61440 = 40960)"

/* Run a query each of whose rows says what is wrong in its one column. Errors:
 * those of SQLite; -ECANCELED interrupted by a progress handler; -ENOMEM */
MUST_CHECK int meta_check_rule(sqlite3 *handle,
                               const char *rule,
                               struct meta_findings *findings);

/* Helpers for consistency checks written in SQL, shared by meta_check.c and the
 * tests' oracle, which checks all shards together. */
#pragma once

#include <sqlite3.h>

#include "common/err.h"
#include "storaged/meta/check/meta_check.h"

/* File types, as in `mode & S_IFMT`. */
#define META_IS_DIRECTORY(mode) "((" mode ") & 61440 = 16384)"
#define META_IS_REGULAR(mode)   "((" mode ") & 61440 = 32768)"
#define META_IS_SYMLINK(mode)   "((" mode ") & 61440 = 40960)"

/* Run a query that returns one row per violation, with the description in its
 * only column. Errors: those of SQLite; -ECANCELED interrupted by a progress
 * handler; -ENOMEM */
MUST_CHECK int meta_check_rule(sqlite3 *handle,
                               const char *rule,
                               struct meta_findings *findings);

/* Run the rules of exact parents and usage sums (meta_check_usage.c). */
MUST_CHECK int meta_check_usage(sqlite3 *handle,
                                struct meta_findings *findings);

/* Consistency check of a shard's database: the invariants listed in
 * meta_db_internal.h, and SQLite's own. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/db/meta_db.h"

/* Maximum number of findings that are described in text. */
constexpr unsigned META_FINDINGS_MAX = 100;

struct meta_findings {
    char *texts[META_FINDINGS_MAX]; /* owned: one line each */
    size_t n_texts;
    uint64_t n; /* total number of findings */
};

/* Check a snapshot of the database, through a separate connection. Other users
 * are not blocked, but the WAL cannot be reset meanwhile. The time taken is
 * proportional to the size of the database. `is_stopping`, which may be NULL,
 * is polled with `context` and cancels the check. Any thread. On success the
 * caller clears `*ret_findings`. Errors: -ECANCELED; -EIO, -ENOMEM; -EBADMSG
 * the database is unreadable */
MUST_CHECK int meta_check(struct meta_db *db,
                          bool (*is_stopping)(void *context),
                          void *context,
                          struct meta_findings *ret_findings);
void meta_findings_clear(struct meta_findings *findings);

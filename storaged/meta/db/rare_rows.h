/* Rows that many ops look for, and that most shards lack. During a run of ops,
 * one query finds that out for all of them. */
#pragma once

#include "storaged/sql/meta_sql.h"

enum rare_kind {
    RARE_CUT,
    RARE_EXTRA,
    RARE_EXPIRED_SESSION,
    RARE_LINK_OFFER,
    RARE_TRASH,
    RARE_KINDS
};

/* Zero it to end the run. */
struct rare_rows {
    struct meta_sql *sql; /* borrowed; set it to begin a run */
    enum rare_presence {
        RARE_UNKNOWN,
        RARE_ABSENT,
        RARE_POSSIBLE
    } presence[RARE_KINDS];
};

/* Check whether the shard may have such a row. The table must exist.
 * Errors: -ENOENT it has none; those of SQLite, which may have rolled back the
 * transaction, so that no statement may follow */
MUST_CHECK int rare_rows_check(struct rare_rows *rows, enum rare_kind kind);

/* An op of the run must call this when it inserts such a row. */
static inline void rare_rows_expect(struct rare_rows *rows, enum rare_kind kind)
{
    rows->presence[kind] = RARE_POSSIBLE;
}

#include "storaged/meta/db/rare_rows.h"

#include <errno.h>

static const char *const queries[RARE_KINDS] = {
    [RARE_CUT] = "SELECT 1 FROM cut",
    [RARE_EXTRA] = "SELECT 1 FROM inode_extra",
    [RARE_EXPIRED_SESSION] =
        "SELECT 1 FROM meta WHERE key > 'expired:' AND key < 'expired;'",
    [RARE_LINK_OFFER] = "SELECT 1 FROM link_offer",
    [RARE_TRASH] = "SELECT 1 FROM trash",
};

/* If the query fails, the caller's own one reports the error. */
bool rare_rows_may_exist(struct rare_rows *rows, enum rare_kind kind)
{
    if (rows->sql != NULL && rows->presence[kind] == RARE_UNKNOWN) {
        int64_t unused;
        int rc = meta_sql_fetch(rows->sql, queries[kind], NULL, 0, &unused);

        rows->presence[kind] = rc == -ENOENT ? RARE_ABSENT : RARE_POSSIBLE;
    }
    return rows->presence[kind] != RARE_ABSENT;
}

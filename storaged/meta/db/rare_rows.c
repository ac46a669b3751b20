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

int rare_rows_check(struct rare_rows *rows, enum rare_kind kind)
{
    if (rows->sql != nullptr && rows->presence[kind] == RARE_UNKNOWN) {
        int64_t unused;
        int rc = meta_sql_fetch(rows->sql, queries[kind], nullptr, 0, &unused);

        if (rc != 0 && rc != -ENOENT) {
            return rc;
        }
        rows->presence[kind] = rc == -ENOENT ? RARE_ABSENT : RARE_POSSIBLE;
    }
    return rows->presence[kind] == RARE_ABSENT ? -ENOENT : 0;
}

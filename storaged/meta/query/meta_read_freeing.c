#include "storaged/meta/query/meta_read_freeing.h"

#include <errno.h>

#include "common/feature.h"
#include "storaged/meta/query/meta_read_internal.h"

#define SIZED_ORPHANS(alternative)                                           \
    "SELECT number, ino FROM orphan o WHERE number > ?1 AND (EXISTS"         \
    " (SELECT 1 FROM extent WHERE ino = o.ino AND session <> 0)" alternative \
    ") ORDER BY number LIMIT ?2"

int meta_read_sized_orphans(struct meta_reader *reader,
                            uint64_t after,
                            size_t limit,
                            struct meta_orphan *ret_orphans,
                            size_t *ret_n)
{
    sqlite3_stmt *rows = NULL;
    uint32_t level = 0;
    int rc = meta_migrate_read_level(&reader->sql, &level);

    *ret_n = 0;
    if (rc == 0) {
        rc =
            meta_sql_query(&reader->sql,
                           level < FEATURE_LEVEL_DORMANCY
                               ? SIZED_ORPHANS("")
                               : SIZED_ORPHANS(" OR (SELECT reserved FROM"
                                               " inode WHERE ino = o.ino) > 0"),
                           SQL_VALUES(after, limit), &rows);
    }
    SQL_FOR_ROWS_WHILE (rows, &rc, *ret_n < limit) {
        ret_orphans[(*ret_n)++] = (struct meta_orphan){ meta_sql_u64(rows, 0),
                                                        meta_sql_u64(rows, 1) };
    }
    return rc;
}

int meta_read_has_new_trash(struct meta_reader *reader, bool *ret_has)
{
    int64_t has = 0;
    int rc = meta_sql_fetch(
        &reader->sql, "SELECT EXISTS (SELECT 1 FROM trash WHERE until_ms = 0)",
        NULL, 0, &has);

    *ret_has = has != 0;
    return rc;
}

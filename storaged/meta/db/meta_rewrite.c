#include "storaged/meta/db/meta_rewrite.h"

#include <errno.h>

#include "storaged/meta/db/meta_db_internal.h"

int meta_rewrite_enqueue(struct meta_db *db,
                         uint64_t ino,
                         enum meta_rewrite_reason why)
{
    sqlite3_stmt *note = meta_db_statement(db, META_REWRITE_ENQUEUE);

    meta_sql_bind(
        note,
        (int64_t[]){ (int64_t)ino, why, (int64_t)db->counters.next_mark++ }, 3);
    return meta_sql_run(note);
}

int meta_rewrite_enqueue_copy(struct meta_db *db, uint64_t source, uint64_t ino)
{
    sqlite3_stmt *get = meta_db_statement(db, META_REWRITE_GET);
    int64_t why;
    int rc;

    meta_sql_bind(get, (int64_t[]){ (int64_t)source }, 1);
    rc = meta_sql_row(get);
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    why = sqlite3_column_int64(get, 0);
    (void)sqlite3_reset(get);
    return (why & META_REWRITE_CODING) != 0
               ? meta_rewrite_enqueue(db, ino, META_REWRITE_CODING)
               : 0;
}

int meta_rewrite_dequeue(struct meta_db *db, uint64_t ino, uint64_t mark)
{
    sqlite3_stmt *settle = meta_db_statement(db, META_REWRITE_DEQUEUE);

    meta_sql_bind(settle, (int64_t[]){ (int64_t)ino, (int64_t)mark }, 2);
    return meta_sql_run(settle);
}

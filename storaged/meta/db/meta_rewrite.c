#include "storaged/meta/db/meta_rewrite.h"

#include <errno.h>

#include "storaged/meta/db/meta_db_internal.h"

int meta_rewrite_enqueue(struct meta_db *db,
                         uint64_t ino,
                         enum meta_rewrite_reason why)
{
    int64_t mark = (int64_t)db->counters.next_mark++;

    return meta_db_run(db, META_REWRITE_ENQUEUE, SQL_VALUES(ino, why, mark));
}

int meta_rewrite_enqueue_tier(struct meta_db *db,
                              uint64_t ino,
                              enum meta_rewrite_reason tier)
{
    int rc = meta_sql_change(
        &db->writer, "UPDATE rewrite SET why = why & ~?2 WHERE ino = ?1",
        SQL_VALUES(ino, META_REWRITE_HOT | META_REWRITE_COLD));

    return rc != 0 ? rc
                   : meta_rewrite_enqueue(db, ino, META_REWRITE_CODING | tier);
}

int meta_rewrite_enqueue_copy(struct meta_db *db, uint64_t source, uint64_t ino)
{
    uint64_t why;
    int rc = meta_db_integer(db, META_REWRITE_GET, SQL_VALUES(source), &why);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    return (why & META_REWRITE_CODING) != 0
               ? meta_rewrite_enqueue(db, ino, META_REWRITE_CODING)
               : 0;
}

int meta_rewrite_dequeue(struct meta_db *db, uint64_t ino, uint64_t mark)
{
    const int64_t values[] = { (int64_t)ino, (int64_t)mark };
    int rc = meta_db_run(db, META_REWRITE_DEQUEUE, values, 2);

    if (rc != 0 || sqlite3_changes(db->writer.handle) == 0 ||
        !meta_db_has_side_tables(db)) {
        return rc;
    }
    return meta_db_run(db, META_REGION_DELETE, values, 1);
}

int meta_rewrite_note_region(struct meta_db *db, uint64_t ino, uint64_t offset)
{
    return meta_db_run(db, META_REGION_INSERT,
                       SQL_VALUES(ino, offset / META_REGION_SIZE));
}

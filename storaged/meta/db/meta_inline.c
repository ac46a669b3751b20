#include "storaged/meta/db/meta_inline.h"

#include <errno.h>
#include <string.h>

#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_extent.h"

/* Extents per step of the upgrade: at most 8 MiB of inline data. */
constexpr int UPGRADE_EXTENTS = 512;

bool meta_inline_is_needed(const struct meta_db *db, uint64_t length)
{
    return length > META_INLINE_IN_ROW_MAX && meta_db_has_side_tables(db);
}

int meta_inline_insert(struct meta_db *db,
                       uint64_t ino,
                       const struct meta_extent *extent)
{
    sqlite3_stmt *insert = meta_db_statement(db, META_INLINE_INSERT);
    int rc;

    meta_sql_bind(insert, SQL_VALUES(ino, extent->offset));
    meta_sql_bind_bytes(insert, 3, extent->data, extent->length);
    rc = meta_sql_run(insert);
    (void)sqlite3_bind_null(insert, 3);
    return rc;
}

int meta_inline_read(struct meta_db *db,
                     uint64_t ino,
                     uint64_t offset,
                     uint64_t skip,
                     uint64_t length,
                     uint8_t *ret_bytes)
{
    sqlite3_stmt *row;
    const uint8_t *bytes;
    int rc;

    if (!meta_db_has_side_tables(db)) {
        return -EBADMSG;
    }
    row = meta_db_statement(db, META_INLINE_GET);
    meta_sql_bind(row, SQL_VALUES(ino, offset));
    rc = meta_sql_row(row);
    if (rc != 0) {
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    bytes = sqlite3_column_blob(row, 0);
    if (bytes == nullptr ||
        (uint64_t)sqlite3_column_bytes(row, 0) < skip + length) {
        rc = -EBADMSG;
    } else {
        memcpy(ret_bytes, bytes + skip, length);
    }
    (void)sqlite3_reset(row);
    return rc;
}

/* Run a query for the inode and offset of an extent. Errors: -ENOENT */
static int get_position(struct meta_db *db,
                        enum meta_statement which,
                        const int64_t values[],
                        size_t n,
                        int64_t ret_position[2])
{
    sqlite3_stmt *row = meta_db_statement(db, which);
    int rc;

    meta_sql_bind(row, values, n);
    rc = meta_sql_row(row);
    if (rc == 0) {
        ret_position[0] = sqlite3_column_int64(row, 0);
        ret_position[1] = sqlite3_column_int64(row, 1);
        (void)sqlite3_reset(row);
    }
    return rc;
}

int meta_inline_upgrade(struct meta_db *db)
{
    /* The first extent, the first of the next step, and the length limit. */
    int64_t range[] = { 0, 0, INT64_MAX, INT64_MAX, META_INLINE_IN_ROW_MAX };
    bool is_last;
    int rc = get_position(db, META_INLINE_UPGRADE_GET, nullptr, 0, range);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    rc = get_position(db, META_INLINE_UPGRADE_NEXT,
                      SQL_VALUES(range[0], range[1], UPGRADE_EXTENTS),
                      &range[2]);
    is_last = rc == -ENOENT;
    if (rc == 0 || is_last) {
        rc = meta_db_run(db, META_INLINE_UPGRADE_COPY, range, 5);
    }
    if (rc == 0) {
        rc = meta_db_run(db, META_INLINE_UPGRADE_CLEAR, range, 5);
    }
    if (rc != 0) {
        return rc;
    }
    return is_last ? meta_db_run(db, META_INLINE_UPGRADE_END, nullptr, 0)
                   : meta_db_run(db, META_INLINE_UPGRADE_PUT, &range[2], 2);
}

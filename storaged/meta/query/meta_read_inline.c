#include "storaged/meta/query/meta_read_inline.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"
#include "storaged/meta/query/meta_read_internal.h"

constexpr int64_t IN_ROW_SPAN = (int64_t)2 << 20;

static struct meta_inline_item to_item(sqlite3_stmt *row)
{
    return (struct meta_inline_item){
        .ino = meta_sql_u64(row, 0),
        .offset = meta_sql_u64(row, 1),
        .length = meta_sql_u64(row, 2),
        .position = { .stream = meta_sql_u64(row, 3),
                      .position = meta_sql_u64(row, 4) },
        .data_version = meta_sql_u64(row, 5),
        .policy = (uint32_t)sqlite3_column_int64(row, 6),
        .directory = meta_sql_u64(row, 7),
        .changed_ns = sqlite3_column_int64(row, 8),
    };
}

int meta_read_inline_items(struct meta_reader *reader,
                           uint64_t ino,
                           uint64_t offset,
                           size_t limit,
                           struct meta_inline_item *ret_items,
                           size_t *ret_n)
{
    sqlite3_stmt *rows;
    int rc = 0;

    *ret_n = 0;
    rows = meta_reader_statement(reader, READ_INLINE_QUEUE,
                                 SQL_VALUES(ino, offset, limit));
    SQL_FOR_ROWS_WHILE (rows, &rc, *ret_n < limit) {
        ret_items[(*ret_n)++] = to_item(rows);
    }
    return rc;
}

int meta_read_inline_of_file(struct meta_reader *reader,
                             uint64_t ino,
                             uint64_t end,
                             size_t limit,
                             struct meta_inline_item **ret_items,
                             size_t *ret_n)
{
    int64_t to = (int64_t)MIN(end, INT64_MAX);
    sqlite3_stmt *rows;
    int rc = 0;

    *ret_items = nullptr;
    *ret_n = 0;
    rows = meta_reader_statement(
        reader, READ_INLINE_OF_FILE,
        SQL_VALUES(ino, to - IN_ROW_SPAN, to, META_INLINE_IN_ROW_MAX));
    SQL_FOR_ROWS_WHILE (rows, &rc, *ret_n < limit) {
        struct meta_inline_item item = to_item(rows);
        const void *bytes = sqlite3_column_blob(rows, 9);

        item.is_in_row = bytes != nullptr && item.length <= sizeof item.bytes &&
                         item.length == (uint64_t)sqlite3_column_bytes(rows, 9);
        if (item.is_in_row) {
            memcpy(item.bytes, bytes, item.length);
        }
        rc = ARRAY_GROW(ret_items, *ret_n);
        if (rc == 0) {
            (*ret_items)[(*ret_n)++] = item;
        }
    }
    return rc;
}

int meta_read_inline_bytes(struct meta_reader *reader,
                           uint64_t ino,
                           uint64_t offset,
                           ProtobufCBinaryData *ret_bytes)
{
    sqlite3_stmt *row =
        meta_reader_statement(reader, READ_INLINE, SQL_VALUES(ino, offset));
    int rc = meta_sql_row(row);

    if (rc == 0) {
        rc = meta_reader_copy_bytes(ret_bytes, row, 0);
        (void)sqlite3_reset(row);
    }
    return rc;
}

int meta_read_old_inline_items(struct meta_reader *reader,
                               const struct meta_inline_item *after,
                               size_t limit,
                               struct meta_inline_item *ret_items,
                               size_t *ret_n)
{
    sqlite3_stmt *rows = nullptr;
    int rc;

    *ret_n = 0;
    rc = meta_sql_query(
        &reader->sql,
        "SELECT ino, offset, length, serial, object_offset, 0, coalesce("
        "(SELECT policy FROM old_inode WHERE ino = e.ino AND died >= e.died"
        " ORDER BY died), (SELECT policy FROM inode WHERE ino = e.ino)),"
        " 0, 0, died FROM old_extent e INDEXED BY old_extent_inline"
        " WHERE session = 0 AND length > 64" /* META_INLINE_IN_ROW_MAX */
        " AND (ino, died, offset) > (?1, ?2, ?3) ORDER BY ino, died, "
        "offset",
        SQL_VALUES(after->ino, after->died, after->offset), &rows);
    SQL_FOR_ROWS_WHILE (rows, &rc, *ret_n < limit) {
        ret_items[*ret_n] = to_item(rows);
        ret_items[(*ret_n)++].died = meta_sql_u64(rows, 9);
    }
    return rc;
}

int meta_read_old_inline_bytes(struct meta_reader *reader,
                               const struct meta_inline_item *item,
                               ProtobufCBinaryData *ret_bytes)
{
    sqlite3_stmt *row = nullptr;
    int rc = meta_sql_query(
        &reader->sql,
        "SELECT coalesce(data, (" META_INLINE_BYTES ")) FROM old_extent"
        " WHERE ino = ?1 AND offset = ?2 AND died = ?3 AND session = 0",
        SQL_VALUES(item->ino, item->offset, item->died), &row);

    if (rc == 0) {
        rc = meta_sql_row(row);
    }
    if (rc == 0) {
        rc = meta_reader_copy_bytes(ret_bytes, row, 0);
        (void)sqlite3_reset(row);
    }
    return rc;
}

int meta_read_inline_is_upgrading(struct meta_reader *reader,
                                  bool *ret_is_upgrading)
{
    int rc =
        meta_reader_integer(reader, READ_INLINE_UPGRADE, nullptr, 0, nullptr);

    *ret_is_upgrading = rc == 0;
    return rc == -ENOENT ? 0 : rc;
}

#include "storaged/meta/db/meta_extent.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/feature.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_inline.h"

/* What one collection may hold. */
constexpr unsigned COLLECT_EXTENTS_MAX = 16384;
constexpr unsigned COLLECT_INLINE_MAX = 4u << 20;

/* Read a row of META_EXTENT_BELOW or META_EXTENT_FROM. Only the latter carries
 * the inline bytes. */
static void read_row(sqlite3_stmt *row, struct meta_extent *ret_extent)
{
    ret_extent->offset = meta_sql_u64(row, 0);
    ret_extent->length = meta_sql_u64(row, 1);
    ret_extent->object.session = meta_sql_u64(row, 2);
    ret_extent->object.serial = meta_sql_u64(row, 3);
    ret_extent->object_offset = meta_sql_u64(row, 4);
    ret_extent->data = nullptr;
}

static int tally_bytes(struct meta_db *db,
                       const struct meta_extent *extent,
                       int64_t live)
{
    if (extent->object.session == 0) {
        return 0; /* inline */
    }
    return meta_object_tally_add(&db->tally, &extent->object, live);
}

/* The epoch of the current row of META_EXTENT_BELOW. */
static uint64_t row_born(struct meta_db *db)
{
    return meta_sql_u64(meta_db_statement(db, META_EXTENT_BELOW), 5);
}

/* The file loses `length` bytes from `offset` on of the current row of
 * META_EXTENT_BELOW. Keep them if a snapshot sees them, or else release them.
 */
static int retire(struct meta_db *db,
                  uint64_t ino,
                  const struct meta_extent *row,
                  uint64_t offset,
                  uint64_t length,
                  uint64_t died)
{
    const struct history_range part = { ino, offset, length, row->object,
                                        row->object_offset +
                                            (offset - row->offset) };
    uint64_t born = row_born(db);
    bool is_seen = false;
    int rc = history_is_seen(&db->history, ino, born, died, &is_seen);

    if (rc != 0) {
        return rc;
    }
    return is_seen ? history_keep_extent(&db->history, row->offset, &part, born,
                                         died)
                   : tally_bytes(db, row, -(int64_t)length);
}

static int insert_rows(struct meta_db *db,
                       uint64_t ino,
                       const struct meta_extent *extent,
                       uint64_t born)
{
    sqlite3_stmt *statement = meta_db_statement(db, META_EXTENT_INSERT);
    bool is_apart =
        extent->data != nullptr && meta_inline_is_needed(db, extent->length);
    int rc = extent->data != nullptr || extent->offset == 0
                 ? history_vacate(&db->history, ino)
                 : 0;

    if (rc != 0) {
        return rc;
    }
    meta_sql_bind(statement,
                  SQL_VALUES(ino, extent->offset, extent->length,
                             extent->object.session, extent->object.serial,
                             extent->object_offset));
    if (meta_db_epoch(db) > 0) {
        (void)sqlite3_bind_int64(statement, META_EPOCH_PARAMETER,
                                 (int64_t)born);
    }
    if (extent->data != nullptr && !is_apart) {
        meta_sql_bind_bytes(statement, 7, extent->data, extent->length);
    }
    rc = meta_sql_run(statement);
    (void)sqlite3_bind_null(statement, 7);
    return rc == 0 && is_apart ? meta_inline_insert(db, ino, extent) : rc;
}

/* What a scan of a range for trimming has found. */
struct trim_scan {
    uint64_t bytes;  /* covered within the range */
    bool at_start;   /* an extent starts where the range does */
    bool inside;     /* extents start later in the range */
    bool left;       /* one starts before it and reaches into it: left_offset */
    bool right;      /* one reaches beyond it: right_row */
    bool has_inline; /* one of them is inline */
    uint64_t left_offset;
    struct meta_extent right_row;
    uint64_t right_born;
};

/* Walk down from the range's end: extents do not overlap, so the first one that
 * does not start inside the range ends the walk. With `died` 0, nothing is kept
 * for snapshots. */
static int scan_range(struct meta_db *db,
                      uint64_t ino,
                      uint64_t from,
                      uint64_t to,
                      uint64_t died,
                      struct trim_scan *ret_scan)
{
    sqlite3_stmt *rows = meta_db_statement(db, META_EXTENT_BELOW);
    struct meta_extent extent;
    int rc = 0;

    *ret_scan = (struct trim_scan){ 0 };
    meta_sql_bind(rows, SQL_VALUES(ino, to));
    SQL_FOR_ROWS (rows, &rc) {
        uint64_t end;
        uint64_t bytes;

        read_row(rows, &extent);
        end = extent.offset + extent.length;
        if (end <= from) {
            break;
        }
        bytes = MIN(end, to) - MAX(extent.offset, from);
        ret_scan->bytes += bytes;
        ret_scan->has_inline |= extent.object.session == 0;
        rc = retire(db, ino, &extent, MAX(extent.offset, from), bytes, died);
        if (rc != 0) {
            break;
        }
        if (end > to) {
            ret_scan->right = true;
            ret_scan->right_row = extent;
            ret_scan->right_born = row_born(db);
        }
        if (extent.offset <= from) {
            ret_scan->at_start = extent.offset == from;
            ret_scan->left = extent.offset < from;
            ret_scan->left_offset = extent.offset;
            break;
        }
        ret_scan->inside = true;
    }
    return rc;
}

/* Run a statement with the parameters (ino, a, b). */
static int run_on_range(struct meta_db *db,
                        enum meta_statement which,
                        uint64_t ino,
                        uint64_t a,
                        uint64_t b)
{
    return meta_db_run(db, which, SQL_VALUES(ino, a, b));
}

/* The statements that remove a range from one of the tables. */
struct trim_statements {
    enum meta_statement split, cut, delete;
};

static int trim_table(struct meta_db *db,
                      const struct trim_statements *statements,
                      const struct trim_scan *scan,
                      uint64_t ino,
                      uint64_t from,
                      uint64_t to)
{
    int rc = 0;

    if (scan->right) {
        rc = run_on_range(db, statements->split, ino, scan->right_row.offset,
                          to);
    }
    if (rc == 0 && scan->left) {
        rc = run_on_range(db, statements->cut, ino, scan->left_offset, from);
    }
    if (rc == 0 && (scan->at_start || scan->inside)) {
        rc = run_on_range(db, statements->delete, ino, from, to);
    }
    return rc;
}

/* The same at half the cost, for extents of objects. A statement that copies a
 * row within its table makes SQLite build a temporary one. The row at `from` is
 * left as it is if `keeps_first`. */
static int trim_stored(struct meta_db *db,
                       const struct trim_scan *scan,
                       uint64_t ino,
                       uint64_t from,
                       uint64_t to,
                       bool keeps_first)
{
    int rc = 0;

    assert(!scan->has_inline);
    if (scan->right) {
        struct meta_extent rest = scan->right_row;

        rest.length -= to - rest.offset;
        rest.object_offset += to - rest.offset;
        rest.offset = to;
        rc = insert_rows(db, ino, &rest, scan->right_born);
    }
    if (rc == 0 && scan->left) {
        rc = meta_sql_change(&db->writer,
                             "UPDATE extent SET length = ?3 - offset"
                             " WHERE ino = ?1 AND offset = ?2",
                             SQL_VALUES(ino, scan->left_offset, from));
    }
    if (rc == 0 && (scan->inside || (scan->at_start && !keeps_first))) {
        rc = run_on_range(db, META_EXTENT_DELETE, ino, from + keeps_first, to);
    }
    return rc;
}

/* Remove what the scan has found in [from, to). */
static int trim_tables(struct meta_db *db,
                       const struct trim_scan *scan,
                       uint64_t ino,
                       uint64_t from,
                       uint64_t to)
{
    static const struct trim_statements extents = { META_EXTENT_SPLIT,
                                                    META_EXTENT_CUT,
                                                    META_EXTENT_DELETE };
    static const struct trim_statements bytes = { META_INLINE_SPLIT,
                                                  META_INLINE_CUT,
                                                  META_INLINE_DELETE };
    int rc = scan->has_inline ? trim_table(db, &extents, scan, ino, from, to)
                              : trim_stored(db, scan, ino, from, to, false);

    if (rc == 0 && scan->has_inline && meta_db_has_side_tables(db)) {
        rc = trim_table(db, &bytes, scan, ino, from, to);
    }
    return rc;
}

/* Whether `extent` can take over a row that the scan from its offset has found.
 * The first extent of a file needs history_vacate(). While slots move, one
 * changed row is one entry of `slot_change`, and earlier levels make two. */
static bool can_reuse_row(const struct meta_db *db,
                          const struct trim_scan *scan,
                          const struct meta_extent *extent)
{
    return scan->at_start && !scan->has_inline && extent->data == nullptr &&
           extent->offset > 0 &&
           meta_db_feature_level(db) >= FEATURE_LEVEL_DORMANCY;
}

#define REUSE_ROW(more)                                         \
    "UPDATE extent SET length = ?3, session = ?4, serial = ?5," \
    " object_offset = ?6" more " WHERE ino = ?1 AND offset = ?2"

/* The result of trim_tables() up to `to` and insert_rows(). */
static int reuse_row(struct meta_db *db,
                     const struct trim_scan *scan,
                     uint64_t ino,
                     const struct meta_extent *extent,
                     uint64_t to,
                     uint64_t born)
{
    const int64_t values[] = {
        (int64_t)ino,
        (int64_t)extent->offset,
        (int64_t)extent->length,
        (int64_t)extent->object.session,
        (int64_t)extent->object.serial,
        (int64_t)extent->object_offset,
        (int64_t)born,
    };
    int rc = trim_stored(db, scan, ino, extent->offset, to, true);

    assert(can_reuse_row(db, scan, extent));
    if (rc != 0) {
        return rc;
    }
    return meta_db_epoch(db) > 0
               ? meta_sql_change(&db->writer, REUSE_ROW(", born = ?7"), values,
                                 7)
               : meta_sql_change(&db->writer, REUSE_ROW(""), values, 6);
}

int meta_extent_trim(struct meta_db *db,
                     uint64_t ino,
                     uint64_t from,
                     uint64_t to,
                     const struct meta_extent *first,
                     uint64_t *ret_bytes)
{
    struct trim_scan scan = { 0 };
    uint64_t died;
    int rc = history_extent_death(&db->history, ino, &died);

    assert(from < to && (first == nullptr || first->offset == from));
    if (rc == 0) {
        rc = scan_range(db, ino, from, to, died, &scan);
    }
    *ret_bytes = scan.bytes;
    if (rc == 0 && first != nullptr && can_reuse_row(db, &scan, first)) {
        rc = tally_bytes(db, first, (int64_t)first->length);
        return rc != 0
                   ? rc
                   : reuse_row(db, &scan, ino, first, to, meta_db_epoch(db));
    }
    rc = rc != 0 ? rc : trim_tables(db, &scan, ino, from, to);
    return rc != 0 || first == nullptr ? rc
                                       : meta_extent_insert(db, ino, first);
}

/* retire() for the whole current row of META_EXTENT_BELOW, in a file that loses
 * all later extents too. Sets `scan->has_inline` if inline_data may have a row
 * to delete. Most small files have none: see H6 in history.h. */
static int retire_last(struct meta_db *db,
                       uint64_t ino,
                       const struct meta_extent *row,
                       uint64_t died,
                       struct trim_scan *scan)
{
    const struct history_range range = { ino, 0, row->length, row->object,
                                         row->object_offset };
    bool stays = false;
    int rc = 0;

    if (died > 0 && row->offset == 0 && !scan->has_inline &&
        sqlite3_column_int(meta_db_statement(db, META_EXTENT_BELOW), 6) != 0) {
        rc = history_is_seen(&db->history, ino, row_born(db), died, &stays);
    }
    if (stays) {
        return history_keep_reference(&db->history, &range, row_born(db), died);
    }
    scan->has_inline |= row->object.session == 0;
    return rc != 0 ? rc : retire(db, ino, row, row->offset, row->length, died);
}

int meta_extent_drop_tail(struct meta_db *db,
                          uint64_t ino,
                          uint64_t *budget,
                          uint64_t *ret_bytes)
{
    sqlite3_stmt *rows = meta_db_statement(db, META_EXTENT_BELOW);
    struct meta_extent extent = { .offset = INT64_MAX };
    struct trim_scan scan = { .inside = true };
    uint64_t died;
    int rc = history_extent_death(&db->history, ino, &died);

    *ret_bytes = 0;
    meta_sql_bind(rows, SQL_VALUES(ino, INT64_MAX));
    SQL_FOR_ROWS_WHILE (rows, &rc, *budget > 0) {
        read_row(rows, &extent);
        *ret_bytes += extent.length;
        rc = retire_last(db, ino, &extent, died, &scan);
        --*budget;
    }
    if (rc == 0 && *ret_bytes > 0) {
        rc = trim_tables(db, &scan, ino, extent.offset, INT64_MAX);
    }
    return rc;
}

/* Replace the inline extent `before` by one that also has the bytes of the
 * next. */
static int join_inline(struct meta_db *db,
                       uint64_t ino,
                       const struct meta_extent *before,
                       const struct meta_extent *next)
{
    static const struct trim_scan scan = { .inside = true, .has_inline = true };
    struct meta_extent joined = *before;
    uint8_t bytes[META_INLINE_MAX];
    int rc = trim_tables(db, &scan, ino, before->offset, next->offset);

    joined.length += next->length;
    joined.data = bytes;
    assert(joined.length <= sizeof bytes);
    memcpy(bytes, before->data, before->length);
    memcpy(bytes + before->length, next->data, next->length);
    return rc != 0 ? rc : insert_rows(db, ino, &joined, meta_db_epoch(db));
}

/* Append inline bytes to the inline extent that ends where they begin, so that
 * a file that grows by small appends stays one extent. Errors: -ENOENT there is
 * no such extent with room */
static int grow_inline(struct meta_db *db,
                       uint64_t ino,
                       const struct meta_extent *extent)
{
    struct meta_extent_list list = { 0 };
    uint64_t from;
    uint64_t to;
    int rc =
        meta_db_integer(db, META_EXTENT_GROWABLE,
                        SQL_VALUES(ino, extent->offset, extent->length), &from);

    if (rc == 0) {
        rc = meta_extent_collect(db, ino, from, extent->offset, &list, &to);
    }
    if (rc == 0) {
        rc = list.n == 1 ? join_inline(db, ino, &list.extents[0], extent)
                         : -EBADMSG;
    }
    meta_extent_list_close(&list);
    return rc;
}

int meta_extent_insert(struct meta_db *db,
                       uint64_t ino,
                       const struct meta_extent *extent)
{
    int rc;

    assert(extent->length > 0);
    assert(extent->data == nullptr || extent->object.session == 0);
    if (extent->data != nullptr && extent->object.serial == 0 &&
        extent->offset > 0) {
        rc = grow_inline(db, ino, extent);
        if (rc != -ENOENT) {
            return rc;
        }
    }
    rc = tally_bytes(db, extent, (int64_t)extent->length);
    return rc != 0 ? rc : insert_rows(db, ino, extent, meta_db_epoch(db));
}

/* Find the longest end of [*from, to) whose extents all snapshots see alike,
 * and raise `*from` to its start. `*ret_born` is the latest of their epochs. */
static int find_joinable(struct meta_db *db,
                         uint64_t ino,
                         uint64_t *from,
                         uint64_t to,
                         uint64_t *ret_born)
{
    sqlite3_stmt *rows = meta_db_statement(db, META_EXTENT_BELOW);
    bool is_divided = false;
    uint64_t start = to;
    int rc = 0;

    meta_sql_bind(rows, SQL_VALUES(ino, to));
    while (rc == 0 && !is_divided && start > *from &&
           (rc = meta_sql_row(rows)) == 0) {
        uint64_t born = row_born(db);
        uint64_t other = start < to ? *ret_born : born;

        rc = history_is_seen(&db->history, ino, MIN(born, other),
                             MAX(born, other), &is_divided);
        if (!is_divided) {
            start = meta_sql_u64(rows, 0);
            *ret_born = MAX(born, other);
        }
    }
    (void)sqlite3_reset(rows);
    *from = MAX(*from, start);
    return rc == -ENOENT ? -EBADMSG : rc;
}

/* Replace as much of the end of `rest` as one row can, and shorten it. */
static int replace_end(struct meta_db *db,
                       uint64_t ino,
                       struct meta_extent *rest)
{
    struct meta_extent part = *rest;
    uint64_t to = rest->offset + rest->length;
    struct trim_scan scan;
    uint64_t born = 0;
    int rc = meta_db_epoch(db) > 0
                 ? find_joinable(db, ino, &part.offset, to, &born)
                 : 0;

    rest->length = part.offset - rest->offset;
    part.length -= rest->length;
    part.object_offset += rest->length;
    if (part.data != nullptr) {
        part.data += rest->length;
    }
    if (rc == 0) {
        rc = scan_range(db, ino, part.offset, to, 0, &scan);
    }
    if (rc != 0 || scan.bytes != part.length) {
        return rc != 0 ? rc : -EBADMSG;
    }
    if (can_reuse_row(db, &scan, &part)) {
        return reuse_row(db, &scan, ino, &part, to, born);
    }
    rc = trim_tables(db, &scan, ino, part.offset, to);
    return rc != 0 ? rc : insert_rows(db, ino, &part, born);
}

int meta_extent_replace(struct meta_db *db,
                        uint64_t ino,
                        const struct meta_extent *copy)
{
    struct meta_extent rest = *copy;
    int rc = tally_bytes(db, copy, (int64_t)copy->length);

    while (rc == 0 && rest.length > 0) {
        rc = replace_end(db, ino, &rest);
    }
    return rc;
}

int meta_extent_pack(struct meta_db *db,
                     uint64_t ino,
                     const struct meta_extent *extent)
{
    int rc = meta_db_run(
        db, META_EXTENT_PACK,
        SQL_VALUES(ino, extent->offset, extent->length, extent->object.session,
                   extent->object.serial, extent->object_offset));

    assert(extent->object.session != 0);
    if (rc != 0 || sqlite3_changes(db->writer.handle) == 0) {
        return rc;
    }
    rc = tally_bytes(db, extent, (int64_t)extent->length);
    return rc != 0 ? rc
                   : run_on_range(db, META_INLINE_DELETE, ino, extent->offset,
                                  extent->offset + 1);
}

void meta_extent_list_close(struct meta_extent_list *list)
{
    for (size_t i = 0; i < list->n; i++) {
        free((void *)(uintptr_t)list->extents[i].data);
    }
    free(list->extents);
    *list = (struct meta_extent_list){ 0 };
}

/* Give the inline `extent`, which begins `skip` bytes into the current row of
 * META_EXTENT_FROM, a copy of its bytes. */
static int copy_inline(struct meta_db *db,
                       uint64_t ino,
                       uint64_t skip,
                       struct meta_extent *extent)
{
    const uint8_t *bytes =
        sqlite3_column_blob(meta_db_statement(db, META_EXTENT_FROM), 5);
    uint8_t *copy = malloc(extent->length);
    int rc = 0;

    if (copy == nullptr) {
        return -ENOMEM;
    }
    if (bytes != nullptr) {
        memcpy(copy, bytes + skip, extent->length);
    } else {
        rc = meta_inline_read(db, ino, extent->offset - skip, skip,
                              extent->length, copy);
    }
    if (rc != 0) {
        free(copy);
        return rc;
    }
    extent->data = copy;
    return 0;
}

/* Append the part of the current row of META_EXTENT_FROM in [from, to). */
static int list_add(struct meta_db *db,
                    struct meta_extent_list *list,
                    uint64_t ino,
                    uint64_t from,
                    uint64_t to)
{
    struct meta_extent extent;
    uint64_t skip;

    read_row(meta_db_statement(db, META_EXTENT_FROM), &extent);
    skip = MAX(extent.offset, from) - extent.offset;
    extent.length =
        MIN(extent.offset + extent.length, to) - MAX(extent.offset, from);
    extent.offset += skip;
    if (extent.object.session == 0) {
        int rc = copy_inline(db, ino, skip, &extent);

        if (rc != 0) {
            return rc;
        }
        list->inline_bytes += extent.length;
    }
    if (extent.object.session != 0 || extent.object.serial != 0) {
        extent.object_offset += skip;
    }
    if (ARRAY_RESERVE(&list->extents, &list->capacity, list->n + 1) != 0) {
        free((void *)(uintptr_t)extent.data);
        return -ENOMEM;
    }
    list->extents[list->n++] = extent;
    return 0;
}

int meta_extent_collect(struct meta_db *db,
                        uint64_t ino,
                        uint64_t from,
                        uint64_t to,
                        struct meta_extent_list *ret_list,
                        uint64_t *ret_to)
{
    sqlite3_stmt *rows = meta_db_statement(db, META_EXTENT_FROM);
    int rc = 0;

    *ret_to = to;
    meta_sql_bind(rows, SQL_VALUES(ino, from, to));
    SQL_FOR_ROWS (rows, &rc) {
        uint64_t offset = meta_sql_u64(rows, 0);

        if (ret_list->n == COLLECT_EXTENTS_MAX ||
            ret_list->inline_bytes >= COLLECT_INLINE_MAX) {
            *ret_to = MAX(offset, from);
            break;
        }
        rc = list_add(db, ret_list, ino, from, to);
    }
    return rc;
}

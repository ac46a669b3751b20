#include "storaged/meta/slots/slot_export.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/meta/ino.h"
#include "common/array.h"
#include "proto/wire.h"
#include "storaged/meta/db/meta_object.h"
#include "storaged/meta/slots/slot_tables.h"

/* Changes that are examined per row of a chunk. A row that has changed several
 * times among them is sent once. */
constexpr int CHANGES_PER_ROW = 8;

/* The keys of the ?2 changes after ?1, each with the last of its numbers. */
#define CHANGES(key)                                         \
    "SELECT max(number), tbl, ino, " key " FROM slot_change" \
    " WHERE number > ?1 AND number <= ?1 + ?2"               \
    " GROUP BY tbl, ino, " key " ORDER BY 1"

/* A chunk being read. */
struct reading {
    struct slot_tables tables;
    size_t rows_max;
    enum slot_table table;            /* being scanned */
    Gabion__SlotChunk *chunk;         /* borrowed */
    size_t size;                      /* of the blobs in its rows */
    struct meta_object_tally objects; /* that its extents refer to */
};

static bool is_full(const struct reading *reading)
{
    return reading->chunk->n_row >= reading->rows_max ||
           reading->size >= SLOT_CHUNK_BYTES;
}

static Gabion__SlotRow *last_row(const struct reading *reading)
{
    return reading->chunk->row[reading->chunk->n_row - 1];
}

/* Add `n` columns of the current result, from `first` on. */
static int add_columns(struct reading *reading,
                       enum slot_table table,
                       sqlite3_stmt *result,
                       int first,
                       size_t n)
{
    Gabion__SlotChunk *chunk = reading->chunk;
    Gabion__SlotRow *row = nullptr;
    int rc = ARRAY_GROW(&chunk->row, chunk->n_row) == 0
                 ? slot_row_read(result, first, n, &row)
                 : -ENOMEM;

    if (rc != 0) {
        return rc;
    }
    row->table = table;
    chunk->row[chunk->n_row++] = row;
    for (size_t i = 0; i < row->n_blob; i++) {
        reading->size += row->blob[i].len;
    }
    return 0;
}

static int add_row(struct reading *reading,
                   enum slot_table table,
                   sqlite3_stmt *result)
{
    int shift = slot_table_extent_shift(table);
    struct object_id id;
    int rc = add_columns(reading, table, result, 0,
                         (size_t)sqlite3_column_count(result));

    if (rc != 0 || shift < 0) {
        return rc;
    }
    id.session = meta_sql_u64(result, SLOT_COLUMN_SESSION + shift);
    id.serial = meta_sql_u64(result, SLOT_COLUMN_SERIAL + shift);
    return id.session != 0 ? meta_object_tally_add(&reading->objects, &id, 0)
                           : 0;
}

/* ------------------------------------------------------------------- scan */

/* Move the cursor past the current result. */
static int pass_row(struct reading *reading, sqlite3_stmt *result)
{
    Gabion__SlotCursor *next = reading->chunk->next;

    gabion__slot_row__free_unpacked(next->after, nullptr);
    next->after = nullptr;
    return slot_row_read(result, 0, slot_table_key_size(reading->table),
                         &next->after);
}

static bool has_last_key(const struct reading *reading, sqlite3_stmt *result)
{
    return reading->table == SLOT_TABLE_FILE_LOCK &&
           last_row(reading)->integer[SLOT_COLUMN_INO] ==
               sqlite3_column_int64(result, SLOT_COLUMN_INO);
}

/* Add the rows of the cursor's table in one slot. `after` is NULL, or the key
 * to continue from. */
static int scan_slot(struct reading *reading,
                     unsigned slot,
                     const Gabion__SlotRow *after)
{
    uint64_t last = ino_make(slot + 1, 0) - 1;
    sqlite3_stmt *rows = nullptr;
    int rc =
        slot_tables_get(&reading->tables, reading->table, SLOT_SCAN, &rows);

    if (rc != 0) {
        return rc == -EAGAIN ? 0 : rc;
    }
    meta_sql_bind(rows, SQL_VALUES(ino_make(slot, 0), -1, -1, last));
    if (after != nullptr) {
        slot_row_bind(rows, after, slot_table_key_size(reading->table));
    }
    SQL_FOR_ROWS (rows, &rc) {
        if (is_full(reading) && !has_last_key(reading, rows)) {
            break;
        }
        rc = add_row(reading, reading->table, rows);
        if (rc == 0 && is_full(reading)) {
            rc = pass_row(reading, rows);
        }
    }
    return rc;
}

static int scan(struct reading *reading,
                const struct slot_set *slots,
                const Gabion__SlotRow *after)
{
    Gabion__SlotCursor *next = reading->chunk->next;
    unsigned slot = after != nullptr
                        ? ino_slot((uint64_t)after->integer[SLOT_COLUMN_INO])
                        : 0;
    int rc = 0;

    reading->chunk->backlog = SLOT_BACKLOG_UNKNOWN;
    reading->table = slot_table_from_cursor(next->table);
    while (rc == 0 && reading->table < SLOT_TABLES && !is_full(reading)) {
        slot = slot_set_next(slots, slot);
        if (slot < METADATA_SLOTS) {
            rc = scan_slot(reading, slot++, after);
        } else {
            reading->table++;
            slot = 0;
        }
        after = nullptr;
    }
    next->table = reading->table < SLOT_TABLES
                      ? slot_table_to_cursor(reading->table)
                      : SLOT_CURSOR_END;
    return rc;
}

/* ---------------------------------------------------------------- changes */

/* Add the removal of a changed key, and the rows that have the key now. */
static int add_change(struct reading *reading, sqlite3_stmt *change)
{
    int64_t number = sqlite3_column_int64(change, 0);
    enum slot_table table = (enum slot_table)sqlite3_column_int(change, 1);
    sqlite3_stmt *rows = nullptr;
    int rc = table < SLOT_TABLES
                 ? slot_tables_get(&reading->tables, table, SLOT_GET, &rows)
                 : -EBADMSG;

    if (rc == 0) {
        rc = add_columns(reading, table, change, 2, slot_table_key_size(table));
    }
    if (rc != 0) {
        return rc;
    }
    last_row(reading)->is_removal = true;
    slot_row_bind(rows, last_row(reading), slot_table_key_size(table));
    SQL_FOR_ROWS (rows, &rc) {
        rc = add_row(reading, table, rows);
    }
    reading->chunk->next->change = (uint64_t)number;
    return rc;
}

static int add_changes(struct reading *reading)
{
    Gabion__SlotCursor *next = reading->chunk->next;
    sqlite3_stmt *changes = nullptr;
    int64_t last = 0;
    bool has_third = false;
    int rc = slot_tables_log_has_third(reading->tables.sql, &has_third);

    if (rc == 0) {
        rc =
            meta_sql_query(reading->tables.sql,
                           has_third ? CHANGES("key, third") : CHANGES("key"),
                           SQL_VALUES(next->change, (int64_t)reading->rows_max *
                                                        CHANGES_PER_ROW),
                           &changes);
    }
    SQL_FOR_ROWS_WHILE (changes, &rc, !is_full(reading)) {
        rc = add_change(reading, changes);
    }
    if (rc == 0) {
        rc = meta_sql_integer(reading->tables.sql,
                              "SELECT coalesce(max(number), 0)"
                              " FROM slot_change",
                              &last);
    }
    /* A replica that lags behind the cursor must not report the end. */
    reading->chunk->backlog = (uint64_t)last >= next->change
                                  ? (uint64_t)last - next->change
                                  : SLOT_BACKLOG_UNKNOWN;
    return rc;
}

/* ---------------------------------------------------------------- objects */

static int add_object(struct reading *reading, const struct object_id *id)
{
    Gabion__ObjectInfo *info = WIRE_ADD(reading->chunk, object, object_info);
    uint8_t bytes[OBJECT_ID_SIZE];
    int64_t row[4];
    int rc;

    if (info == nullptr) {
        return -ENOMEM;
    }
    rc = meta_sql_fetch(reading->tables.sql,
                        "SELECT size, k, m, unit FROM object"
                        " WHERE session = ?1 AND serial = ?2",
                        SQL_VALUES(id->session, id->serial), row);
    if (rc != 0) {
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    info->size = (uint64_t)row[0];
    info->k = (uint32_t)row[1];
    info->m = (uint32_t)row[2];
    info->unit = (uint32_t)row[3];
    info->is_narrow = (row[3] & META_UNIT_NARROW) != 0;
    object_id_encode(id, bytes);
    return wire_copy(&info->id, bytes, sizeof bytes);
}

static int add_objects(struct reading *reading)
{
    Gabion__SlotChunk *chunk = reading->chunk;
    size_t n = reading->objects.n;
    int rc = 0;

    if (n == 0) {
        return 0;
    }
    chunk->loan = calloc(n, sizeof *chunk->loan);
    if (chunk->loan == nullptr) {
        return -ENOMEM;
    }
    chunk->n_loan = n;
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = add_object(reading, &reading->objects.changes[i].id);
    }
    return rc;
}

static int fill(struct reading *reading,
                const struct slot_set *slots,
                const Gabion__SlotCursor *cursor)
{
    Gabion__SlotCursor *next = wire_new(&gabion__slot_cursor__descriptor);
    int rc;

    if (next == nullptr) {
        return -ENOMEM;
    }
    reading->chunk->next = next;
    next->n_chunks = cursor->n_chunks + 1;
    next->table = cursor->table;
    next->change = cursor->change;
    rc = cursor->table != SLOT_CURSOR_END ? scan(reading, slots, cursor->after)
                                          : add_changes(reading);
    return rc != 0 ? rc : add_objects(reading);
}

int slot_export_read(struct meta_sql *sql,
                     const struct slot_set *slots,
                     const Gabion__SlotCursor *cursor,
                     size_t rows_max,
                     Gabion__SlotChunk **ret_chunk)
{
    struct reading reading = { .tables = { .sql = sql },
                               .rows_max = rows_max,
                               .chunk = malloc(sizeof *reading.chunk) };
    int rc;

    if (reading.chunk == nullptr) {
        return -ENOMEM;
    }
    gabion__slot_chunk__init(reading.chunk);
    rc = fill(&reading, slots, cursor);
    slot_tables_close(&reading.tables);
    meta_object_tally_close(&reading.objects);
    if (rc != 0) {
        gabion__slot_chunk__free_unpacked(reading.chunk, nullptr);
        return rc;
    }
    *ret_chunk = reading.chunk;
    return 0;
}

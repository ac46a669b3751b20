/* Adds and deletes the rows of moving slots, and keeps what is derived from
 * them right: counters, the live bytes of objects, and the orphans.
 *
 * An orphan that has arrived is *staged* under the negated inode number, which
 * hides it from the reaper and from heartbeats until the slots are served. */
#include "storaged/meta/slots/slot_rows.h"

#include <errno.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_inode.h"
#include "storaged/meta/db/meta_loan.h"
#include "storaged/meta/slots/slot_export.h"
#include "storaged/meta/slots/slot_tables.h"

constexpr int COLUMNS_MAX = SLOT_COLUMN_SERIAL + 2; /* with `died` */

static struct object_id object_of(const int64_t columns[])
{
    return (struct object_id){ (uint64_t)columns[SLOT_COLUMN_SESSION],
                               (uint64_t)columns[SLOT_COLUMN_SERIAL] };
}

/* Account for a row that was added (`sign` 1) or deleted (-1). */
static int count_row(struct meta_db *db,
                     enum slot_table table,
                     const int64_t columns[],
                     int sign)
{
    int shift = slot_table_extent_shift(table);

    if (table == SLOT_TABLE_OLD_EXTENT) {
        db->history.size_change += sign * columns[SLOT_COLUMN_LENGTH + shift];
    }
    if (shift >= 0 && columns[SLOT_COLUMN_SESSION + shift] != 0) {
        const struct object_id id = object_of(columns + shift);

        return meta_object_tally_add(
            &db->tally, &id, sign * columns[SLOT_COLUMN_LENGTH + shift]);
    }
    if (table == SLOT_TABLE_REWRITE &&
        (uint64_t)columns[SLOT_COLUMN_MARK] >= db->counters.next_mark) {
        db->counters.next_mark = (uint64_t)columns[SLOT_COLUMN_MARK] + 1;
    }
    if (table != SLOT_TABLE_INODE) {
        return 0;
    }
    db->counters.n_inodes += (uint64_t)sign;
    if (columns[SLOT_COLUMN_ORPHAN] == 0) {
        return 0;
    }
    return meta_db_run(
        db, sign > 0 ? META_ORPHAN_INSERT : META_ORPHAN_DELETE,
        (int64_t[]){ -columns[SLOT_COLUMN_INO], columns[SLOT_COLUMN_INO] },
        sign > 0 ? 2 : 1);
}

/* Delete the rows that have the key of `row`. */
static int delete_rows(struct meta_db *db,
                       struct slot_tables *tables,
                       const Gabion__SlotRow *row)
{
    sqlite3_stmt *deleted = nullptr;
    int rc = slot_tables_get(tables, row->table, SLOT_DELETE, &deleted);

    if (rc == 0) {
        slot_row_bind(deleted, row, slot_table_key_size(row->table));
    }
    SQL_FOR_ROWS (deleted, &rc) {
        int64_t columns[COLUMNS_MAX] = { 0 };

        for (int i = 0; i < sqlite3_column_count(deleted); i++) {
            columns[i] = sqlite3_column_int64(deleted, i);
        }
        rc = count_row(db, row->table, columns, -1);
    }
    return rc;
}

/* Errors: -ENOENT the row is an extent on one of this shard's objects that has
 * become garbage since the source read the row */
static int check_live(struct meta_db *db, const Gabion__SlotRow *row)
{
    struct object_id id;
    uint64_t size;
    int shift = slot_table_extent_shift(row->table);

    if (shift < 0) {
        return 0;
    }
    id = object_of(row->integer + shift);
    return id.session != 0 && object_id_shard(&id) == db->id.shard
               ? meta_object_live_size(db, &id, &size)
               : 0;
}

/* Record the run of an old row that has just been inserted. */
static int note_if_old(struct meta_db *db, const Gabion__SlotRow *row)
{
    static const enum slot_table old_tables[HISTORY_TABLES] = {
        [HISTORY_EXTENT] = SLOT_TABLE_OLD_EXTENT,
        [HISTORY_INODE] = SLOT_TABLE_OLD_INODE,
        [HISTORY_DENTRY] = SLOT_TABLE_OLD_DENTRY,
        [HISTORY_CUT] = SLOT_TABLE_OLD_CUT,
        [HISTORY_XATTR] = SLOT_TABLE_OLD_XATTR,
        [HISTORY_SYMLINK] = SLOT_TABLE_OLD_SYMLINK,
        [HISTORY_EXTRA] = SLOT_TABLE_OLD_INODE_EXTRA,
        [HISTORY_LINK] = SLOT_TABLE_OLD_LINK,
    };

    for (enum history_table i = 0; i < HISTORY_TABLES; i++) {
        if (old_tables[i] == row->table) {
            size_t died_index = 0; /* it is the last integer of the key */

            for (size_t j = 1; j < slot_table_key_size(row->table); j++) {
                died_index += row->types[j] == 'i';
            }
            return history_note_added(&db->history, i,
                                      (uint64_t)row->integer[died_index]);
        }
    }
    return 0;
}

static int insert_row(struct meta_db *db,
                      struct slot_tables *tables,
                      const Gabion__SlotRow *row)
{
    sqlite3_stmt *insert = nullptr;
    int rc = check_live(db, row);

    if (rc == 0) {
        rc = slot_tables_get(tables, row->table, SLOT_INSERT, &insert);
    }
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    slot_row_bind(insert, row, strlen(row->types));
    rc = meta_sql_run(insert);
    if (rc == 0) {
        rc = note_if_old(db, row);
    }
    return rc != 0 ? rc : count_row(db, row->table, row->integer, 1);
}

/* The number of leading integers that count_row() uses. */
static size_t n_counted(const Gabion__SlotRow *row)
{
    if (row->is_removal) {
        return 1;
    }
    switch (row->table) {
    case SLOT_TABLE_EXTENT:
        return COLUMNS_MAX - 1;
    case SLOT_TABLE_OLD_EXTENT:
        return COLUMNS_MAX;
    case SLOT_TABLE_INODE:
    case SLOT_TABLE_REWRITE:
        return 2;
    default:
        return 1;
    }
}

/* Whether it is the row of an inode at one of the feature levels from 3 on.
 * Level 5 adds `birth`, 6 the preallocated ranges, and 7 `reserved`. */
static bool is_inode_row(const Gabion__SlotRow *row)
{
    size_t n = row->is_removal ? 0 : strlen(row->types);

    if (row->table == SLOT_TABLE_OLD_INODE) {
        return n == 18 || n == 19;
    }
    return row->table == SLOT_TABLE_INODE &&
           (n == META_INODE_BIRTH_COLUMN || n == META_INODE_UNWRITTEN_COLUMN ||
            n == META_INODE_RESERVED_COLUMN ||
            n == META_INODE_RESERVED_COLUMN + 1);
}

/* Whether the row lacks the columns that a feature level has added: `born` and
 * change marks, or `series_ns`. Its source has not migrated yet. */
static bool is_of_lower_level(const Gabion__SlotRow *row)
{
    static const size_t n_columns[SLOT_TABLES] = {
        [SLOT_TABLE_INODE] = META_INODE_N_COLUMNS,
        [SLOT_TABLE_DENTRY] = 5,
        [SLOT_TABLE_EXTENT] = 7,
        [SLOT_TABLE_CUT] = 3,
        [SLOT_TABLE_SYMLINK] = 2,
        [SLOT_TABLE_XATTR] = 3,
        [SLOT_TABLE_INODE_EXTRA] = 4,
        [SLOT_TABLE_TRASH] = 6,
    };

    return !row->is_removal && strlen(row->types) == n_columns[row->table];
}

/* Check that the row fits its table and belongs to the slots. Errors:
 * -EINVAL; -EAGAIN this shard does not have the table or a column yet */
static int check_row(struct slot_tables *tables,
                     const struct slot_set *slots,
                     const Gabion__SlotRow *row)
{
    size_t n = strlen(row->types);
    sqlite3_stmt *statement = nullptr;
    size_t n_wanted;
    int rc;

    if (row->table >= SLOT_TABLES || strspn(row->types, "i") < n_counted(row) ||
        !slot_set_has(slots,
                      ino_slot((uint64_t)row->integer[SLOT_COLUMN_INO]))) {
        return -EINVAL;
    }
    rc = slot_tables_get(tables, row->table,
                         row->is_removal ? SLOT_DELETE : SLOT_INSERT,
                         &statement);
    n_wanted = (size_t)sqlite3_bind_parameter_count(statement);
    if (rc != 0 || n == n_wanted) {
        return rc;
    }
    if (n > n_wanted) {
        return row->table == SLOT_TABLE_TRASH || is_inode_row(row) ? -EAGAIN
                                                                   : -EINVAL;
    }
    return is_of_lower_level(row) || is_inode_row(row) ? 0 : -EINVAL;
}

/* Add another shard's object to the tally, unless it is live here. Errors:
 * -EAGAIN its loan has been refused */
static int borrow(struct meta_db *db,
                  const Gabion__ObjectInfo *info,
                  uint64_t loan)
{
    struct object_id id;
    uint64_t size;
    int rc;

    object_id_decode(info->id.data, &id);
    if (object_id_shard(&id) == db->id.shard) {
        return 0;
    }
    rc = meta_object_live_size(db, &id, &size);
    if (rc != -ENOENT) {
        return rc;
    }
    rc = loan != 0 ? meta_loan_check(db, object_id_shard(&id), loan)
                   : -ERR_MUST_COPY;
    if (rc == 0) {
        rc = meta_object_create(db, info);
    }
    return rc == -ERR_MUST_COPY ? -EAGAIN : rc;
}

int slot_rows_import(struct meta_db *db,
                     const struct slot_set *slots,
                     const Gabion__SlotChunk *chunk)
{
    struct slot_tables tables = { .sql = &db->writer };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < chunk->n_row; i++) {
        rc = check_row(&tables, slots, chunk->row[i]);
    }
    for (size_t i = 0; rc == 0 && i < chunk->n_object; i++) {
        rc = borrow(db, chunk->object[i], chunk->loan[i]);
    }
    for (size_t i = 0; rc == 0 && i < chunk->n_row; i++) {
        rc = chunk->row[i]->is_removal ? delete_rows(db, &tables, chunk->row[i])
                                       : insert_row(db, &tables, chunk->row[i]);
    }
    slot_tables_close(&tables);
    meta_inode_cache_clear(db);
    return rc;
}

int slot_rows_purge(struct meta_db *db,
                    const struct slot_set *slots,
                    size_t rows_max,
                    bool *ret_is_done)
{
    const Gabion__SlotCursor start = GABION__SLOT_CURSOR__INIT;
    struct slot_tables tables = { .sql = &db->writer };
    Gabion__SlotChunk *chunk = nullptr;
    int rc = slot_export_read(&db->writer, slots, &start, rows_max, &chunk);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; rc == 0 && i < chunk->n_row; i++) {
        rc = delete_rows(db, &tables, chunk->row[i]);
    }
    *ret_is_done = chunk->next->table == SLOT_CURSOR_END;
    gabion__slot_chunk__free_unpacked(chunk, nullptr);
    slot_tables_close(&tables);
    meta_inode_cache_clear(db);
    return rc;
}

int slot_rows_count_staged(struct meta_db *db, int64_t *ret_n)
{
    return meta_sql_integer(
        &db->writer, "SELECT count(*) FROM orphan WHERE number < 0", ret_n);
}

int slot_rows_announce_staged(struct meta_db *db)
{
    char *text = sqlite3_mprintf(
        "UPDATE inode SET orphan = %lld + staged.position - 1 FROM"
        " (SELECT ino, row_number() OVER (ORDER BY number) AS position"
        "  FROM orphan WHERE number < 0) AS staged"
        " WHERE inode.ino = staged.ino;"
        "UPDATE orphan SET number ="
        " (SELECT i.orphan FROM inode AS i WHERE i.ino = -number)"
        " WHERE number < 0",
        (long long)db->counters.next_orphan);
    int rc = text != nullptr ? meta_sql_exec(&db->writer, text) : -ENOMEM;

    if (rc == 0) {
        db->counters.next_orphan +=
            (uint64_t)sqlite3_changes(db->writer.handle);
    }
    sqlite3_free(text);
    meta_inode_cache_clear(db);
    return rc;
}

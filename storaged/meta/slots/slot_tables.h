/* The tables whose rows belong to an inode, and so move with its slot. The
 * other files of a move treat rows as opaque, so a new column needs no change
 * here. A new table is either added to the list, or to the tables that stay in
 * test_apply_slots.c.
 *
 * A migration may add a table while slots move, if it creates it empty. A shard
 * skips the tables that it lacks, the source logs the changes of a new one from
 * its migration on, and the target delays its rows until it has migrated too.
 *
 * While a shard is the source of a move, triggers append the key of each
 * changed row of the moving slots to the table `slot_change`. All functions may
 * fail with the errors of SQLite. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/slot_set.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/sql/meta_sql.h"

/* The numbers are part of log entries, so add new ones at the end. */
enum slot_table {
    SLOT_TABLE_INODE,
    SLOT_TABLE_DENTRY,
    SLOT_TABLE_EXTENT,
    SLOT_TABLE_INLINE_DATA,
    SLOT_TABLE_CUT,
    SLOT_TABLE_SYMLINK,
    SLOT_TABLE_XATTR,
    SLOT_TABLE_XATTR_VALUE,
    SLOT_TABLE_INODE_EXTRA,
    SLOT_TABLE_REWRITE,
    SLOT_TABLE_REWRITE_REGION,
    SLOT_TABLE_FILE_LOCK,
    SLOT_TABLE_RETENTION,
    SLOT_TABLE_OLD_INODE,
    SLOT_TABLE_OLD_DENTRY,
    SLOT_TABLE_OLD_EXTENT,
    SLOT_TABLE_OLD_CUT,
    SLOT_TABLE_OLD_SYMLINK,
    SLOT_TABLE_OLD_XATTR,
    SLOT_TABLE_OLD_INODE_EXTRA,
    SLOT_TABLE_LINK,
    SLOT_TABLE_USAGE,
    SLOT_TABLE_USAGE_IN,
    SLOT_TABLE_OLD_LINK,
    SLOT_TABLE_TRASH,
    SLOT_TABLE_TRASH_RULE,
    SLOT_TABLE_TRASH_MOVE,
    SLOT_TABLES
};

/* The value of SlotCursor.table once all tables have been scanned. It is
 * stored, so it stays the same when tables are added. */
constexpr unsigned SLOT_CURSOR_END = 12;

/* Convert between the number of a table and SlotCursor.table, which skips
 * SLOT_CURSOR_END. */
uint32_t slot_table_to_cursor(uint32_t table);
uint32_t slot_table_from_cursor(uint32_t cursor);

/* A row begins with its *key*: the inode number, and in some tables one or two
 * more columns. Several rows have the same key
 * only in SLOT_TABLE_FILE_LOCK. These are the positions of the first integers
 * of a row. */
enum slot_column {
    SLOT_COLUMN_INO = 0,
    SLOT_COLUMN_ORPHAN = 1, /* of an inode */
    SLOT_COLUMN_MARK = 1,   /* of a file to rewrite */
    SLOT_COLUMN_LENGTH = 2, /* of an extent, like the next two; see below */
    SLOT_COLUMN_SESSION = 3,
    SLOT_COLUMN_SERIAL = 4
};

/* For a table of extents, the distance by which `died` shifts their columns.
 * -1 for any other table. */
int slot_table_extent_shift(enum slot_table table);

/* In all statements, ?1 is an inode number and the rest of a key follows. */
enum slot_statement {
    SLOT_SCAN,   /* the rows after the key, up to the inode ?4, in order */
    SLOT_GET,    /* the rows with the key */
    SLOT_DELETE, /* deletes them, and returns their enum slot_column */
    SLOT_INSERT, /* has one parameter per column */
    SLOT_STATEMENTS
};

/* Statements on the tables, prepared on demand. Initialize with only `sql`. */
struct slot_tables {
    struct meta_sql *sql;                                   /* borrowed */
    sqlite3_stmt *statements[SLOT_TABLES][SLOT_STATEMENTS]; /* owned */
};

void slot_tables_close(struct slot_tables *tables);

/* The number of columns in the table's key: 1 to 3. */
size_t slot_table_key_size(enum slot_table table);

/* Get a statement, which `tables` owns. Errors: -EAGAIN the database does not
 * have the table yet */
MUST_CHECK int slot_tables_get(struct slot_tables *tables,
                               enum slot_table table,
                               enum slot_statement which,
                               sqlite3_stmt **ret_statement);

/* Bind the first `n` columns of a validated row, which must stay valid until
 * the statement is reset. */
void slot_row_bind(sqlite3_stmt *statement,
                   const Gabion__SlotRow *row,
                   size_t n);

/* Copy `n` columns of the current result, from `first` on, to a new row that
 * the caller owns. Errors: -ENOMEM */
MUST_CHECK int slot_row_read(sqlite3_stmt *statement,
                             int first,
                             size_t n,
                             Gabion__SlotRow **ret_row);

/* Create the change log and its triggers for these slots, as far as they are
 * missing, or drop them. */
MUST_CHECK int slot_tables_log_changes(struct meta_sql *sql,
                                       const struct slot_set *slots);
MUST_CHECK int slot_tables_drop_log(struct meta_sql *sql);

/* Whether the change log has its column `third`. It gets that with the first
 * table that needs it, so at feature level 2 all releases create the same log.
 */
MUST_CHECK int slot_tables_log_has_third(struct meta_sql *sql, bool *ret_has);

/* Run the SQL `before` `after`, with a condition between them that the inode
 * number `ino` is in one of the slots. `ret_value` receives the one integer of
 * a query; it is NULL for other statements. */
MUST_CHECK int slot_tables_run(struct meta_sql *sql,
                               const char *before,
                               const struct slot_set *slots,
                               const char *after,
                               int64_t *ret_value);

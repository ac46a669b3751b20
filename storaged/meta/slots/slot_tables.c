#include "storaged/meta/slots/slot_tables.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "storaged/meta/db/meta_db.h"

static const struct table {
    const char *name;
    const char *ino;     /* the column with the inode number */
    const char *key;     /* the second column of the key, or NULL */
    const char *leading; /* the key, and what enum slot_column refers to */
    const char *third;   /* of the key, or NULL; never updated */
} all_tables[SLOT_TABLES] = {
    [SLOT_TABLE_INODE] = { "inode", "ino", nullptr, "ino,orphan", nullptr },
    [SLOT_TABLE_DENTRY] = { "dentry", "parent", "name", "parent,name",
                            nullptr },
    [SLOT_TABLE_EXTENT] = { "extent", "ino", "offset",
                            "ino,offset,length,session,serial", nullptr },
    [SLOT_TABLE_INLINE_DATA] = { "inline_data", "ino", "offset", "ino,offset",
                                 nullptr },
    [SLOT_TABLE_CUT] = { "cut", "ino", "end", "ino,end", nullptr },
    [SLOT_TABLE_SYMLINK] = { "symlink", "ino", nullptr, "ino", nullptr },
    [SLOT_TABLE_XATTR] = { "xattr", "ino", "name", "ino,name", nullptr },
    [SLOT_TABLE_XATTR_VALUE] = { "xattr_value", "ino", "name", "ino,name",
                                 nullptr },
    [SLOT_TABLE_INODE_EXTRA] = { "inode_extra", "ino", nullptr, "ino",
                                 nullptr },
    [SLOT_TABLE_REWRITE] = { "rewrite", "ino", nullptr, "ino,mark", nullptr },
    [SLOT_TABLE_REWRITE_REGION] = { "rewrite_region", "ino", "number",
                                    "ino,number", nullptr },
    [SLOT_TABLE_FILE_LOCK] = { "file_lock", "ino", nullptr, "ino", nullptr },
    [SLOT_TABLE_RETENTION] = { "retention", "ino", nullptr, "ino", nullptr },
    [SLOT_TABLE_TRASH] = { "trash", "ino", "key", "ino,key", nullptr },
    [SLOT_TABLE_TRASH_RULE] = { "trash_rule", "ino", nullptr, "ino", nullptr },
    [SLOT_TABLE_TRASH_MOVE] = { "trash_move", "ino", "number", "ino,number",
                                nullptr },
    [SLOT_TABLE_OLD_INODE] = { "old_inode", "ino", "died", "ino,died",
                               nullptr },
    [SLOT_TABLE_OLD_DENTRY] = { "old_dentry", "parent", "name",
                                "parent,name,died", "died" },
    [SLOT_TABLE_OLD_EXTENT] = { "old_extent", "ino", "offset",
                                "ino,offset,died,length,session,serial",
                                "died" },
    [SLOT_TABLE_OLD_CUT] = { "old_cut", "ino", "end", "ino,end,died", "died" },
    [SLOT_TABLE_OLD_SYMLINK] = { "old_symlink", "ino", "died", "ino,died",
                                 nullptr },
    [SLOT_TABLE_OLD_XATTR] = { "old_xattr", "ino", "name", "ino,name,died",
                               "died" },
    [SLOT_TABLE_OLD_LINK] = { "old_link", "ino", "entry", "ino,entry,died",
                              "died" },
    [SLOT_TABLE_OLD_INODE_EXTRA] = { "old_inode_extra", "ino", "died",
                                     "ino,died", nullptr },
    [SLOT_TABLE_LINK] = { "link", "ino", "entry", "ino,entry", nullptr },
    [SLOT_TABLE_USAGE] = { "usage", "base", "directory", "base,directory,owner",
                           "owner" },
    [SLOT_TABLE_USAGE_IN] = { "usage_in", "directory", "owner",
                              "directory,owner,slot", "slot" },
};

int slot_table_extent_shift(enum slot_table table)
{
    if (table == SLOT_TABLE_OLD_EXTENT) {
        return 1;
    }
    return table == SLOT_TABLE_EXTENT ? 0 : -1;
}

size_t slot_table_key_size(enum slot_table table)
{
    if (all_tables[table].third != nullptr) {
        return 3;
    }
    return all_tables[table].key != nullptr ? 2 : 1;
}

uint32_t slot_table_to_cursor(uint32_t table)
{
    return table < SLOT_CURSOR_END ? table : table + 1;
}

uint32_t slot_table_from_cursor(uint32_t cursor)
{
    assert(cursor != SLOT_CURSOR_END);
    return cursor < SLOT_CURSOR_END ? cursor : cursor - 1;
}

/* ------------------------------------------------------------- statements */

/* Consumes `text`. */
static int prepare(struct meta_sql *sql,
                   sqlite3_str *text,
                   sqlite3_stmt **ret_statement)
{
    char *string = sqlite3_str_finish(text);
    int code;

    if (string == nullptr) {
        return -ENOMEM;
    }
    code = sqlite3_prepare_v2(sql->handle, string, -1, ret_statement, nullptr);
    sqlite3_free(string);
    return code == SQLITE_OK ? 0 : meta_sql_fail(sql->handle, code);
}

/* Consumes `text`. */
static int execute(struct meta_sql *sql, sqlite3_str *text, int64_t *ret_value)
{
    char *string = sqlite3_str_finish(text);
    int rc = -ENOMEM;

    if (string != nullptr) {
        rc = ret_value != nullptr ? meta_sql_integer(sql, string, ret_value)
                                  : meta_sql_exec(sql, string);
    }
    sqlite3_free(string);
    return rc;
}

/* Append the names of the columns that move, the leading ones first, and count
 * them. A column `id` is a row number of one database, and stays. */
static int append_columns(struct meta_sql *sql,
                          const struct table *table,
                          sqlite3_str *text,
                          size_t *ret_n)
{
    sqlite3_str *query = sqlite3_str_new(nullptr);
    sqlite3_stmt *names = nullptr;
    int rc;

    sqlite3_str_appendf(query,
                        "SELECT name, instr(',%s,', ',' || name || ',')"
                        " FROM pragma_table_info('%s') WHERE name <> 'id'"
                        " ORDER BY cid",
                        table->leading, table->name);
    rc = prepare(sql, query, &names);
    sqlite3_str_appendall(text, table->leading);
    *ret_n = 0;
    SQL_FOR_ROWS (names, &rc) {
        ++*ret_n;
        if (sqlite3_column_int(names, 1) == 0) {
            sqlite3_str_appendf(text, ",%s", sqlite3_column_text(names, 0));
        }
    }
    (void)sqlite3_finalize(names);
    return rc;
}

static void append_match(const struct table *table, sqlite3_str *text)
{
    sqlite3_str_appendf(text, " FROM %s WHERE %s = ?1", table->name,
                        table->ino);
    if (table->key != nullptr) {
        sqlite3_str_appendf(text, " AND %s = ?2", table->key);
    }
    if (table->third != nullptr) {
        sqlite3_str_appendf(text, " AND %s = ?3", table->third);
    }
}

static void append_range(const struct table *table, sqlite3_str *text)
{
    sqlite3_str_appendf(text, " FROM %s WHERE %s <= ?4 AND ", table->name,
                        table->ino);
    if (table->third != nullptr) {
        sqlite3_str_appendf(text,
                            "(%s, %s, %s) > (?1, ?2, ?3) ORDER BY 1, 2, 3",
                            table->ino, table->key, table->third);
    } else if (table->key != nullptr) {
        sqlite3_str_appendf(text, "(%s, %s) > (?1, ?2) ORDER BY 1, 2",
                            table->ino, table->key);
    } else {
        sqlite3_str_appendf(text, "%s > ?1 ORDER BY 1", table->ino);
    }
}

static int append_statement(struct meta_sql *sql,
                            const struct table *table,
                            enum slot_statement which,
                            sqlite3_str *text)
{
    size_t n = 0;
    int rc = 0;

    if (which == SLOT_DELETE) {
        sqlite3_str_appendall(text, "DELETE");
        append_match(table, text);
        sqlite3_str_appendf(text, " RETURNING %s", table->leading);
    } else if (which == SLOT_INSERT) {
        /* An outdated entry may still have the cookie of a newer one. */
        sqlite3_str_appendf(text, "INSERT OR REPLACE INTO %s(", table->name);
        rc = append_columns(sql, table, text, &n);
        sqlite3_str_appendall(text, ") VALUES (?");
        for (size_t i = 1; i < n; i++) {
            sqlite3_str_appendall(text, ",?");
        }
        sqlite3_str_appendall(text, ")");
    } else {
        sqlite3_str_appendall(text, "SELECT ");
        rc = append_columns(sql, table, text, &n);
        (which == SLOT_GET ? append_match : append_range)(table, text);
    }
    return rc;
}

/* Errors: -EAGAIN the database does not have the table yet */
static int check_exists(struct meta_sql *sql, enum slot_table table)
{
    sqlite3_str *text = sqlite3_str_new(nullptr);
    int64_t n = 0;
    int rc;

    sqlite3_str_appendf(text,
                        "SELECT count(*) FROM sqlite_schema WHERE name = %Q",
                        all_tables[table].name);
    rc = execute(sql, text, &n);
    return rc == 0 && n == 0 ? -EAGAIN : rc;
}

int slot_tables_get(struct slot_tables *tables,
                    enum slot_table table,
                    enum slot_statement which,
                    sqlite3_stmt **ret_statement)
{
    sqlite3_stmt **statement = &tables->statements[table][which];
    int rc = 0;

    if (*statement == nullptr) {
        sqlite3_str *text = sqlite3_str_new(nullptr);

        rc = check_exists(tables->sql, table);
        if (rc == 0) {
            rc = append_statement(tables->sql, &all_tables[table], which, text);
        }
        if (rc != 0) {
            sqlite3_free(sqlite3_str_finish(text));
            return rc;
        }
        rc = prepare(tables->sql, text, statement);
    }
    *ret_statement = *statement;
    return rc;
}

void slot_tables_close(struct slot_tables *tables)
{
    for (size_t i = 0; i < SLOT_TABLES; i++) {
        for (size_t j = 0; j < SLOT_STATEMENTS; j++) {
            (void)sqlite3_finalize(tables->statements[i][j]);
            tables->statements[i][j] = nullptr;
        }
    }
}

/* ------------------------------------------------------------------- rows */

void slot_row_bind(sqlite3_stmt *statement,
                   const Gabion__SlotRow *row,
                   size_t n)
{
    const int64_t *integer = row->integer;
    const ProtobufCBinaryData *blob = row->blob;

    for (int i = 0; (size_t)i < n; i++) {
        if (row->types[i] == 'i') {
            (void)sqlite3_bind_int64(statement, i + 1, *integer++);
        } else if (row->types[i] == 'b') {
            meta_sql_bind_bytes(statement, i + 1, blob->data, blob->len);
            blob++;
        } else {
            (void)sqlite3_bind_null(statement, i + 1);
        }
    }
}

/* The tables have no text and no floating-point values. Errors: -ENOMEM */
static int add_column(sqlite3_stmt *statement,
                      int column,
                      Gabion__SlotRow *row,
                      char *ret_type)
{
    ProtobufCBinaryData *blob = &row->blob[row->n_blob];

    switch (sqlite3_column_type(statement, column)) {
    case SQLITE_NULL:
        *ret_type = 'n';
        return 0;
    case SQLITE_INTEGER:
        *ret_type = 'i';
        row->integer[row->n_integer++] =
            sqlite3_column_int64(statement, column);
        return 0;
    default:
        *ret_type = 'b';
        blob->len = (size_t)sqlite3_column_bytes(statement, column);
        blob->data = malloc(blob->len + 1);
        if (blob->data == nullptr) {
            return -ENOMEM;
        }
        if (blob->len > 0) {
            memcpy(blob->data, sqlite3_column_blob(statement, column),
                   blob->len);
        }
        row->n_blob++;
        return 0;
    }
}

int slot_row_read(sqlite3_stmt *statement,
                  int first,
                  size_t n,
                  Gabion__SlotRow **ret_row)
{
    Gabion__SlotRow *row = malloc(sizeof *row);
    int rc = 0;

    if (row == nullptr) {
        return -ENOMEM;
    }
    gabion__slot_row__init(row);
    row->types = calloc(n + 1, 1);
    row->integer = calloc(n, sizeof *row->integer);
    row->blob = calloc(n, sizeof *row->blob);
    if (row->types == nullptr || row->integer == nullptr ||
        row->blob == nullptr) {
        rc = -ENOMEM;
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = add_column(statement, first + (int)i, row, &row->types[i]);
    }
    if (rc != 0) {
        gabion__slot_row__free_unpacked(row, nullptr);
        return rc;
    }
    *ret_row = row;
    return 0;
}

/* ------------------------------------------------------------- change log */

/* Append the part of a condition that follows an inode number. */
static void append_is_in(sqlite3_str *text, const struct slot_set *slots)
{
    const char *separator = "";

    sqlite3_str_appendf(text, " >> %d IN (", META_SLOT_SHIFT);
    for (unsigned slot = slot_set_next(slots, 0); slot < METADATA_SLOTS;
         slot = slot_set_next(slots, slot + 1)) {
        sqlite3_str_appendf(text, "%s%u", separator, slot);
        separator = ",";
    }
    sqlite3_str_appendall(text, ")");
}

/* An update may change the key, so it logs the old and the new one. */
static const struct {
    const char *event;
    const char *row;
} triggers[] = { { "INSERT", "new" },
                 { "UPDATE", "new" },
                 { "UPDATE", "old" },
                 { "DELETE", "old" } };

constexpr size_t N_TRIGGERS = sizeof triggers / sizeof triggers[0];

static void append_trigger(sqlite3_str *text,
                           unsigned table_index,
                           unsigned trigger_index,
                           const struct slot_set *slots)
{
    const struct table *table = &all_tables[table_index];
    const char *key = table->key != nullptr ? table->key : table->ino;
    const char *event = triggers[trigger_index].event;
    const char *row = triggers[trigger_index].row;

    sqlite3_str_appendf(text,
                        "CREATE TRIGGER IF NOT EXISTS slot_change_%u_%u"
                        " AFTER %s ON %s WHEN %s.%s",
                        table_index, trigger_index, event, table->name, row,
                        table->ino);
    append_is_in(text, slots);
    if (strcmp(event, "UPDATE") == 0 && strcmp(row, "old") == 0) {
        sqlite3_str_appendf(text, " AND (old.%s, old.%s) <> (new.%s, new.%s)",
                            table->ino, key, table->ino, key);
    }
    sqlite3_str_appendf(text,
                        " BEGIN INSERT INTO slot_change(tbl, ino, key%s)"
                        " VALUES (%u, %s.%s, %s.%s",
                        table->third != nullptr ? ", third" : "", table_index,
                        row, table->ino, row, key);
    if (table->third != nullptr) {
        sqlite3_str_appendf(text, ", %s.%s", row, table->third);
    }
    sqlite3_str_appendall(text, "); END;");
}

int slot_tables_log_has_third(struct meta_sql *sql, bool *ret_has)
{
    int64_t n = 0;
    int rc = meta_sql_integer(
        sql,
        "SELECT count(*) FROM pragma_table_info('slot_change') WHERE name = "
        "'third'",
        &n);

    *ret_has = n != 0;
    return rc;
}

int slot_tables_log_changes(struct meta_sql *sql, const struct slot_set *slots)
{
    sqlite3_str *text = sqlite3_str_new(nullptr);
    bool has_third = false;
    int log_rc = slot_tables_log_has_third(sql, &has_third);

    sqlite3_str_appendall(text, "CREATE TABLE IF NOT EXISTS slot_change("
                                "number INTEGER PRIMARY KEY, tbl, ino, key);");
    for (unsigned i = 0; i < SLOT_TABLES; i++) {
        int rc = log_rc != 0 ? log_rc : check_exists(sql, i);

        if (rc != 0 && rc != -EAGAIN) {
            sqlite3_free(sqlite3_str_finish(text));
            return rc;
        }
        if (rc == 0 && all_tables[i].third != nullptr && !has_third) {
            sqlite3_str_appendall(text, "ALTER TABLE slot_change ADD third;");
            has_third = true;
        }
        for (unsigned j = 0; rc == 0 && j < N_TRIGGERS; j++) {
            append_trigger(text, i, j, slots);
        }
    }
    return execute(sql, text, nullptr);
}

int slot_tables_drop_log(struct meta_sql *sql)
{
    sqlite3_str *text = sqlite3_str_new(nullptr);

    for (unsigned i = 0; i < SLOT_TABLES; i++) {
        for (unsigned j = 0; j < N_TRIGGERS; j++) {
            sqlite3_str_appendf(
                text, "DROP TRIGGER IF EXISTS slot_change_%u_%u;", i, j);
        }
    }
    sqlite3_str_appendall(text, "DROP TABLE slot_change;");
    return execute(sql, text, nullptr);
}

int slot_tables_run(struct meta_sql *sql,
                    const char *before,
                    const struct slot_set *slots,
                    const char *after,
                    int64_t *ret_value)
{
    sqlite3_str *text = sqlite3_str_new(nullptr);

    sqlite3_str_appendf(text, "%s ino", before);
    append_is_in(text, slots);
    sqlite3_str_appendall(text, after);
    return execute(sql, text, ret_value);
}

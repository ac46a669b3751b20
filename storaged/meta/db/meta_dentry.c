#include "storaged/meta/db/meta_dentry.h"

#include "storaged/meta/db/meta_db_internal.h"

int meta_dentry_get(struct meta_db *db,
                    uint64_t parent,
                    const ProtobufCBinaryData *name,
                    struct meta_dentry *ret_dentry)
{
    sqlite3_stmt *statement = meta_db_statement(db, META_DENTRY_GET);
    int rc;

    meta_sql_bind(statement, SQL_VALUES(parent));
    meta_sql_bind_bytes(statement, 2, name->data, name->len);
    rc = meta_sql_row(statement);
    if (rc != 0) {
        return rc;
    }
    *ret_dentry = (struct meta_dentry){
        .parent = parent,
        .name = *name,
        .ino = meta_sql_u64(statement, 0),
        .type = (uint32_t)sqlite3_column_int64(statement, 1),
        .cookie = meta_sql_u64(statement, 2),
        .born = meta_sql_u64(statement, 3),
    };
    (void)sqlite3_reset(statement);
    return 0;
}

/* Bind parent, ino, type, cookie, name and run. */
static int run_with_dentry(struct meta_db *db,
                           enum meta_statement which,
                           const struct meta_dentry *dentry)
{
    sqlite3_stmt *statement = meta_db_statement(db, which);

    meta_sql_bind(statement, SQL_VALUES(dentry->parent, dentry->ino,
                                        dentry->type, dentry->cookie));
    meta_sql_bind_bytes(statement, 5, dentry->name.data, dentry->name.len);
    name_log_add(&db->names, dentry->parent, &dentry->name);
    return meta_sql_run(statement);
}

int meta_dentry_insert(struct meta_db *db, const struct meta_dentry *dentry)
{
    return run_with_dentry(db, META_DENTRY_INSERT, dentry);
}

/* history_keep() for an entry that has just been read. */
static int keep(struct history *history, const struct meta_dentry *dentry)
{
    const uint64_t died = history->epoch;
    sqlite3_stmt *copy = nullptr;
    bool is_seen = false;
    int rc =
        history_is_seen(history, dentry->parent, dentry->born, died, &is_seen);

    if (!is_seen) {
        return rc;
    }
    rc = meta_sql_query(history->sql, history_tables[HISTORY_DENTRY].keep,
                        SQL_VALUES(died, dentry->born, dentry->parent,
                                   dentry->ino, dentry->type, dentry->cookie),
                        &copy);
    if (rc == 0) {
        meta_sql_bind_bytes(copy, 7, dentry->name.data, dentry->name.len);
        rc = meta_sql_run(copy);
    }
    return rc != 0 ? rc : history_note_added(history, HISTORY_DENTRY, died);
}

int meta_dentry_put(struct meta_db *db, const struct meta_dentry *dentry)
{
    struct meta_dentry old;
    int rc = 0;

    if (meta_db_has_snapshots(db) &&
        (rc = meta_dentry_get(db, dentry->parent, &dentry->name, &old)) == 0) {
        rc = keep(&db->history, &old);
    }
    return rc != 0 ? rc : run_with_dentry(db, META_DENTRY_PUT, dentry);
}

int meta_dentry_delete(struct meta_db *db, const struct meta_dentry *dentry)
{
    sqlite3_stmt *statement = meta_db_statement(db, META_DENTRY_DELETE);
    int rc = keep(&db->history, dentry);

    meta_sql_bind(statement, SQL_VALUES(dentry->parent));
    meta_sql_bind_bytes(statement, 2, dentry->name.data, dentry->name.len);
    name_log_add(&db->names, dentry->parent, &dentry->name);
    return rc != 0 ? rc : meta_sql_run(statement);
}

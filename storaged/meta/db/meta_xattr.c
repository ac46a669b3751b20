#include "storaged/meta/db/meta_xattr.h"

#include <errno.h>

#include "cluster/meta/xattr_limits.h"
#include "cluster/usage/quota.h"
#include "storaged/meta/db/meta_db_internal.h"

/* The statement, with the inode and the name as its first parameters. */
static sqlite3_stmt *bind_key(struct meta_db *db,
                              enum meta_statement which,
                              uint64_t ino,
                              const ProtobufCBinaryData *name)
{
    sqlite3_stmt *statement = meta_db_statement(db, which);

    meta_sql_bind(statement, SQL_VALUES(ino));
    meta_sql_bind_bytes(statement, 2, name->data, name->len);
    return statement;
}

int meta_xattr_find(struct meta_db *db,
                    uint64_t ino,
                    const ProtobufCBinaryData *name,
                    sqlite3_stmt **ret_row)
{
    int rc;

    *ret_row = bind_key(db, META_XATTR_GET, ino, name);
    rc = meta_sql_row(*ret_row);
    if (rc != 0 || sqlite3_column_type(*ret_row, 0) != SQLITE_NULL) {
        return rc;
    }
    (void)sqlite3_reset(*ret_row);
    if (!meta_db_has_side_tables(db)) {
        return -EBADMSG;
    }
    *ret_row = bind_key(db, META_XATTR_VALUE_GET, ino, name);
    rc = meta_sql_row(*ret_row);
    return rc == -ENOENT ? -EBADMSG : rc;
}

/* `name` NULL: all of the inode's. */
static int keep(struct meta_db *db,
                uint64_t ino,
                const ProtobufCBinaryData *name)
{
    return history_keep(&db->history, HISTORY_XATTR,
                        &(struct history_key){ .ino = ino, .name = name });
}

/* Prepare for replacing or deleting the row. */
static int retire_value(struct meta_db *db,
                        uint64_t ino,
                        const ProtobufCBinaryData *name)
{
    int rc = keep(db, ino, name);

    return rc == 0 && meta_db_has_side_tables(db)
               ? meta_sql_run(bind_key(db, META_XATTR_VALUE_DELETE, ino, name))
               : rc;
}

int meta_xattr_put(struct meta_db *db,
                   uint64_t ino,
                   const ProtobufCBinaryData *name,
                   const uint8_t *value,
                   size_t size)
{
    sqlite3_stmt *put = bind_key(db, META_XATTR_PUT, ino, name);
    int rc = retire_value(db, ino, name);

    if (rc == 0 && size > META_XATTR_IN_ROW_MAX &&
        meta_db_has_side_tables(db)) {
        (void)sqlite3_bind_null(put, 3);
        rc = meta_sql_run(put);
        put = bind_key(db, META_XATTR_VALUE_INSERT, ino, name);
    }
    meta_sql_bind_bytes(put, 3, value, size);
    return rc != 0 ? rc : meta_sql_run(put);
}

int meta_xattr_delete(struct meta_db *db,
                      uint64_t ino,
                      const ProtobufCBinaryData *name)
{
    int rc = retire_value(db, ino, name);

    return rc != 0 ? rc
                   : meta_sql_run(bind_key(db, META_XATTR_DELETE, ino, name));
}

int meta_xattr_delete_all(struct meta_db *db, uint64_t ino)
{
    const int64_t key[] = { (int64_t)ino };
    int rc = keep(db, ino, nullptr);

    if (rc == 0) {
        rc = meta_db_run(db, META_XATTR_DELETE_ALL, key, 1);
    }
    return rc != 0 || !meta_db_has_side_tables(db)
               ? rc
               : meta_db_run(db, META_XATTR_VALUE_DELETE_ALL, key, 1);
}

int meta_xattr_usage(struct meta_db *db, uint64_t ino, uint32_t *ret_size)
{
    static const char query[] =
        "SELECT max(0, total(length(name)) + total(length(value)) - ?2 +"
        " (SELECT total(length(value)) FROM xattr_value WHERE ino = ?1))"
        " FROM xattr WHERE ino = ?1";
    const int64_t values[] = { (int64_t)ino, QUOTA_XATTRS_FREE };
    int64_t size = 0;
    int rc = meta_db_feature_level(db) >= FEATURE_LEVEL_FULL_USAGE
                 ? meta_sql_fetch(&db->writer, query, values, 2, &size)
                 : 0;

    *ret_size = (uint32_t)size;
    return rc;
}

static_assert(META_XATTR_IN_ROW_MAX >= XATTR_SMALL_MAX,
              "a value outside its row is large");

int meta_xattr_sum_others(struct meta_db *db,
                          uint64_t ino,
                          const ProtobufCBinaryData *name,
                          struct meta_xattr_totals *ret_totals)
{
    static const char query[] =
        "SELECT sum(length(name) + 1), sum(value IS NULL OR length(value) > ?2)"
        " FROM xattr WHERE ino = ?1 AND name <> ?3";
    sqlite3_stmt *row;
    int rc = meta_sql_query(&db->writer, query,
                            SQL_VALUES(ino, XATTR_SMALL_MAX), &row);

    if (rc != 0) {
        return rc;
    }
    meta_sql_bind_bytes(row, 3, name->data, name->len);
    rc = meta_sql_row(row);
    if (rc == 0) {
        ret_totals->names_size = (size_t)sqlite3_column_int64(row, 0);
        ret_totals->n_large = (size_t)sqlite3_column_int64(row, 1);
        (void)sqlite3_reset(row);
    }
    return rc;
}

#include "storaged/meta/db/meta_extra.h"

#include <assert.h>
#include <errno.h>

#include "storaged/meta/db/meta_db_internal.h"

/* Return the statement with `ino` bound to its first parameter. */
static sqlite3_stmt *statement_on(struct meta_db *db,
                                  enum meta_statement which,
                                  uint64_t ino)
{
    sqlite3_stmt *statement;

    assert(meta_db_has_side_tables(db));
    statement = meta_db_statement(db, which);
    meta_sql_bind(statement, SQL_VALUES(ino));
    return statement;
}

/* Run a statement that changes the row of the inode `values[0]`. */
static int change(struct meta_db *db,
                  enum meta_statement which,
                  const int64_t values[],
                  size_t n)
{
    int rc = history_keep(&db->history, HISTORY_EXTRA,
                          &(struct history_key){ .ino = (uint64_t)values[0] });

    rare_rows_expect(&db->rare, RARE_EXTRA);
    return rc != 0 ? rc : meta_db_run(db, which, values, n);
}

int meta_extra_get(struct meta_db *db,
                   const struct meta_inode *inode,
                   struct meta_extra *ret_extra)
{
    sqlite3_stmt *row = statement_on(db, META_EXTRA_GET, inode->ino);
    int rc = meta_sql_row(row);

    *ret_extra = (struct meta_extra){ .content_version = inode->data_version };
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    ret_extra->content_version -= meta_sql_u64(row, 0);
    ret_extra->draft = (enum meta_draft)sqlite3_column_int(row, 1);
    (void)sqlite3_reset(row);
    return 0;
}

int meta_extra_put(struct meta_db *db,
                   const struct meta_inode *inode,
                   const struct meta_extra *extra)
{
    uint64_t offset = inode->data_version - extra->content_version;

    assert(meta_db_has_side_tables(db) &&
           extra->content_version <= inode->data_version);
    return change(db, META_EXTRA_PUT,
                  SQL_VALUES(inode->ino, offset, extra->draft));
}

int meta_extra_check_annotation(struct meta_db *db,
                                uint64_t ino,
                                const ProtobufCBinaryData *expected)
{
    sqlite3_stmt *row = statement_on(db, META_EXTRA_IS_ANNOTATED, ino);
    int rc;

    meta_sql_bind_bytes(row, 2, expected->data, expected->len);
    rc = meta_sql_row(row);
    (void)sqlite3_reset(row);
    return rc == -ENOENT ? -EUCLEAN : rc;
}

int meta_extra_annotate(struct meta_db *db,
                        struct meta_inode *inode,
                        const ProtobufCBinaryData *annotation)
{
    sqlite3_stmt *upsert = statement_on(db, META_EXTRA_ANNOTATE, inode->ino);

    meta_sql_bind_bytes(upsert, 2, annotation->data, annotation->len);
    meta_inode_note_annotation(db, inode, annotation->len > 0);
    return change(db, META_EXTRA_ANNOTATE, SQL_VALUES(inode->ino));
}

int meta_extra_keep_version(struct meta_db *db, uint64_t ino, uint64_t n)
{
    if (!meta_db_has_side_tables(db) || n == 0) {
        return 0;
    }
    return change(db, META_EXTRA_KEEP_VERSION, SQL_VALUES(ino, n));
}

int meta_extra_abandon_draft(struct meta_db *db, uint64_t ino)
{
    if (!meta_db_has_side_tables(db)) {
        return 0;
    }
    return meta_db_run(db, META_EXTRA_CHANGE_DRAFT,
                       SQL_VALUES(ino, META_DRAFT_OPEN, META_DRAFT_ABANDONED));
}

int meta_extra_delete(struct meta_db *db, uint64_t ino)
{
    int rc = meta_db_has_side_tables(db)
                 ? rare_rows_check(&db->rare, RARE_EXTRA)
                 : -ENOENT;

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    return change(db, META_EXTRA_DELETE, SQL_VALUES(ino));
}

#include "storaged/meta/usage/rows/usage_sql.h"

#include <assert.h>
#include <errno.h>

#define IS_NAME  " WHERE ino = ?1 AND parent = ?2 AND name = ?3"
#define IS_SHARE " WHERE base = ?1 AND directory = ?2 AND owner = ?3"
#define ADD      " SET bytes = bytes + ?4, files = files + ?5, changed = ?6"
#define IS_OWN   " WHERE base = ?1 >> 53 << 53 AND directory = ?1"

static const char *const texts[USAGE_STATEMENTS] = {
    [USAGE_LINK_INSERT] =
        "INSERT OR IGNORE INTO link(ino, entry, parent, name, born)"
        " VALUES (?1, ?3, ?2, substr(?3, length(?2) + 2),"
        " (SELECT epoch FROM history))",
    [USAGE_LINK_DELETE] = "DELETE FROM link WHERE ino = ?1 AND entry = ?2",
    [USAGE_LINK_PARENT] =
        "SELECT coalesce((SELECT ?2 FROM link WHERE ino = ?1 AND entry"
        " BETWEEN CAST(?2 || '/' AS BLOB) AND CAST(?2 || '0' AS BLOB)),"
        " (SELECT parent FROM link WHERE ino = ?1 ORDER BY entry), 0)",
    [USAGE_OFFER_INSERT] =
        "INSERT OR IGNORE INTO link_offer VALUES (?1, ?2, ?3)",
    [USAGE_OFFER_DELETE] = "DELETE FROM link_offer" IS_NAME,
    [USAGE_OFFER_DELETE_ALL] = "DELETE FROM link_offer WHERE ino = ?1",
    [USAGE_INODE_ADOPT] =
        "UPDATE inode SET parent = ?2, mode = mode | (?3 << 32) WHERE ino = ?1",
    [USAGE_PASS_GET] = "SELECT parent, name FROM name_pass",
    [USAGE_PASS_PUT] = "UPDATE name_pass SET parent = ?1, name = ?2",
    [USAGE_PASS_RESTART] =
        "INSERT OR REPLACE INTO name_pass VALUES (1, 0, x'')",
    [USAGE_PASS_DELETE] = "DELETE FROM name_pass WHERE parent = ?1",
    /* Unlike the next statement, this one does not write to the index. */
    [USAGE_SHARE_ADD_AGAIN] = "UPDATE usage" ADD IS_SHARE " AND is_dirty = 1",
    [USAGE_SHARE_ADD] =
        "INSERT INTO usage VALUES (?1, ?2, ?3, ?4, ?5, ?6, 1, 0, 0, 0)"
        " ON CONFLICT DO UPDATE" ADD ", is_dirty = 1",
    [USAGE_SHARE_TOUCH] = "UPDATE usage SET is_dirty = 1" IS_OWN,
    [USAGE_SHARE_TOUCH_ALL] =
        "UPDATE usage SET is_dirty = 1, changed = ?1"
        " WHERE base >> 53 <> directory >> 53"
        " OR directory IN (SELECT directory FROM usage_in)",
    /* Directories tend to have higher numbers than their parents. */
    [USAGE_SHARE_DIRTY] =
        "SELECT base, directory, owner, bytes, files, changed, up, up_bytes,"
        " up_files FROM usage INDEXED BY usage_dirty WHERE is_dirty"
        " AND (base, directory, owner) < (?1, ?2, ?3)"
        " ORDER BY base DESC, directory DESC, owner DESC",
    [USAGE_SHARE_CLEAN] =
        "UPDATE usage SET is_dirty = 0, up = ?5,"
        " up_bytes = ?6, up_files = ?7" IS_SHARE " AND changed = ?4",
    [USAGE_SHARE_DELETE] = "DELETE FROM usage" IS_SHARE
                           " AND changed = ?4 AND bytes = 0 AND files = 0",
    [USAGE_IN_PUT] =
        "INSERT INTO usage_in SELECT ?1, ?2, ?3, ?4, ?5, ?6, ?7 FROM inode"
        " WHERE ino = ?1 ON CONFLICT DO UPDATE SET bytes = ?4, files = ?5,"
        " era = ?6, version = ?7 WHERE (era, version) <= (?6, ?7)",
    [USAGE_IN_SUM] = "SELECT sum(bytes), sum(files) FROM usage_in"
                     " WHERE directory = ?1 AND owner = ?2",
    [USAGE_IN_DELETE] = "DELETE FROM usage_in WHERE directory = ?1",
    /* The last parameter of these two has one byte for each slot. */
    [USAGE_IN_FORGET] =
        "UPDATE usage_in SET bytes = 0, files = 0, era = ?1, version = 0"
        " WHERE era < ?1 AND substr(?2, slot + 1, 1) = x'01'",
    [USAGE_IN_ERA] = "SELECT max(era) FROM usage_in"
                     " WHERE substr(?1, slot + 1, 1) = x'01'",
    [USAGE_RECOVERY_GET] = "SELECT count(*) FROM meta WHERE key = 'resend'",
    [USAGE_RECOVERY_BEGIN] = "INSERT OR IGNORE INTO meta VALUES ('resend', 1)",
    [USAGE_RECOVERY_END] = "DELETE FROM meta WHERE key = 'resend'",
    [USAGE_QUOTA_PUT] =
        "INSERT OR REPLACE INTO quota VALUES (?1, ?2, ?3, ?4, ?5)",
    [USAGE_QUOTA_DELETE] = "DELETE FROM quota WHERE kind = ?1 AND id = ?2",
    [USAGE_QUOTA_ALL] = "SELECT kind, id, bytes_max, files_max, path"
                        " FROM quota ORDER BY kind, id",
    [USAGE_TOTALS] =
        "SELECT owner, sum(bytes), sum(files) FROM"
        " (SELECT owner, bytes, files FROM usage" IS_OWN " UNION ALL"
        " SELECT owner, bytes, files FROM usage_in WHERE directory = ?1)"
        " GROUP BY owner HAVING sum(files) > 0",
    [USAGE_COUNTERS] = "SELECT applied, next_sequence FROM counter",
    [USAGE_ENTRIES] = "SELECT parent, ino, type, name FROM dentry"
                      " WHERE (parent, name) > (?1, ?2) ORDER BY parent, name",
    [USAGE_INTENTS] = "SELECT prepare FROM intent",
    [USAGE_AUDIT] =
        "SELECT 1, base >> 53, directory, owner, bytes, files FROM usage"
        " WHERE base >> 53 <> directory >> 53 UNION ALL"
        " SELECT -1, slot, directory, owner, bytes, files FROM usage_in"
        " WHERE bytes <> 0 OR files <> 0",
};

void usage_sql_close(struct usage_sql *sql)
{
    for (size_t i = 0; i < USAGE_STATEMENTS; i++) {
        (void)sqlite3_reset(sql->statements[i]);
        sql->statements[i] = nullptr;
    }
}

int usage_sql_bind(struct usage_sql *sql,
                   enum usage_statement which,
                   const struct usage_values *values,
                   sqlite3_stmt **ret_statement)
{
    sqlite3_stmt **statement = &sql->statements[which];
    int n;

    if (*statement == nullptr) {
        int rc = meta_sql_query(sql->connection, texts[which], nullptr, 0,
                                statement);

        if (rc != 0) {
            return rc;
        }
    }
    n = sqlite3_bind_parameter_count(*statement);
    if (values->bytes != nullptr) {
        meta_sql_bind_bytes(*statement, n--, values->bytes->data,
                            values->bytes->len);
    }
    assert((size_t)n <= sizeof values->integers / sizeof *values->integers);
    meta_sql_bind(*statement, values->integers, (size_t)n);
    *ret_statement = *statement;
    return 0;
}

int usage_sql_run(struct usage_sql *sql,
                  enum usage_statement which,
                  const struct usage_values *values)
{
    sqlite3_stmt *statement = nullptr;
    int rc = usage_sql_bind(sql, which, values, &statement);

    return rc != 0 ? rc : meta_sql_run(statement);
}

int usage_sql_change(struct usage_sql *sql,
                     enum usage_statement which,
                     const struct usage_values *values)
{
    int rc = usage_sql_run(sql, which, values);

    return rc == 0 && sqlite3_changes(sql->connection->handle) == 0 ? -ENOENT
                                                                    : rc;
}

int usage_sql_get(struct usage_sql *sql,
                  enum usage_statement which,
                  const struct usage_values *values,
                  size_t n,
                  int64_t ret_columns[])
{
    sqlite3_stmt *row = nullptr;
    int rc = usage_sql_bind(sql, which, values, &row);

    if (rc == 0) {
        rc = meta_sql_row(row);
    }
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < n; i++) {
        ret_columns[i] = sqlite3_column_int64(row, (int)i);
    }
    (void)sqlite3_reset(row);
    return 0;
}

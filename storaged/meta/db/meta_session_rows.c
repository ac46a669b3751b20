#include "storaged/meta/db/meta_session_rows.h"

#include "storaged/meta/db/meta_db_internal.h"

/* Run a statement with up to two parameters. With `ret_value`, it returns one
 * integer. The statements are rare, so the database does not keep them
 * prepared. */
static int run(struct meta_db *db,
               const char *text,
               const int64_t parameters[2],
               uint64_t *ret_value)
{
    sqlite3 *handle = db->writer.handle;
    sqlite3_stmt *statement = nullptr;
    int rc = sqlite3_prepare_v2(handle, text, -1, &statement, nullptr);

    if (rc != SQLITE_OK) {
        return meta_sql_fail(handle, rc);
    }
    meta_sql_bind(statement, parameters,
                  (size_t)sqlite3_bind_parameter_count(statement));
    rc = ret_value != nullptr ? meta_sql_row(statement)
                              : meta_sql_run(statement);
    if (rc == 0 && ret_value != nullptr) {
        *ret_value = meta_sql_u64(statement, 0);
    }
    (void)sqlite3_finalize(statement);
    return rc;
}

int meta_session_rows_set_idle(struct meta_db *db,
                               uint64_t session,
                               bool is_idle)
{
    return run(db,
               is_idle ? "INSERT OR REPLACE INTO meta(key, value)"
                         " VALUES ('idle:' || ?1, ?1)"
                       : "DELETE FROM meta WHERE key = 'idle:' || ?1",
               (int64_t[2]){ (int64_t)session }, nullptr);
}

int meta_session_rows_put_nonce(struct meta_db *db,
                                uint64_t session,
                                uint64_t nonce)
{
    return run(db,
               "INSERT OR REPLACE INTO meta(key, value)"
               " VALUES ('nonce:' || ?1, ?2)",
               (int64_t[2]){ (int64_t)session, (int64_t)nonce }, nullptr);
}

int meta_session_rows_find_nonce(struct meta_db *db,
                                 uint64_t nonce,
                                 uint64_t *ret_session)
{
    return run(db,
               "SELECT CAST(substr(key, 7) AS INTEGER) FROM meta"
               " WHERE key > 'nonce:' AND key < 'nonce;' AND value = ?1"
               " ORDER BY key",
               (int64_t[2]){ (int64_t)nonce }, ret_session);
}

/* Both are frequent while the shard is recording. */
int meta_session_rows_set_reports_closes(struct meta_db *db, uint64_t session)
{
    return meta_sql_change(
        &db->writer,
        "INSERT OR IGNORE INTO meta(key, value) VALUES ('closes:' || ?1, ?1)",
        SQL_VALUES(session));
}

int meta_session_rows_check_reports_closes(struct meta_db *db, uint64_t session)
{
    int64_t unused;

    return meta_sql_fetch(&db->writer,
                          "SELECT 1 FROM meta WHERE key = 'closes:' || ?1",
                          SQL_VALUES(session), &unused);
}

int meta_session_rows_set_dormant(struct meta_db *db,
                                  uint64_t session,
                                  bool is_dormant)
{
    return run(
        db,
        is_dormant ? "INSERT OR IGNORE INTO meta(key, value)"
                     " VALUES ('dormant:' || ?1, ?2)"
                   : "DELETE FROM meta WHERE key = 'dormant:' || ?1",
        (int64_t[2]){ (int64_t)session, (int64_t)db->counters.next_orphan },
        nullptr);
}

int meta_session_rows_check_dormant(struct meta_db *db, uint64_t session)
{
    int64_t unused;

    return meta_sql_fetch(&db->writer,
                          "SELECT 1 FROM meta WHERE key = 'dormant:' || ?1",
                          SQL_VALUES(session), &unused);
}

int meta_session_rows_delete(struct meta_db *db, uint64_t session)
{
    return run(db,
               "DELETE FROM meta WHERE key IN"
               " ('idle:' || ?1, 'nonce:' || ?1, 'closes:' || ?1,"
               " 'dormant:' || ?1)",
               (int64_t[2]){ (int64_t)session }, nullptr);
}

#include "storaged/meta/db/meta_session_rows.h"

#include "storaged/meta/db/meta_db_internal.h"

int meta_session_rows_set_idle(struct meta_db *db,
                               uint64_t session,
                               bool is_idle)
{
    return meta_sql_change(&db->writer,
                           is_idle
                               ? "INSERT OR REPLACE INTO meta(key, value)"
                                 " VALUES ('idle:' || ?1, ?1)"
                               : "DELETE FROM meta WHERE key = 'idle:' || ?1",
                           SQL_VALUES(session));
}

int meta_session_rows_put_nonce(struct meta_db *db,
                                uint64_t session,
                                uint64_t nonce)
{
    return meta_sql_change(&db->writer,
                           "INSERT OR REPLACE INTO meta(key, value)"
                           " VALUES ('nonce:' || ?1, ?2)",
                           SQL_VALUES(session, nonce));
}

int meta_session_rows_find_nonce(struct meta_db *db,
                                 uint64_t nonce,
                                 uint64_t *ret_session)
{
    int64_t session;
    int rc =
        meta_sql_fetch(&db->writer,
                       "SELECT CAST(substr(key, 7) AS INTEGER) FROM meta"
                       " WHERE key > 'nonce:' AND key < 'nonce;' AND value = ?1"
                       " ORDER BY key",
                       SQL_VALUES(nonce), &session);

    if (rc == 0) {
        *ret_session = (uint64_t)session;
    }
    return rc;
}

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
    if (!is_dormant) {
        return meta_sql_change(&db->writer,
                               "DELETE FROM meta WHERE key = 'dormant:' || ?1",
                               SQL_VALUES(session));
    }
    return meta_sql_change(
        &db->writer,
        "INSERT OR IGNORE INTO meta(key, value) VALUES ('dormant:' || ?1, ?2)",
        SQL_VALUES(session, db->counters.next_orphan));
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
    return meta_sql_change(&db->writer,
                           "DELETE FROM meta WHERE key IN"
                           " ('idle:' || ?1, 'nonce:' || ?1, 'closes:' || ?1,"
                           " 'dormant:' || ?1)",
                           SQL_VALUES(session));
}

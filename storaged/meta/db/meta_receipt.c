#include "storaged/meta/db/meta_receipt.h"

#include <errno.h>
#include <sys/param.h>

#include "cluster/meta/session_number.h"
#include "storaged/convert/meta_migrate.h"

static bool has_receipts(const struct meta_db *db)
{
    return meta_db_feature_level(db) >= FEATURE_LEVEL_RECEIPTS;
}

static int delete_session(struct meta_db *db, int64_t session)
{
    int rc = meta_sql_change(
        &db->writer, "DELETE FROM receipt WHERE session = ?1", &session, 1);

    return rc != 0 ? rc
                   : meta_sql_change(
                         &db->writer,
                         "DELETE FROM receipt_session WHERE session = ?1",
                         &session, 1);
}

/* Delete the client's oldest session if it has too many. */
static int trim(struct meta_db *db, uint32_t client)
{
    int64_t oldest = 0;
    int rc =
        meta_sql_fetch(&db->writer,
                       "SELECT session FROM receipt_session"
                       " WHERE client = ?1"
                       " ORDER BY number DESC LIMIT 1 OFFSET ?2",
                       SQL_VALUES(client, META_RECEIPT_SESSIONS_MAX), &oldest);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    return delete_session(db, oldest);
}

static int add_stored(struct meta_db *db, struct result_key op)
{
    Gabion__OpResult *result;
    int rc = result_table_get(&db->results, op, &result);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    rc = meta_receipt_add(db, op, result);
    gabion__op_result__free_unpacked(result, nullptr);
    return rc;
}

int meta_receipt_add_session(struct meta_db *db,
                             const struct meta_session *session)
{
    uint32_t client = session_number_client(session->id);
    uint64_t last = session->highest;
    uint64_t omitted = last - MIN(last, META_RECEIPT_OPS_MAX);
    uint64_t first = MAX(session->acked, omitted) + 1;
    int rc;

    if (!has_receipts(db)) {
        return 0;
    }
    rc = meta_sql_change(
        &db->writer,
        "INSERT OR REPLACE INTO receipt_session(session, client, first)"
        " VALUES (?1, ?2, ?3)",
        SQL_VALUES(session->id, client, first));
    for (uint64_t i = first; rc == 0 && i <= last; i++) {
        rc = add_stored(db, (struct result_key){ session->id, i });
    }
    return rc != 0 ? rc : trim(db, client);
}

int meta_receipt_add(struct meta_db *db,
                     struct result_key op,
                     const Gabion__OpResult *result)
{
    if (!has_receipts(db) || result->n_attr == 0) {
        return 0;
    }
    return meta_sql_change(
        &db->writer,
        "INSERT OR IGNORE INTO receipt"
        " SELECT session, ?2 FROM receipt_session WHERE session = ?1",
        SQL_VALUES(op.session, op.sequence));
}

int meta_receipt_get(struct meta_db *db,
                     struct result_key op,
                     bool *ret_is_applied)
{
    int64_t n = 0;
    int rc;

    if (!has_receipts(db)) {
        return -ENOENT;
    }
    rc = meta_sql_fetch(
        &db->writer,
        "SELECT (SELECT count(*) FROM receipt"
        " WHERE session = ?1 AND sequence = ?2)"
        " FROM receipt_session WHERE session = ?1 AND first <= ?2",
        SQL_VALUES(op.session, op.sequence), &n);
    *ret_is_applied = n > 0;
    return rc;
}

#include "storaged/meta/apply/feed_debts.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "cluster/map/slot_set.h"
#include "cluster/meta/ino.h"
#include "common/checksum.h"
#include "storaged/meta/db/meta_range_lease.h"
#include "storaged/meta/db/meta_session_rows.h"

/* A session's end records no more gaps than this. */
constexpr int GAPS_MAX = 256;

bool feed_debts_are_kept(const struct apply *apply)
{
    return apply->db->feed.state.epoch != 0 && !apply->is_trial &&
           meta_db_feature_level(apply->db) >= FEATURE_LEVEL_TRUE_EVENTS;
}

/* ----------------------------------------------------------------- writers */

static uint64_t writer_of(const Gabion__Op *op)
{
    return op->writer != 0 ? op->writer : op->session;
}

static int put_writer(const struct apply *apply,
                      const struct meta_inode *inode,
                      bool will_report)
{
    return meta_sql_change(
        &apply->db->writer, "REPLACE INTO feed_writer VALUES (?, ?, ?, ?, ?)",
        SQL_VALUES(inode->ino, writer_of(apply->op), apply->op->session,
                   inode->data_version, will_report));
}

int feed_debts_open(const struct apply *apply, const struct meta_inode *inode)
{
    assert(feed_debts_are_kept(apply));
    return meta_db_owns(apply->db, inode->ino) ? put_writer(apply, inode, true)
                                               : 0;
}

int feed_debts_check_open(const struct apply *apply,
                          uint64_t ino,
                          bool *ret_is_open)
{
    int64_t n = 0;
    int rc =
        meta_db_owns(apply->db, ino)
            ? meta_sql_fetch(&apply->db->writer,
                             "SELECT count(*) FROM feed_writer WHERE ino = ?",
                             SQL_VALUES(ino), &n)
            : 0;

    *ret_is_open = n > 0;
    return rc;
}

int feed_debts_forget(const struct apply *apply, uint64_t ino)
{
    return meta_sql_change(&apply->db->writer,
                           "DELETE FROM feed_writer WHERE ino = ?",
                           SQL_VALUES(ino));
}

/* A session with a lease on the file may have writes that it has not committed.
 * Its number stands for the writer, which is unknown. */
static int add_lease_holders(const struct apply *apply,
                             const struct meta_inode *inode)
{
    struct meta_sql *sql = &apply->db->writer;
    const uint64_t own = apply->op->session;

    if (inode->lease == META_LEASE_RANGES) {
        return meta_sql_change(
            sql,
            "INSERT OR IGNORE INTO feed_writer"
            " SELECT ?1, session, session, ?4, 1 FROM "
            "(" META_RANGE_LEASES_OF_OTHERS ")",
            SQL_VALUES(inode->ino, own, own, inode->data_version));
    }
    return inode->lease != 0 && inode->lease != own
               ? meta_sql_change(
                     sql,
                     "INSERT OR IGNORE INTO feed_writer VALUES (?1, ?2, ?2, "
                     "?3, 1)",
                     SQL_VALUES(inode->ino, inode->lease, inode->data_version))
               : 0;
}

int feed_debts_close(const struct apply *apply,
                     const struct meta_inode *inode,
                     bool *ret_is_closed)
{
    struct meta_sql *sql = &apply->db->writer;
    bool is_open = false;
    int rc = meta_sql_change(
        sql,
        "DELETE FROM feed_writer WHERE ino = ? AND (writer = ? OR session = ?)",
        SQL_VALUES(inode->ino, writer_of(apply->op), apply->op->session));

    assert(feed_debts_are_kept(apply));
    rc = rc != 0 ? rc : add_lease_holders(apply, inode);
    rc = rc != 0 ? rc : feed_debts_check_open(apply, inode->ino, &is_open);
    *ret_is_closed = rc == 0 && !is_open;
    /* If the other writers have crashed, this close is lost with their rows. */
    return rc != 0 || !is_open
               ? rc
               : meta_sql_change(
                     sql,
                     "UPDATE feed_writer SET will_report = 0 WHERE ino = ?",
                     SQL_VALUES(inode->ino));
}

/* A mount of 0.4.0 or earlier never sets `is_open`. */
int feed_debts_commit(const struct apply *apply,
                      const struct meta_inode *inode,
                      bool is_open,
                      bool *ret_is_closed)
{
    const uint64_t session = apply->op->session;
    int rc = meta_session_rows_check_reports_closes(apply->db, session);

    assert(feed_debts_are_kept(apply));
    *ret_is_closed = false;
    if (rc == -ENOENT && !is_open) {
        return put_writer(apply, inode, false);
    }
    if (rc == -ENOENT) {
        rc = meta_session_rows_set_reports_closes(apply->db, session);
    }
    if (rc != 0) {
        return rc;
    }
    return is_open ? put_writer(apply, inode, true)
                   : feed_debts_close(apply, inode, ret_is_closed);
}

int feed_debts_find_writer(const struct apply *apply,
                           const Gabion__ConfirmCloses *op,
                           size_t i,
                           uint64_t *ret_writer)
{
    int64_t writer = 0;
    int rc = meta_sql_fetch(&apply->db->writer,
                            "SELECT writer FROM feed_writer"
                            " WHERE ino = ? AND session = ? AND version = ?",
                            SQL_VALUES(op->ino[i], op->session, op->version[i]),
                            &writer);

    *ret_writer = (uint64_t)writer;
    return rc == -ENOENT ? 0 : rc;
}

int feed_debts_adopt(const struct apply *apply,
                     const Gabion__SlotTransfer *move)
{
    struct meta_sql *sql = &apply->db->writer;
    struct slot_set slots;
    int64_t ino = INT64_MIN;
    int rc;

    assert(move->slots.len == sizeof slots);
    memcpy(&slots, move->slots.data, sizeof slots);
    do {
        rc = meta_sql_fetch(
            sql, "SELECT ino FROM feed_writer WHERE ino > ? ORDER BY ino",
            SQL_VALUES(ino), &ino);
        if (rc == 0 && slot_set_has(&slots, ino_slot((uint64_t)ino))) {
            rc = feed_debts_forget(apply, (uint64_t)ino);
        }
    } while (rc == 0);
    return rc == -ENOENT ? 0 : rc;
}

/* --------------------------------------------------------------- vacancies */

static uint32_t hash_of(const struct meta_dentry *entry)
{
    return checksum_crc32c(entry->name.data, entry->name.len);
}

int feed_debts_vacate(const struct apply *apply,
                      const struct meta_dentry *entry)
{
    assert(feed_debts_are_kept(apply));
    return meta_sql_change(
        &apply->db->writer, "REPLACE INTO feed_vacancy VALUES (?, ?, ?)",
        SQL_VALUES(entry->parent, hash_of(entry), apply->op->session));
}

int feed_debts_fill(const struct apply *apply,
                    const struct meta_dentry *entry,
                    bool *ret_was_vacant)
{
    struct meta_sql *sql = &apply->db->writer;
    int rc = meta_sql_change(
        sql, "DELETE FROM feed_vacancy WHERE parent = ? AND name_hash = ?",
        SQL_VALUES(entry->parent, hash_of(entry)));

    assert(feed_debts_are_kept(apply));
    *ret_was_vacant = rc == 0 && sqlite3_changes(sql->handle) > 0;
    return rc;
}

/* ---------------------------------------------------------------- sessions */

/* A writer that would have reported its close has left an unfinished file, so
 * no event is missing for that, unless it has held back another's close. */
int feed_debts_end_session(const struct apply *apply)
{
    struct meta_sql *sql = &apply->db->writer;
    const uint64_t session = apply->op->session;
    sqlite3_stmt *inos = nullptr;
    int rc = meta_sql_query(
        sql,
        "SELECT parent FROM feed_vacancy WHERE session = ?1"
        " UNION SELECT ino FROM feed_writer"
        " WHERE session = ?1 AND NOT will_report ORDER BY 1 LIMIT ?2",
        SQL_VALUES(session, GAPS_MAX), &inos);

    assert(feed_debts_are_kept(apply));
    SQL_FOR_ROWS (inos, &rc) {
        Gabion__FeedRecord *record = nullptr;

        rc = meta_feed_add(apply->db, apply->op, &record);
        if (rc == 0) {
            record->kind = GABION__RECORD_KIND__RECORD_INODE;
            record->ino = meta_sql_u64(inos, 0);
        }
    }
    if (rc == 0) {
        rc = meta_sql_change(sql, "DELETE FROM feed_vacancy WHERE session = ?",
                             SQL_VALUES(session));
    }
    return rc != 0
               ? rc
               : meta_sql_change(sql,
                                 "DELETE FROM feed_writer WHERE session = ?",
                                 SQL_VALUES(session));
}

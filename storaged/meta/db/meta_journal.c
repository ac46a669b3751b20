#include "storaged/meta/db/meta_journal.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "common/array.h"

#define OF_JOURNAL " WHERE client = ?1 AND id = ?2"

static int check_lost(struct meta_db *db, struct meta_journal *journal)
{
    int64_t unused;
    int rc = meta_sql_fetch(
        &db->writer,
        "SELECT 1 FROM journal_lost WHERE client = ?1 AND writer >= ?2",
        SQL_VALUES(journal->client, journal->writer), &unused);

    journal->is_lost = rc == 0;
    return rc == -ENOENT ? 0 : rc;
}

int meta_journal_load(struct meta_db *db, struct meta_journal *journal)
{
    int64_t row[6];
    int rc = meta_sql_fetch(&db->writer,
                            "SELECT settled, last_op, cancelled, forgotten,"
                            " n_files, is_replayed FROM journal" OF_JOURNAL,
                            SQL_VALUES(journal->client, journal->id), row);

    assert(journal->id != 0 && !journal->is_changed);
    if (rc != 0) {
        return rc == -ENOENT ? check_lost(db, journal) : rc;
    }
    journal->settled = journal->pruned = (uint64_t)row[0];
    journal->last_op = (uint64_t)row[1];
    journal->cancelled = (uint64_t)row[2];
    journal->forgotten = (uint64_t)row[3];
    journal->n_files = (uint64_t)row[4];
    journal->is_replayed = row[5] != 0;
    journal->is_stored = true;
    return 0;
}

/* -------------------------------------------------------------------- files */

int meta_journal_add_file(struct meta_db *db,
                          struct meta_journal *journal,
                          uint64_t ino,
                          uint64_t last)
{
    int rc;

    if (last < journal->settled) {
        return 0;
    }
    rc = meta_sql_change(
        &db->writer,
        "INSERT OR IGNORE INTO journal_file VALUES (?1, ?2, ?3, ?4)",
        SQL_VALUES(journal->client, journal->id, last, ino));
    journal->n_files += (uint64_t)sqlite3_changes64(db->writer.handle);
    journal->is_changed = true;
    return rc;
}

/* The rows are in the order of their changes, so that each commit appends. Only
 * late data is searched for. */
int meta_journal_find_file(struct meta_db *db,
                           const struct meta_journal *journal,
                           uint64_t ino,
                           uint64_t last)
{
    int64_t unused;

    return last < journal->settled
               ? 0
               : meta_sql_fetch(
                     &db->writer,
                     "SELECT 1 FROM journal_file" OF_JOURNAL
                     " AND last >= ?3 AND ino = ?4",
                     SQL_VALUES(journal->client, journal->id, last, ino),
                     &unused);
}

int meta_journal_list_files(struct meta_db *db,
                            const struct meta_journal *journal,
                            Gabion__JournalMarks *marks)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(&db->writer,
                            "SELECT ino, max(last) FROM journal_file" OF_JOURNAL
                            " GROUP BY ino ORDER BY ino",
                            SQL_VALUES(journal->client, journal->id), &rows);

    SQL_FOR_ROWS (rows, &rc) {
        if (ARRAY_GROW(&marks->ino, marks->n_ino) != 0 ||
            ARRAY_GROW(&marks->last_change, marks->n_last_change) != 0) {
            return -ENOMEM;
        }
        marks->ino[marks->n_ino++] = meta_sql_u64(rows, 0);
        marks->last_change[marks->n_last_change++] = meta_sql_u64(rows, 1);
    }
    return rc;
}

static int delete_files(struct meta_db *db,
                        struct meta_journal *journal,
                        const char *text,
                        uint64_t limit)
{
    int rc = meta_sql_change(&db->writer, text,
                             SQL_VALUES(journal->client, journal->id, limit));

    journal->n_files -= (uint64_t)sqlite3_changes64(db->writer.handle);
    return rc;
}

/* Data that cannot be stored keeps all later changes from being settled. Leave
 * half of the room free, at the cost of the oldest marks if need be. */
static int limit_files(struct meta_db *db, struct meta_journal *journal)
{
    int64_t oldest = 0;
    int rc = delete_files(db, journal,
                          "DELETE FROM journal_file" OF_JOURNAL
                          " AND last >= ?3 AND (last, ino) NOT IN"
                          " (SELECT max(last), ino FROM journal_file" OF_JOURNAL
                          " GROUP BY ino)",
                          0);

    if (rc == 0) {
        rc = meta_sql_fetch(&db->writer,
                            "SELECT last FROM journal_file" OF_JOURNAL
                            " ORDER BY last DESC LIMIT 1 OFFSET ?3",
                            SQL_VALUES(journal->client, journal->id,
                                       META_JOURNAL_FILES_MAX / 2),
                            &oldest);
    }
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    journal->forgotten = MAX(journal->forgotten, (uint64_t)oldest);
    return delete_files(db, journal,
                        "DELETE FROM journal_file" OF_JOURNAL " AND last <= ?3",
                        (uint64_t)oldest);
}

/* ----------------------------------------------------------------- journals */

/* Delete the journal that the client has not used for longest, if there is no
 * room for another. */
static int make_room(struct meta_db *db, uint32_t client)
{
    int64_t oldest[3]; /* its use, id and writer */
    int rc = meta_sql_fetch(&db->writer,
                            "SELECT min(used), id, writer FROM journal"
                            " WHERE client = ?1 GROUP BY client"
                            " HAVING count(*) >= ?2",
                            SQL_VALUES(client, META_JOURNALS_MAX), oldest);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    rc = meta_sql_change(&db->writer, "DELETE FROM journal" OF_JOURNAL,
                         SQL_VALUES(client, oldest[1]));
    if (rc == 0) {
        rc = meta_sql_change(&db->writer, "DELETE FROM journal_file" OF_JOURNAL,
                             SQL_VALUES(client, oldest[1]));
    }
    return rc != 0 ? rc
                   : meta_sql_change(&db->writer,
                                     "INSERT INTO journal_lost VALUES (?1, ?2)"
                                     " ON CONFLICT DO UPDATE"
                                     " SET writer = max(writer, ?2)",
                                     SQL_VALUES(client, oldest[2]));
}

int meta_journal_store(struct meta_db *db, struct meta_journal *journal)
{
    int rc;

    if (!journal->is_changed) {
        return 0;
    }
    rc = journal->is_stored ? 0 : make_room(db, journal->client);
    if (rc == 0 && journal->n_files > 0 && journal->settled > journal->pruned) {
        rc = delete_files(
            db, journal, "DELETE FROM journal_file" OF_JOURNAL " AND last < ?3",
            journal->settled);
    }
    if (rc == 0 && journal->n_files > META_JOURNAL_FILES_MAX) {
        rc = limit_files(db, journal);
    }
    if (rc != 0) {
        return rc;
    }
    journal->pruned = journal->settled;
    journal->is_stored = true;
    journal->is_changed = false;
    return meta_sql_change(&db->writer,
                           "INSERT OR REPLACE INTO journal"
                           " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10)",
                           SQL_VALUES(journal->client, journal->id,
                                      journal->writer, db->counters.applied,
                                      journal->settled, journal->last_op,
                                      journal->cancelled, journal->forgotten,
                                      journal->n_files, journal->is_replayed));
}

#include "storaged/meta/snapshot/rows/history.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "cluster/meta/ino.h"

int history_load(struct history *history, bool has_tables)
{
    int64_t state[2] = { 0, 0 };
    int rc = 0;

    if (has_tables) {
        rc = meta_sql_fetch(
            history->sql,
            "SELECT epoch, EXISTS (SELECT 1 FROM epoch) FROM history", nullptr,
            0, state);
    }
    atomic_store(&history->epoch, (uint64_t)state[0]);
    atomic_store(&history->has_snapshots, state[1] != 0);
    memset(history->bounds, 0, sizeof history->bounds);
    memset(history->copied, 0, sizeof history->copied);
    memset(history->runs, 0, sizeof history->runs);
    history->size_change = 0;
    return rc == -ENOENT ? -EBADMSG : rc;
}

int history_flush(struct history *history)
{
    const int64_t change = history->size_change;

    history->size_change = 0;
    return change == 0 ? 0
                       : meta_sql_change(
                             history->sql,
                             "UPDATE history SET size = size + ?1 WHERE id = 1",
                             &change, 1);
}

/* SQLite gives each new row the highest id plus one. */
int history_note_added(struct history *history,
                       enum history_table table,
                       uint64_t died)
{
    struct history_run *known = &history->runs[table];
    int64_t id = sqlite3_last_insert_rowid(history->sql->handle);
    int rc = 0;

    for (int n = sqlite3_changes(history->sql->handle); rc == 0 && n > 0;
         n--, id--) {
        const struct history_run run = { (int64_t)died, id - id % HISTORY_RUN };

        if (run.died != known->died || run.first != known->first) {
            *known = run;
            rc = meta_sql_change(
                history->sql,
                "INSERT OR IGNORE INTO old_run VALUES (?1, ?2, ?3)",
                SQL_VALUES(table, run.died, run.first));
        }
    }
    return rc;
}

/* The newest snapshot before `died` that covers the inode, or 0. */
static int find_newest(struct history *history,
                       uint64_t ino,
                       uint64_t died,
                       uint64_t *ret_newest)
{
    uint32_t realm = ino_realm(ino);
    struct history_bound *bound =
        &history->bounds[realm % HISTORY_REALMS_CACHED];
    int64_t newest = 0;

    if (!history->has_snapshots) {
        *ret_newest = 0;
        return 0;
    }
    if (bound->realm != realm || bound->died != died) {
        int rc = meta_sql_fetch(history->sql,
                                "SELECT " HISTORY_LAST_SEER("?1", "0", "?2"),
                                SQL_VALUES(ino, died), &newest);

        if (rc != 0) {
            return rc;
        }
        *bound = (struct history_bound){ realm, died, (uint64_t)newest };
    }
    *ret_newest = bound->newest;
    return 0;
}

int history_is_seen(struct history *history,
                    uint64_t ino,
                    uint64_t born,
                    uint64_t died,
                    bool *ret_is_seen)
{
    uint64_t newest = 0;
    int rc = born < died ? find_newest(history, ino, died, &newest) : 0;

    *ret_is_seen = newest != 0 && born <= newest;
    return rc;
}

int history_keep(struct history *history,
                 enum history_table table,
                 const struct history_key *key)
{
    uint64_t *copied = &history->copied[key->ino % HISTORY_INODES_CACHED];
    sqlite3_stmt *copy = nullptr;
    uint64_t newest = 0;
    int rc = find_newest(history, key->ino, history->epoch, &newest);

    assert(table != HISTORY_EXTENT && table != HISTORY_DENTRY);
    if (newest == 0 || (table == HISTORY_INODE && *copied == key->ino)) {
        return rc;
    }
    rc = meta_sql_query(history->sql,
                        table == HISTORY_INODE && history->has_births
                            ? history_keep_with_birth
                            : history_tables[table].keep,
                        SQL_VALUES(history->epoch, newest, key->ino), &copy);
    if (rc != 0) {
        return rc;
    }
    if (sqlite3_bind_parameter_count(copy) > 3) {
        (void)sqlite3_bind_int64(copy, 4, (int64_t)key->number);
    }
    if (key->name != nullptr) {
        meta_sql_bind_bytes(copy, 5, key->name->data, key->name->len);
    }
    rc = meta_sql_run(copy);
    (void)sqlite3_clear_bindings(copy);
    if (table == HISTORY_INODE) {
        *copied = key->ino;
    }
    return rc != 0 ? rc : history_note_added(history, table, history->epoch);
}

void history_note_new_inode(struct history *history, uint64_t ino)
{
    history->copied[ino % HISTORY_INODES_CACHED] = ino;
}

/* ----------------------------------------------------------------- extents */

int history_extent_death(struct history *history,
                         uint64_t ino,
                         uint64_t *ret_died)
{
    int64_t died = (int64_t)history->epoch;
    int rc = 0;

    if (history->has_snapshots) {
        rc = meta_sql_fetch(
            history->sql, "SELECT born FROM inode WHERE ino = ?1 AND nlink = 0",
            SQL_VALUES(ino), &died);
    }
    *ret_died = (uint64_t)died;
    return rc == -ENOENT ? 0 : rc;
}

/* Run a statement that adds an old extent. `values[0]` is `died`. */
static int add_extent(struct history *history,
                      const char *text,
                      const int64_t values[],
                      size_t n)
{
    int rc = meta_sql_change(history->sql, text, values, n);

    return rc != 0 ? rc
                   : history_note_added(history, HISTORY_EXTENT,
                                        (uint64_t)values[0]);
}

int history_keep_reference(struct history *history,
                           const struct history_range *range,
                           uint64_t born,
                           uint64_t died)
{
    assert(range->object.session != 0 || range->offset == 0);
    history->size_change += (int64_t)range->length;
    return add_extent(history,
                      "INSERT OR FAIL INTO old_extent"
                      " VALUES (NULL, ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, NULL)",
                      SQL_VALUES(died, born, range->ino, range->offset,
                                 range->length, range->object.session,
                                 range->object.serial, range->object_offset));
}

int history_keep_extent(struct history *history,
                        uint64_t start,
                        const struct history_range *part,
                        uint64_t born,
                        uint64_t died)
{
    assert(start <= part->offset && part->length > 0 && born < died);
    if (part->object.session != 0) {
        return history_keep_reference(history, part, born, died);
    }
    history->size_change += (int64_t)part->length;
    return add_extent(
        history, history_tables[HISTORY_EXTENT].keep,
        SQL_VALUES(died, part->ino, start, part->offset, part->length));
}

int history_delete_in_place(struct history *history, uint64_t ino)
{
    return meta_sql_change(
        history->sql, "DELETE FROM inline_data WHERE ino = ?1 AND offset = 0",
        SQL_VALUES(ino));
}

int history_vacate(struct history *history, uint64_t ino)
{
    int64_t id = 0;
    int rc;

    if (history->epoch == 0) {
        return 0;
    }
    rc = meta_sql_fetch(
        history->sql,
        "SELECT id FROM inline_data d WHERE ino = ?1 AND offset = 0 AND"
        " NOT EXISTS (SELECT 1 FROM extent WHERE ino = d.ino AND offset = 0)",
        SQL_VALUES(ino), &id);
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    rc = meta_sql_change(
        history->sql,
        "UPDATE old_extent SET data = (SELECT data FROM inline_data WHERE"
        " id = ?2) WHERE ino = ?1 AND offset = 0 AND " HISTORY_IS_IN_PLACE,
        SQL_VALUES(ino, id));
    return rc != 0 ? rc : history_delete_in_place(history, ino);
}

/* What find_extent() returns of an old extent. */
enum {
    ID,
    DIED,
    START,
    END,
    IS_IN_PLACE,
    N_COLUMNS
};

/* Find the old extent that has the range. An inline one must match it exactly.
 * Errors: -ENOENT */
static int find_extent(struct history *history,
                       const struct history_range *range,
                       uint64_t died,
                       int64_t ret_row[N_COLUMNS])
{
    if (history->epoch == 0) {
        return -ENOENT;
    }
    return meta_sql_fetch(
        history->sql,
        "SELECT id, died, offset, offset + length, " HISTORY_IS_IN_PLACE
        " FROM old_extent WHERE id = (SELECT id FROM old_extent"
        " INDEXED BY old_extent_key WHERE ino = ?1 AND died = ?2"
        " AND offset <= ?3 ORDER BY offset DESC LIMIT 1)"
        " AND offset + length >= ?3 + ?4 AND session = ?5 AND iif(session = 0,"
        " length = ?4, serial = ?6 AND object_offset + (?3 - offset) = ?7)",
        SQL_VALUES(range->ino, died, range->offset, range->length,
                   range->object.session, range->object.serial,
                   range->object_offset),
        ret_row);
}

/* Add the part of the old extent in [from, to) as a row of its own. */
static int add_part(struct history *history,
                    const int64_t row[N_COLUMNS],
                    int64_t from,
                    int64_t to)
{
    if (from == to) {
        return 0;
    }
    return add_extent(
        history,
        "INSERT INTO old_extent SELECT NULL, ?1, born, ino, ?2, ?3 - ?2,"
        " session, serial, object_offset + ?2 - offset, NULL"
        " FROM old_extent WHERE id = ?4",
        SQL_VALUES(row[DIED], from, to, row[ID]));
}

int history_move_extent(struct history *history,
                        const struct history_range *from,
                        uint64_t died,
                        const struct object_id *object,
                        uint64_t object_offset)
{
    int64_t start = (int64_t)from->offset;
    int64_t end = start + (int64_t)from->length;
    int64_t row[N_COLUMNS];
    int rc = find_extent(history, from, died, row);

    if (rc == 0) {
        rc = add_part(history, row, row[START], start);
    }
    if (rc == 0) {
        rc = add_part(history, row, end, row[END]);
    }
    if (rc == 0 && row[IS_IN_PLACE] != 0) {
        rc = history_delete_in_place(history, from->ino);
    }
    if (rc != 0) {
        return rc;
    }
    return meta_sql_change(
        history->sql,
        "UPDATE old_extent SET offset = ?2, length = ?3 - ?2, session = ?4,"
        " serial = ?5, object_offset = ?6, data = NULL WHERE id = ?1",
        SQL_VALUES(row[ID], start, end, object->session, object->serial,
                   object_offset));
}

int history_inline_extent(struct history *history,
                          const struct history_range *place,
                          uint64_t died,
                          const uint8_t *data)
{
    sqlite3_stmt *update;
    int rc = meta_sql_query(
        history->sql,
        "UPDATE old_extent SET session = 0, serial = ?5, object_offset = ?6,"
        " data = ?7 WHERE ino = ?1 AND offset = ?2 AND died = ?3"
        " AND length = ?4",
        SQL_VALUES(place->ino, place->offset, died, place->length,
                   place->object.serial, place->object_offset),
        &update);

    assert(place->object.session == 0);
    if (rc != 0) {
        return rc;
    }
    meta_sql_bind_bytes(update, 7, data, place->length);
    rc = meta_sql_run(update);
    return rc == 0 && sqlite3_changes(history->sql->handle) != 1 ? -EBADMSG
                                                                 : rc;
}

#include "storaged/meta/snapshot/rows/history_prune.h"

#include <errno.h>

/* The columns of the table `prune`. */
enum {
    TASK_ID,
    TASK_TABLE,
    TASK_DIED,
    TASK_AFTER,
    TASK_LAST,
    TASK_COLUMNS
};

/* The columns of history_sql.scan. */
enum {
    DIED,
    ID,
    BORN,
    INO,
    SESSION,
    SERIAL,
    LENGTH,
    IS_IN_PLACE
};

int history_prune_enqueue(struct history *history,
                          uint64_t first,
                          uint64_t last)
{
    int rc = meta_sql_change(
        history->sql, "DELETE FROM prune WHERE died >= ?1 AND last <= ?2",
        SQL_VALUES(first, last));

    for (int table = 0; rc == 0 && table < HISTORY_TABLES; table++) {
        rc = meta_sql_change(history->sql,
                             "INSERT INTO prune VALUES (NULL, ?1, ?2, 0, ?3)",
                             SQL_VALUES(table, first, last));
    }
    return rc;
}

/* Free the bytes of the extent that is the current row of a scan. */
static int release_bytes(struct history *history,
                         const struct history_pruner *pruner,
                         sqlite3_stmt *row)
{
    const struct object_id object = { meta_sql_u64(row, SESSION),
                                      meta_sql_u64(row, SERIAL) };
    const int64_t length = sqlite3_column_int64(row, LENGTH);

    history->size_change -= length;
    if (meta_sql_u64(row, IS_IN_PLACE) != 0) {
        return history_delete_in_place(history, meta_sql_u64(row, INO));
    }
    return object.session != 0
               ? pruner->release(pruner->context, &object, length)
               : 0;
}

/* Delete the current row of a scan, unless it is needed. */
static int examine(struct history *history,
                   const struct history_pruner *pruner,
                   enum history_table table,
                   sqlite3_stmt *row)
{
    const int64_t id = sqlite3_column_int64(row, ID);
    bool is_seen = true;
    int rc = history_is_seen(history, meta_sql_u64(row, INO),
                             meta_sql_u64(row, BORN), meta_sql_u64(row, DIED),
                             &is_seen);

    if (rc != 0 || is_seen ||
        !pruner->serves(pruner->context, meta_sql_u64(row, INO))) {
        return rc;
    }
    if (table == HISTORY_EXTENT) {
        rc = release_bytes(history, pruner, row);
    }
    return rc != 0 ? rc
                   : meta_sql_change(history->sql, history_tables[table].delete,
                                     &id, 1);
}

/* Store the position of a task, or delete a finished one. Also delete the empty
 * runs that it has passed since the position `start`. */
static int record_progress(struct history *history,
                           const int64_t task[TASK_COLUMNS],
                           const int64_t start[2],
                           bool is_finished)
{
    int rc =
        meta_sql_change(history->sql, history_tables[task[TASK_TABLE]].trim,
                        SQL_VALUES(task[TASK_TABLE], start[0], start[1],
                                   task[is_finished ? TASK_LAST : TASK_DIED],
                                   is_finished ? INT64_MAX : task[TASK_AFTER]));

    history->runs[task[TASK_TABLE]].died = 0;
    if (rc != 0) {
        return rc;
    }
    if (is_finished) {
        return meta_sql_change(history->sql, "DELETE FROM prune WHERE id = ?1",
                               task, 1);
    }
    return meta_sql_change(
        history->sql, "UPDATE prune SET died = ?3, after = ?4 WHERE id = ?1",
        task, 4);
}

/* Continue a task until it is finished or `*budget` is spent. */
static int run_task(struct history *history,
                    const struct history_pruner *pruner,
                    int64_t task[TASK_COLUMNS],
                    unsigned *budget)
{
    enum history_table table = (enum history_table)task[TASK_TABLE];
    const int64_t start[] = { task[TASK_DIED], task[TASK_AFTER] };
    sqlite3_stmt *rows = nullptr;
    int rc = table < HISTORY_TABLES
                 ? meta_sql_query(history->sql, history_tables[table].scan,
                                  &task[TASK_DIED], 3, &rows)
                 : -EBADMSG;

    while (rc == 0 && *budget > 0) {
        --*budget;
        rc = meta_sql_row(rows);
        if (rc == 0) {
            task[TASK_DIED] = sqlite3_column_int64(rows, DIED);
            task[TASK_AFTER] = sqlite3_column_int64(rows, ID);
            rc = examine(history, pruner, table, rows);
        }
    }
    (void)sqlite3_reset(rows);
    return rc == 0 || rc == -ENOENT
               ? record_progress(history, task, start, rc == -ENOENT)
               : rc;
}

int history_prune_step(struct history *history,
                       const struct history_pruner *pruner)
{
    unsigned budget = HISTORY_PRUNE_ROWS;
    int rc = 0;

    while (rc == 0 && budget > 0) {
        int64_t task[TASK_COLUMNS];

        rc = meta_sql_fetch(
            history->sql,
            "SELECT id, tbl, died, after, last FROM prune ORDER BY id", nullptr,
            0, task);
        if (rc == 0) {
            rc = run_task(history, pruner, task, &budget);
        }
    }
    return rc == -ENOENT ? 0 : rc;
}

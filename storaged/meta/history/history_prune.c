#include "storaged/meta/history/history_prune.h"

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
    LENGTH
};

int history_prune_enqueue(struct history *history,
                          uint64_t first,
                          uint64_t last)
{
    int rc = meta_sql_change(
        history->sql, "DELETE FROM prune WHERE died >= ?1 AND last <= ?2",
        (int64_t[]){ (int64_t)first, (int64_t)last }, 2);

    for (int table = 0; rc == 0 && table < HISTORY_TABLES; table++) {
        rc = meta_sql_change(
            history->sql, "INSERT INTO prune VALUES (NULL, ?1, ?2, 0, ?3)",
            (int64_t[]){ table, (int64_t)first, (int64_t)last }, 3);
    }
    return rc;
}

static uint64_t column(sqlite3_stmt *row, int index)
{
    return (uint64_t)sqlite3_column_int64(row, index);
}

/* Delete the current row of a scan, unless it is needed. */
static int examine(struct history *history,
                   const struct history_pruner *pruner,
                   enum history_table table,
                   sqlite3_stmt *row)
{
    const int64_t id = sqlite3_column_int64(row, ID);
    bool is_seen = true;
    int rc = history_is_seen(history, column(row, INO), column(row, BORN),
                             column(row, DIED), &is_seen);

    if (rc != 0 || is_seen ||
        !pruner->serves(pruner->context, column(row, INO))) {
        return rc;
    }
    if (table == HISTORY_EXTENT && column(row, SESSION) != 0) {
        const struct object_id object = { column(row, SESSION),
                                          column(row, SERIAL) };

        rc = pruner->release(pruner->context, &object,
                             sqlite3_column_int64(row, LENGTH));
    }
    return rc != 0 ? rc
                   : meta_sql_change(history->sql, history_tables[table].delete,
                                     &id, 1);
}

/* Continue a task until it is finished or `*budget` is spent. */
static int run_task(struct history *history,
                    const struct history_pruner *pruner,
                    int64_t task[TASK_COLUMNS],
                    unsigned *budget)
{
    enum history_table table = (enum history_table)task[TASK_TABLE];
    sqlite3_stmt *rows = NULL;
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
    if (rc == -ENOENT) {
        return meta_sql_change(history->sql, "DELETE FROM prune WHERE id = ?1",
                               task, 1);
    }
    return rc != 0 ? rc
                   : meta_sql_change(
                         history->sql,
                         "UPDATE prune SET died = ?3, after = ?4 WHERE id = ?1",
                         task, 4);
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
            "SELECT id, tbl, died, after, last FROM prune ORDER BY id", NULL, 0,
            task);
        if (rc == 0) {
            rc = run_task(history, pruner, task, &budget);
        }
    }
    return rc == -ENOENT ? 0 : rc;
}

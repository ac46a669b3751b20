#include "storaged/meta/snapshot/rows/history_list.h"

#include <errno.h>

int history_list_advance(struct history *history, uint64_t epoch)
{
    int rc = meta_sql_change(history->sql,
                             "UPDATE history SET epoch = max(epoch, ?1)",
                             SQL_VALUES(epoch));

    if (rc == 0) {
        rc = history_flush(history);
    }
    return rc != 0 ? rc : history_load(history, true);
}

static int cover(struct history *history, int64_t realm, uint64_t number)
{
    return meta_sql_change(history->sql,
                           "INSERT OR IGNORE INTO epoch_realm VALUES (?1, ?2)",
                           SQL_VALUES(realm, number));
}

static int insert(struct history *history,
                  const Gabion__ShardSnapshot *snapshot)
{
    int rc = meta_sql_change(
        history->sql, "INSERT OR IGNORE INTO epoch VALUES (?1, ?2)",
        SQL_VALUES(snapshot->number, snapshot->locked_until_ms));

    if (rc == 0 && snapshot->n_realm == 0) {
        rc = cover(history, -1, snapshot->number);
    }
    for (size_t i = 0; rc == 0 && i < snapshot->n_realm; i++) {
        rc = cover(history, snapshot->realm[i], snapshot->number);
    }
    return rc;
}

static int begin_epoch(struct history *history,
                       const Gabion__ShardSnapshot *snapshot)
{
    int rc = snapshot->number >= history->epoch ? insert(history, snapshot)
                                                : -ESTALE;

    return rc != 0 ? rc : history_list_advance(history, snapshot->number + 1);
}

static int lock(struct history *history, const Gabion__ShardSnapshot *snapshot)
{
    int rc = meta_sql_change(
        history->sql,
        "UPDATE epoch SET locked_until_ms = max(locked_until_ms, ?2)"
        " WHERE number = ?1",
        SQL_VALUES(snapshot->number, snapshot->locked_until_ms));

    return rc == 0 && sqlite3_changes(history->sql->handle) == 0 ? -ESTALE : rc;
}

/* Remove a listed snapshot. Of its rows, those that have outlived the next
 * snapshot of their realm are still needed, so pruning skips them. */
static int unlist(struct history *history, int64_t number)
{
    int64_t last = 0;
    int rc = meta_sql_fetch(
        history->sql,
        "SELECT max(coalesce((SELECT min(n.number) FROM epoch_realm n"
        " WHERE n.realm IN (-1, r.realm) AND n.number > ?1), ?2))"
        " FROM epoch_realm r WHERE r.number = ?1",
        SQL_VALUES(number, history->epoch), &last);

    if (rc == 0) {
        rc = history_prune_enqueue(history, (uint64_t)number + 1,
                                   (uint64_t)last);
    }
    if (rc == 0) {
        rc = meta_sql_change(history->sql,
                             "DELETE FROM epoch_realm WHERE number = ?1",
                             &number, 1);
    }
    return rc != 0 ? rc
                   : meta_sql_change(history->sql,
                                     "DELETE FROM epoch WHERE number = ?1",
                                     &number, 1);
}

static int drop(struct history *history, uint64_t number, int64_t agreed_ms)
{
    int64_t until_ms = 0;
    int rc = meta_sql_fetch(
        history->sql, "SELECT locked_until_ms FROM epoch WHERE number = ?1",
        SQL_VALUES(number), &until_ms);

    if (rc == 0) {
        rc = until_ms > agreed_ms ? -EPERM : unlist(history, (int64_t)number);
    }
    return rc != 0 && rc != -ENOENT ? rc
                                    : history_list_advance(history, number + 1);
}

int history_list_change(struct history *history,
                        const Gabion__ChangeHistory *op,
                        const struct history_pruner *pruner)
{
    switch (op->action) {
    case GABION__HISTORY_ACTION__HISTORY_BEGIN_EPOCH:
        return begin_epoch(history, op->snapshot);
    case GABION__HISTORY_ACTION__HISTORY_LOCK:
        return lock(history, op->snapshot);
    case GABION__HISTORY_ACTION__HISTORY_DROP:
        return drop(history, op->snapshot->number, op->agreed_ms);
    case GABION__HISTORY_ACTION__HISTORY_PRUNE:
        return history_prune_step(history, pruner);
    default:
        return -EINVAL;
    }
}

/* Remove the snapshots with numbers strictly between these. */
static int unlist_between(struct history *history, uint64_t low, uint64_t high)
{
    int64_t number = 0;
    int rc;

    do {
        rc = meta_sql_fetch(history->sql,
                            "SELECT number FROM epoch WHERE number > ?1"
                            " AND number < ?2 ORDER BY number",
                            SQL_VALUES(low, high), &number);
    } while (rc == 0 && (rc = unlist(history, number)) == 0);
    return rc == -ENOENT ? 0 : rc;
}

/* A snapshot below the source's epoch that it does not list is being deleted,
 * and the source has stopped keeping its rows. A later one is complete, because
 * the slots were frozen before it. */
int history_list_merge(struct history *history,
                       const Gabion__SlotChunk *last,
                       bool is_empty)
{
    uint64_t previous = 0;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < last->n_snapshot; i++) {
        rc = unlist_between(history, previous, last->snapshot[i]->number);
        if (rc == 0 && is_empty) {
            rc = insert(history, last->snapshot[i]);
        }
        previous = last->snapshot[i]->number;
    }
    if (rc == 0) {
        rc = unlist_between(history, previous, last->epoch);
    }
    return rc != 0 ? rc : history_list_advance(history, last->epoch);
}

#include "storaged/meta/snapshot/rows/history_report.h"

#include <errno.h>
#include <stdlib.h>

#include "common/array.h"
#include "storaged/meta/snapshot/rows/history_tables.h"

/* The sizes that deleting each snapshot would free, in ascending order, after
 * those for all snapshots as number 0. Clones and loans raise an object's live
 * bytes above its size, and releasing that excess frees nothing. */
/* clang-format off */
static const char sizes_query[] =
    "WITH part AS MATERIALIZED (SELECT session, iif(session, serial, 0) AS serial,"
    " sum(length) AS bytes, " HISTORY_FIRST_SEER("ino", "born", "died")
    " AS first, " HISTORY_LAST_SEER("ino", "born", "died") " AS last"
    " FROM old_extent GROUP BY 1, 2, ino >> 41 & 4095, born, died),"
    " released AS (SELECT 0 AS number, session, serial, sum(bytes) AS bytes"
    " FROM part GROUP BY 2, 3 UNION ALL"
    " SELECT first, session, serial, sum(bytes) FROM part"
    " WHERE first = last GROUP BY 1, 2, 3)"
    " SELECT number, sum(freed), sum(coalesce(freed * (k + m) / k, freed)) FROM"
    " (SELECT number, k, m,"
    " coalesce(min(size, live) - min(size, live - bytes), bytes) AS freed"
    " FROM released LEFT JOIN object USING (session, serial))"
    " GROUP BY number ORDER BY number";
/* clang-format on */

int history_report_summary(struct meta_sql *sql,
                           struct history_summary *ret_summary)
{
    int64_t row[3] = { 0 };
    int rc = meta_sql_fetch(
        sql, "SELECT epoch, size, EXISTS (SELECT 1 FROM prune) FROM history",
        nullptr, 0, row);

    *ret_summary = (struct history_summary){ (uint64_t)row[0], (uint64_t)row[1],
                                             row[2] != 0 };
    return rc == -ENOENT ? -EBADMSG : rc;
}

/* Add a row with the number, the lock and one realm of a snapshot. */
static int add_row(sqlite3_stmt *row, Gabion__ShardSnapshot ***list, size_t *n)
{
    Gabion__ShardSnapshot *snapshot = *n > 0 ? (*list)[*n - 1] : nullptr;
    uint64_t number = meta_sql_u64(row, 0);
    int realm = sqlite3_column_int(row, 2);

    if (snapshot == nullptr || snapshot->number != number) {
        snapshot =
            ARRAY_GROW(list, *n) == 0 ? malloc(sizeof *snapshot) : nullptr;
        if (snapshot == nullptr) {
            return -ENOMEM;
        }
        gabion__shard_snapshot__init(snapshot);
        snapshot->number = number;
        snapshot->locked_until_ms = sqlite3_column_int64(row, 1);
        (*list)[(*n)++] = snapshot;
    }
    if (realm < 0) {
        return 0;
    }
    if (ARRAY_GROW(&snapshot->realm, snapshot->n_realm) != 0) {
        return -ENOMEM;
    }
    snapshot->realm[snapshot->n_realm++] = (uint32_t)realm;
    return 0;
}

int history_report_list(struct meta_sql *sql,
                        Gabion__ShardSnapshot ***snapshots,
                        size_t *n_snapshots)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(sql,
                            "SELECT number, locked_until_ms, realm FROM epoch"
                            " JOIN epoch_realm USING (number) ORDER BY 1, 3",
                            nullptr, 0, &rows);

    SQL_FOR_ROWS (rows, &rc) {
        rc = add_row(rows, snapshots, n_snapshots);
    }
    return rc;
}

int history_report_sizes(struct meta_sql *sql, Gabion__ReadHistoryReply *reply)
{
    sqlite3_stmt *rows = nullptr;
    size_t i = 0;
    int rc = meta_sql_query(sql, sizes_query, nullptr, 0, &rows);

    SQL_FOR_ROWS (rows, &rc) {
        uint64_t number = meta_sql_u64(rows, 0);
        uint64_t size = meta_sql_u64(rows, 1);
        uint64_t raw_size = meta_sql_u64(rows, 2);

        while (i < reply->n_snapshot && reply->snapshot[i]->number < number) {
            i++;
        }
        if (number == 0) {
            reply->freed_size = size;
            reply->freed_raw_size = raw_size;
        } else if (i < reply->n_snapshot) {
            reply->snapshot[i]->freed_size = size;
            reply->snapshot[i]->freed_raw_size = raw_size;
        }
    }
    return rc;
}

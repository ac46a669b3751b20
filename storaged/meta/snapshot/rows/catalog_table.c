#include "storaged/meta/snapshot/rows/catalog_table.h"

#include <errno.h>
#include <sys/param.h>

#include "cluster/snapshot/snapshot_rules.h"
#include "common/array.h"

/* In the column `is_schedule`, where other rows have 0 or 1. */
constexpr int KIND_BACKUP = 2;

static int read_version(struct meta_sql *sql, uint64_t *ret_version)
{
    int64_t version = 0;
    int rc = meta_sql_integer(
        sql, "SELECT coalesce(max(value), 0) FROM meta WHERE key = 'catalog'",
        &version);

    *ret_version = (uint64_t)version;
    return rc;
}

static int write_row(struct meta_sql *sql, const Gabion__CatalogRow *row)
{
    const int64_t values[] = { row->is_backup ? KIND_BACKUP : row->is_schedule,
                               (int64_t)row->key, row->time_ms };
    sqlite3_stmt *statement = nullptr;
    int rc =
        row->value.len > 0
            ? meta_sql_query(sql,
                             "REPLACE INTO catalog VALUES (?1, ?2, ?3, ?4)",
                             values, 3, &statement)
            : meta_sql_query(
                  sql,
                  "DELETE FROM catalog WHERE is_schedule = ?1 AND key = ?2",
                  values, 2, &statement);

    if (rc == 0 && row->value.len > 0) {
        meta_sql_bind_bytes(statement, 4, row->value.data, row->value.len);
    }
    if (rc == 0) {
        rc = meta_sql_run(statement);
    }
    return rc;
}

int catalog_table_change(struct meta_sql *sql, const Gabion__ChangeCatalog *op)
{
    uint64_t version;
    int rc = read_version(sql, &version);

    if (rc == 0 && version != op->version) {
        return -ESTALE;
    }
    for (size_t i = 0; rc == 0 && i < op->n_row; i++) {
        rc = write_row(sql, op->row[i]);
    }
    return rc != 0
               ? rc
               : meta_sql_exec(
                     sql, "INSERT INTO meta VALUES ('catalog', 1)"
                          " ON CONFLICT (key) DO UPDATE SET value = value + 1");
}

static int add_row(sqlite3_stmt *row,
                   bool is_schedule,
                   Gabion__ListSnapshotsReply *list)
{
    const uint8_t *bytes = sqlite3_column_blob(row, 1);
    size_t size = (size_t)sqlite3_column_bytes(row, 1);
    int rc = is_schedule ? ARRAY_GROW(&list->schedule, list->n_schedule)
                         : ARRAY_GROW(&list->snapshot, list->n_snapshot);
    void *message;

    if (rc != 0) {
        return rc;
    }
    message = protobuf_c_message_unpack(
        is_schedule ? &gabion__snapshot_schedule__descriptor
                    : &gabion__snapshot__descriptor,
        nullptr, size, bytes);
    if (message == nullptr) {
        return -EBADMSG;
    }
    if (is_schedule) {
        list->schedule[list->n_schedule++] = message;
    } else {
        list->snapshot[list->n_snapshot++] = message;
    }
    list->next = meta_sql_u64(row, 0);
    return 0;
}

int catalog_table_read(struct meta_sql *sql,
                       bool is_schedule,
                       uint64_t after,
                       size_t limit,
                       Gabion__ListSnapshotsReply *list)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(sql,
                            "SELECT key, value FROM catalog"
                            " WHERE is_schedule = ?1 AND key > ?2 ORDER BY key",
                            SQL_VALUES(is_schedule, after), &rows);

    for (size_t i = 0; rc == 0 && i < limit; i++) {
        rc = meta_sql_row(rows);
        if (rc == 0) {
            rc = add_row(rows, is_schedule, list);
        }
    }
    (void)sqlite3_reset(rows);
    if (rc == -ENOENT) {
        list->next = 0;
        rc = 0;
    }
    return rc != 0 ? rc : read_version(sql, &list->version);
}

int catalog_table_read_backups(struct meta_sql *sql,
                               Gabion__ListSnapshotsReply *list)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(
        sql,
        "SELECT value FROM catalog WHERE is_schedule = ?1 ORDER BY time_ms",
        SQL_VALUES(KIND_BACKUP), &rows);

    SQL_FOR_ROWS (rows, &rc) {
        const uint8_t *bytes = sqlite3_column_blob(rows, 0);
        Gabion__BackupJob *job = gabion__backup_job__unpack(
            nullptr, (size_t)sqlite3_column_bytes(rows, 0), bytes);

        rc =
            job != nullptr && job->stored != nullptr && job->verified != nullptr
                ? ARRAY_GROW(&list->backup, list->n_backup)
                : -EBADMSG;
        if (rc == 0) {
            list->backup[list->n_backup++] = job;
        } else {
            gabion__backup_job__free_unpacked(job, nullptr);
        }
    }
    return rc;
}

static int count_mirrors(struct meta_sql *sql,
                         int64_t now_ms,
                         Gabion__ShardStatsReply *stats)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(
        sql, "SELECT value FROM catalog WHERE is_schedule = 1 AND time_ms = ?1",
        SQL_VALUES(MIRROR_DEADLINE), &rows);

    SQL_FOR_ROWS (rows, &rc) {
        const uint8_t *bytes = sqlite3_column_blob(rows, 0);
        Gabion__SnapshotSchedule *schedule = gabion__snapshot_schedule__unpack(
            nullptr, (size_t)sqlite3_column_bytes(rows, 0), bytes);

        if (schedule != nullptr && schedule->mirror != nullptr) {
            uint64_t age_ms =
                (uint64_t)snapshot_mirror_age_ms(schedule, now_ms);

            stats->n_schedules--;
            stats->n_mirrors++;
            stats->n_late_mirrors += snapshot_mirror_is_late(schedule, now_ms);
            stats->mirror_age_ms = MAX(stats->mirror_age_ms, age_ms);
        }
        gabion__snapshot_schedule__free_unpacked(schedule, nullptr);
    }
    return rc;
}

int catalog_table_count(struct meta_sql *sql,
                        int64_t now_ms,
                        Gabion__ShardStatsReply *stats)
{
    sqlite3_stmt *row = nullptr;
    int rc = meta_sql_query(
        sql,
        "SELECT sum(NOT is_schedule), max(iif(is_schedule, 0, time_ms)),"
        " sum(is_schedule = 1), sum(is_schedule = 1 AND time_ms <= ?1),"
        " sum(is_schedule = ?2) FROM catalog",
        SQL_VALUES(now_ms, KIND_BACKUP), &row);

    if (rc == 0) {
        rc = meta_sql_row(row);
    }
    if (rc == 0) {
        stats->n_snapshots = meta_sql_u64(row, 0);
        stats->newest_snapshot_ms = meta_sql_u64(row, 1);
        stats->n_schedules = meta_sql_u64(row, 2);
        stats->n_missed_schedules = meta_sql_u64(row, 3);
        stats->n_backups = meta_sql_u64(row, 4);
    }
    if (rc == 0 && stats->n_schedules > 0) {
        rc = count_mirrors(sql, now_ms, stats);
    }
    (void)sqlite3_reset(row);
    return rc;
}

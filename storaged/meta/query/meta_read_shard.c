/* Reads for a shard's background jobs and for status. */
#include <errno.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/object/policy.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_hold.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/snapshot/rows/history_report.h"

/* Search for an object of the coding that has no class. Marked ids end the
 * range of each key, so this takes at most one step for each. Errors: -ENOENT
 */
static int find_unmarked(struct meta_sql *sql, const int64_t coding[2])
{
    struct object_id id = { 0 };

    for (;;) {
        int64_t found = 0;
        int rc = meta_sql_fetch(
            sql,
            "SELECT session FROM object INDEXED BY object_policy"
            " WHERE k = ?1 AND m = ?2 AND session >= ?3 ORDER BY session",
            SQL_VALUES(coding[0], coding[1], id.session), &found);
        uint64_t key = (uint64_t)found >> OBJECT_KEY_SHIFT;

        id.session = (uint64_t)found;
        if (rc != 0 || !object_id_is_marked(&id)) {
            return rc;
        }
        id.session = key < OBJECT_KEY_NONE ? (key + 1) << OBJECT_KEY_SHIFT
                                           : OBJECT_SESSION_SHARD;
    }
}

/* Search for an object of the coding and class. Errors: -ENOENT */
static int find_of_class(struct meta_reader *reader,
                         const int64_t coding[2],
                         uint32_t disk_class)
{
    int64_t found;

    return disk_class == DISK_CLASS_ANY
               ? find_unmarked(&reader->sql, coding)
               : meta_sql_fetch(
                     &reader->sql,
                     "SELECT 1 FROM object WHERE k = ?1 AND m = ?2"
                     " AND serial & 3 = ?3 AND " OBJECT_IS_MARKED_SQL,
                     SQL_VALUES(coding[0], coding[1], disk_class), &found);
}

/* Each policy is found by a few searches of an index. */
int meta_read_policies(struct meta_reader *reader,
                       uint32_t ret_policies[META_POLICIES_MAX],
                       size_t *ret_n)
{
    int64_t last[2] = { 0, 0 };
    int rc = 0;

    *ret_n = 0;
    while (rc == 0 && *ret_n + DISK_CLASSES <= META_POLICIES_MAX) {
        sqlite3_stmt *row = meta_reader_statement(reader, READ_POLICY, last, 2);

        rc = meta_sql_row(row);
        if (rc == 0) {
            last[0] = sqlite3_column_int64(row, 0);
            last[1] = sqlite3_column_int64(row, 1);
            (void)sqlite3_reset(row);
        }
        for (uint32_t i = 0; rc == 0 && i < DISK_CLASSES; i++) {
            rc = find_of_class(reader, last, i);
            if (rc == 0) {
                ret_policies[(*ret_n)++] = policy_with_class(
                    policy_pack((uint32_t)last[0], (uint32_t)last[1]), i);
            }
            rc = rc == -ENOENT ? 0 : rc;
        }
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Clones can make an object's live bytes exceed its size. An object that only a
 * backup needs is not converted. */
static int count_narrow(struct meta_reader *reader,
                        Gabion__ShardStatsReply *reply)
{
    int64_t sums[2] = { 0, 0 };
    int rc = meta_sql_fetch(&reader->sql,
                            "SELECT count(*), sum(min(size, live)) FROM"
                            " object WHERE live > 0 AND " META_IS_NARROW
                            " AND (session, serial) NOT IN (SELECT "
                            "session, serial FROM kept)",
                            nullptr, 0, sums);

    reply->n_narrow = (uint64_t)sums[0];
    reply->narrow_size = (uint64_t)sums[1];
    return rc;
}

int meta_read_stats(struct meta_reader *reader,
                    Gabion__ShardStatsReply **ret_reply)
{
    sqlite3_stmt *row = meta_reader_statement(reader, READ_STATS, nullptr, 0);
    Gabion__ShardStatsReply *reply = malloc(sizeof *reply);
    int rc;

    if (reply == nullptr) {
        return -ENOMEM;
    }
    gabion__shard_stats_reply__init(reply);
    rc = meta_sql_row(row);
    if (rc == 0) {
        reply->n_inodes = meta_sql_u64(row, 0);
        reply->n_objects = meta_sql_u64(row, 1);
        reply->applied = meta_sql_u64(row, 2);
        reply->n_garbage = meta_sql_u64(row, 3);
        reply->n_sessions = meta_sql_u64(row, 4);
        reply->n_repair = meta_sql_u64(row, 5);
        reply->n_endangered = meta_sql_u64(row, 6);
        reply->margin = sqlite3_column_int(row, 7);
        reply->n_lost = meta_sql_u64(row, 8);
        reply->layout = meta_sql_u64(row, 9);
        reply->n_leases = meta_sql_u64(row, 10);
        reply->n_rewrite = meta_sql_u64(row, 11) + meta_sql_u64(row, 12);
        (void)sqlite3_reset(row);
        reply->policy = calloc(META_POLICIES_MAX, sizeof *reply->policy);
        rc = reply->policy != nullptr
                 ? meta_read_policies(reader, reply->policy, &reply->n_policy)
                 : -ENOMEM;
    }
    if (rc == 0) {
        rc = count_narrow(reader, reply);
    }
    if (rc == 0) {
        rc = meta_read_hold_stats(reader, reply);
    }
    if (rc == 0) {
        struct history_summary history;

        rc = meta_read_history_summary(reader, &history);
        reply->snapshot_size = history.size;
    }
    if (rc != 0) {
        gabion__shard_stats_reply__free_unpacked(reply, nullptr);
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    *ret_reply = reply;
    return 0;
}

int meta_read_orphans(struct meta_reader *reader,
                      uint64_t after,
                      size_t limit,
                      struct meta_orphan *ret_orphans,
                      size_t *ret_n)
{
    sqlite3_stmt *rows;
    int rc = 0;

    *ret_n = 0;
    if (after > INT64_MAX) {
        return 0;
    }
    rows =
        meta_reader_statement(reader, READ_ORPHANS, SQL_VALUES(after, limit));
    SQL_FOR_ROWS_WHILE (rows, &rc, *ret_n < limit) {
        ret_orphans[*ret_n].number = meta_sql_u64(rows, 0);
        ret_orphans[*ret_n].ino = meta_sql_u64(rows, 1);
        ++*ret_n;
    }
    return rc;
}

int meta_read_expired(struct meta_reader *reader,
                      int (*visit)(void *context,
                                   uint64_t session,
                                   uint64_t next_orphan),
                      void *context)
{
    sqlite3_stmt *rows =
        meta_reader_statement(reader, READ_EXPIRED, nullptr, 0);
    int rc = 0;

    SQL_FOR_ROWS (rows, &rc) {
        rc = visit(context, meta_sql_u64(rows, 0), meta_sql_u64(rows, 1));
    }
    return rc;
}

int meta_read_garbage(struct meta_reader *reader,
                      const struct meta_garbage *after,
                      size_t limit,
                      struct meta_garbage *ret_objects,
                      size_t *ret_n)
{
    struct object_id above = { 0 };
    sqlite3_stmt *rows;
    int rc = 0;

    if (after != nullptr) {
        object_id_decode(after->object, &above);
    }
    rows = meta_reader_statement(
        reader, READ_GARBAGE, SQL_VALUES(above.session, above.serial, limit));
    *ret_n = 0;
    SQL_FOR_ROWS_WHILE (rows, &rc, *ret_n < limit) {
        struct object_id id = meta_sql_object(rows, 0);

        object_id_encode(&id, ret_objects[*ret_n].object);
        ++*ret_n;
    }
    return rc;
}

int meta_read_next_mark(struct meta_reader *reader, uint64_t *ret_mark)
{
    int rc = meta_reader_integer(reader, READ_NEXT_MARK, nullptr, 0, ret_mark);

    return rc == -ENOENT ? -EBADMSG : rc;
}

int meta_read_sessions(struct meta_reader *reader,
                       uint64_t **ret_sessions,
                       size_t *ret_n)
{
    sqlite3_stmt *rows =
        meta_reader_statement(reader, READ_SESSIONS, nullptr, 0);
    uint64_t *sessions = nullptr;
    size_t n = 0;
    int rc = 0;

    SQL_FOR_ROWS (rows, &rc) {
        rc = ARRAY_GROW(&sessions, n);
        if (rc != 0) {
            break;
        }
        sessions[n++] = meta_sql_u64(rows, 0);
    }
    if (rc != 0) {
        free(sessions);
        return rc;
    }
    *ret_sessions = sessions;
    *ret_n = n;
    return 0;
}

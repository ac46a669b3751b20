#include "storaged/meta/query/meta_read_hold.h"

#include <errno.h>
#include <sys/param.h>

#include "common/object/disk_class.h"
#include "storaged/meta/query/meta_read_internal.h"

int meta_read_holds(struct meta_reader *reader, struct meta_holds *ret_holds)
{
    sqlite3_stmt *row = meta_reader_statement(reader, READ_HOLDS, nullptr, 0);
    int rc = meta_sql_row(row);

    *ret_holds = (struct meta_holds){ 0 };
    if (rc == 0) {
        ret_holds->stamp = meta_sql_u64(row, 0);
        ret_holds->left_ms_min = sqlite3_column_int64(row, 1);
        ret_holds->left_ms_max = sqlite3_column_int64(row, 2);
        ret_holds->kept_size = meta_sql_u64(row, 3);
        ret_holds->has_restore = sqlite3_column_int(row, 4) != 0;
        (void)sqlite3_reset(row);
    }
    return rc;
}

int meta_read_any_covered(struct meta_reader *reader,
                          const struct object_id *ids,
                          size_t n,
                          bool *ret_any)
{
    int rc = 0;

    *ret_any = false;
    for (size_t i = 0; rc == 0 && i < n && !*ret_any; i++) {
        bool is_borrowed = object_id_shard(&ids[i]) != reader->db->id.shard;
        const int64_t values[] = { (int64_t)ids[i].session,
                                   (int64_t)ids[i].serial, is_borrowed };

        rc = meta_reader_integer(reader, READ_IS_COVERED, values, 3, nullptr);
        *ret_any = rc == 0;
        rc = rc == -ENOENT ? 0 : rc;
    }
    return rc == -EOPNOTSUPP ? 0 : rc;
}

static bool is_fast(const struct object_id *id)
{
    return object_id_class(id) > DISK_CLASS_HDD;
}

int meta_read_is_parked(struct meta_reader *reader,
                        const struct object_id *id,
                        bool *ret_is_parked)
{
    int rc =
        is_fast(id)
            ? meta_reader_integer(reader, READ_IS_KEPT,
                                  SQL_VALUES(id->session, id->serial), nullptr)
            : -ENOENT;

    *ret_is_parked = rc == 0;
    return rc == -ENOENT ? 0 : rc;
}

int meta_read_parked(struct meta_reader *reader,
                     struct meta_parked_cursor *cursor,
                     struct object_id ret_ids[META_PARKED_MAX],
                     size_t *ret_n)
{
    const int64_t values[] = { (int64_t)cursor->after.session,
                               (int64_t)cursor->after.serial, META_PARKED_MAX };
    sqlite3_stmt *row;
    int rc = 0;

    *ret_n = 0;
    cursor->is_done = true;
    row = meta_reader_statement(reader, READ_KEPT_AFTER, values, 3);
    SQL_FOR_ROWS (row, &rc) {
        uint64_t died = meta_sql_u64(row, 2);

        cursor->is_done = false;
        cursor->after = meta_sql_object(row, 0);
        cursor->latest_death = MAX(cursor->latest_death, died);
        if (is_fast(&cursor->after) && died >= cursor->first_death) {
            ret_ids[(*ret_n)++] = cursor->after;
        }
    }
    return rc;
}

int meta_read_hold_stats(struct meta_reader *reader,
                         Gabion__ShardStatsReply *stats)
{
    struct meta_holds holds;
    sqlite3_stmt *row;
    int rc = meta_read_holds(reader, &holds);

    stats->kept_size = holds.kept_size;
    stats->kept_ms = (uint64_t)holds.left_ms_max;
    if (rc != 0 || holds.kept_size == 0 || stats->n_lost == 0) {
        return rc;
    }
    row = meta_reader_statement(reader, READ_REPAIR_STATS, nullptr, 0);
    rc = meta_sql_row(row);
    if (rc == 0) {
        stats->n_repair = meta_sql_u64(row, 0);
        stats->n_endangered = meta_sql_u64(row, 1);
        stats->margin = sqlite3_column_int(row, 2);
        stats->n_lost = meta_sql_u64(row, 3);
        (void)sqlite3_reset(row);
    }
    return rc;
}

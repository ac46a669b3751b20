#include "storaged/meta/query/meta_read_freeing.h"

#include <errno.h>

#include "common/feature.h"
#include "storaged/meta/db/meta_slots.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/slots/slot_tables.h"

#define SIZED_ORPHANS(alternative)                                           \
    "SELECT number, ino FROM orphan o WHERE number > ?1 AND (EXISTS"         \
    " (SELECT 1 FROM extent WHERE ino = o.ino AND session <> 0)" alternative \
    ") ORDER BY number LIMIT ?2"

int meta_read_sized_orphans(struct meta_reader *reader,
                            uint64_t after,
                            size_t limit,
                            struct meta_orphan *ret_orphans,
                            size_t *ret_n)
{
    sqlite3_stmt *rows = nullptr;
    uint32_t level = 0;
    int rc = meta_migrate_read_level(&reader->sql, &level);

    *ret_n = 0;
    if (rc == 0) {
        rc =
            meta_sql_query(&reader->sql,
                           level < FEATURE_LEVEL_DORMANCY
                               ? SIZED_ORPHANS("")
                               : SIZED_ORPHANS(" OR (SELECT reserved FROM"
                                               " inode WHERE ino = o.ino) > 0"),
                           SQL_VALUES(after, limit), &rows);
    }
    SQL_FOR_ROWS_WHILE (rows, &rc, *ret_n < limit) {
        ret_orphans[(*ret_n)++] = (struct meta_orphan){ meta_sql_u64(rows, 0),
                                                        meta_sql_u64(rows, 1) };
    }
    return rc;
}

int meta_read_has_new_trash(struct meta_reader *reader, bool *ret_has)
{
    int64_t has = 0;
    int rc = meta_sql_fetch(
        &reader->sql, "SELECT EXISTS (SELECT 1 FROM trash WHERE until_ms = 0)",
        nullptr, 0, &has);

    *ret_has = has != 0;
    return rc;
}

int meta_read_claim(struct meta_reader *reader,
                    uint64_t after,
                    struct object_id *ret_id)
{
    int64_t row[2] = { 0 };
    int rc = meta_sql_fetch(&reader->sql,
                            "SELECT session, serial FROM claim"
                            " WHERE serial > ?1 ORDER BY serial",
                            SQL_VALUES(after), row);

    *ret_id = (struct object_id){ (uint64_t)row[0], (uint64_t)row[1] };
    return rc;
}

int meta_read_move_progress(struct meta_reader *reader, uint64_t *ret_progress)
{
    Gabion__SlotState *state = nullptr;
    int rc = meta_slots_is_moving(reader->db)
                 ? meta_slots_read_state(&reader->sql, &state)
                 : 0;
    const Gabion__SlotCursor *cursor =
        state != nullptr ? state->cursor : nullptr;

    *ret_progress = state != nullptr ? state->phase : 0;
    if (*ret_progress == GABION__SLOT_PHASE__SLOTS_PURGING) {
        *ret_progress = META_MOVE_PURGES;
    } else if (*ret_progress != 0 && cursor != nullptr) {
        /* After the scan, chunks without rows go on while the source drains. */
        *ret_progress += cursor->table != SLOT_CURSOR_END ? cursor->n_chunks
                                                          : cursor->change;
    }
    gabion__slot_state__free_unpacked(state, nullptr);
    return rc;
}

int meta_read_check_served(struct meta_reader *reader, uint64_t ino)
{
    int64_t is_served = true;
    int rc = meta_slots_is_moving(reader->db)
                 ? meta_sql_fetch(&reader->sql,
                                  "SELECT " META_SLOTS_SERVE("meta", "?1"),
                                  SQL_VALUES(ino), &is_served)
                 : 0;

    return rc == 0 && !is_served ? -EAGAIN : rc;
}

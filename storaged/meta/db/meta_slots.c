#include "storaged/meta/db/meta_slots.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "storaged/meta/db/meta_db_internal.h"

int meta_slots_check(const struct meta_slots *slots, uint64_t ino)
{
    switch (meta_slots_state(slots, ino)) {
    case META_SLOT_FROZEN:
        return -EINPROGRESS;
    case META_SLOT_AWAY:
        return -ERR_SLOT_MOVED;
    default:
        return 0;
    }
}

int meta_slots_read(sqlite3_stmt *query,
                    const struct meta_shard_id *id,
                    struct meta_slots *ret_slots)
{
    int rc = meta_sql_row(query);

    if (rc == -ENOENT) {
        memset(ret_slots, META_SLOT_FOREIGN, sizeof *ret_slots);
        if (id->first_slot <= id->last_slot && id->last_slot < METADATA_SLOTS) {
            memset(&ret_slots->states[id->first_slot], META_SLOT_SERVED,
                   id->last_slot - id->first_slot + 1);
        }
        return 0;
    }
    if (rc == 0 && sqlite3_column_bytes(query, 0) != sizeof *ret_slots) {
        rc = -EBADMSG;
    }
    if (rc == 0) {
        memcpy(ret_slots, sqlite3_column_blob(query, 0), sizeof *ret_slots);
    }
    (void)sqlite3_reset(query);
    return rc;
}

int meta_slots_read_state(struct meta_sql *sql, Gabion__SlotState **ret_state)
{
    sqlite3_stmt *row = nullptr;
    int rc = meta_sql_query(
        sql, "SELECT (SELECT value FROM meta WHERE key = 'slot_state')",
        nullptr, 0, &row);

    if (rc == 0) {
        rc = meta_sql_row(row);
    }
    if (rc == 0) {
        *ret_state = gabion__slot_state__unpack(
            nullptr, (size_t)sqlite3_column_bytes(row, 0),
            sqlite3_column_blob(row, 0));
        rc = *ret_state != nullptr ? 0 : -EBADMSG;
    }
    (void)sqlite3_reset(row);
    return rc;
}

struct slot_set meta_slots_of(const Gabion__SlotTransfer *move)
{
    struct slot_set set;

    memcpy(&set, move->slots.data, sizeof set);
    return set;
}

static void remember(struct meta_db *db, const Gabion__SlotState *state)
{
    db->move_phase = state->phase;
    db->moved = state->moved;
    meta_locks_hold(&db->locks, state->phase != GABION__SLOT_PHASE__SLOTS_IDLE);
}

int meta_slots_load(struct meta_db *db)
{
    Gabion__SlotState *state = nullptr;
    sqlite3_stmt *query = nullptr;
    int rc = meta_sql_query(&db->writer, META_SLOTS_QUERY, nullptr, 0, &query);

    if (rc == 0) {
        rc = meta_slots_read(query, &db->id, &db->slots);
    }
    if (rc == 0) {
        rc = meta_slots_read_state(&db->writer, &state);
    }
    if (rc == 0) {
        remember(db, state);
        gabion__slot_state__free_unpacked(state, nullptr);
    }
    return rc;
}

static int write_rows(struct meta_db *db, const Gabion__SlotState *state)
{
    uint8_t *packed = malloc(gabion__slot_state__get_packed_size(state));
    sqlite3_stmt *put = nullptr;
    int rc = packed != nullptr ? 0 : -ENOMEM;

    if (rc == 0) {
        rc = meta_sql_query(&db->writer,
                            "INSERT OR REPLACE INTO meta"
                            " VALUES ('slots', ?1), ('slot_state', ?2)",
                            nullptr, 0, &put);
    }
    if (rc == 0) {
        meta_sql_bind_bytes(put, 1, &db->slots, sizeof db->slots);
        meta_sql_bind_bytes(put, 2, packed,
                            gabion__slot_state__pack(state, packed));
        rc = meta_sql_run(put);
    }
    free(packed);
    return rc;
}

int meta_slots_put(struct meta_db *db,
                   const Gabion__SlotState *state,
                   enum meta_slot_state slots)
{
    const struct slot_set moving = meta_slots_of(state->move);

    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        if (slot_set_has(&moving, slot)) {
            db->slots.states[slot] = (uint8_t)slots;
        } else if (db->slots.states[slot] == META_SLOT_FOREIGN) {
            db->slots.states[slot] = META_SLOT_AWAY;
        }
    }
    remember(db, state);
    name_log_add_all(&db->names); /* moved rows are not logged */
    return write_rows(db, state);
}

bool meta_slots_is_moving(const struct meta_db *db)
{
    return atomic_load(&db->locks.is_held);
}

int meta_slots_check_idle(struct meta_sql *sql)
{
    Gabion__SlotState *state = nullptr;
    int rc = meta_slots_read_state(sql, &state);

    if (rc == 0 && state->phase != GABION__SLOT_PHASE__SLOTS_IDLE) {
        rc = -EBUSY;
    }
    gabion__slot_state__free_unpacked(state, nullptr);
    return rc;
}

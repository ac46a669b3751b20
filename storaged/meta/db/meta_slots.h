/* Which slots a shard serves, and its part in a move of slots
 * (storaged/meta/apply/apply_slots.c).
 *
 * A shard starts with the range of slots in its identity, which never changes.
 * From its first move on, two rows of the table `meta` override that range:
 *
 *   slots        one enum meta_slot_state per slot, a byte each
 *   slot_state   a packed SlotState
 *
 * During a move the database also has rows of slots that the shard does not
 * serve. No op or read may use them. All functions may fail with the errors of
 * SQLite. */
#pragma once

#include <stdint.h>

#include "cluster/map/slot_set.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"

struct meta_sql;
struct sqlite3_stmt;

/* The values are stored. */
enum meta_slot_state {
    META_SLOT_FOREIGN, /* not served, by a shard that has never been in a move
                        */
    META_SLOT_SERVED,
    META_SLOT_FROZEN, /* about to be handed over */
    META_SLOT_AWAY    /* not served, by a shard that has been in a move */
};

struct meta_slots {
    uint8_t states[METADATA_SLOTS]; /* enum meta_slot_state */
};

/* The query for meta_slots_read(). */
#define META_SLOTS_QUERY "SELECT value FROM meta WHERE key = 'slots'"

/* SQL condition: the shard serves the inode `ino`. `meta` names its table. */
#define META_SLOTS_SERVE(meta, ino)                                     \
    "coalesce(substr((SELECT value FROM " meta " WHERE key = 'slots')," \
    " ((" ino ") >> 53) + 1, 1) = x'01', (" ino ") >> 53 BETWEEN"       \
    " (SELECT value FROM " meta " WHERE key = 'first_slot') AND"        \
    " (SELECT value FROM " meta " WHERE key = 'last_slot'))"

static inline enum meta_slot_state meta_slots_state(
    const struct meta_slots *slots,
    uint64_t ino)
{
    return slots->states[(ino >> META_SLOT_SHIFT) % METADATA_SLOTS];
}

static inline bool meta_slots_serve(const struct meta_slots *slots,
                                    uint64_t ino)
{
    return ino <= INT64_MAX && meta_slots_state(slots, ino) == META_SLOT_SERVED;
}

/* Check that a move does not keep a request from the inode. Errors:
 * -EINPROGRESS its slot is frozen; -ERR_SLOT_MOVED its slot is elsewhere */
MUST_CHECK int meta_slots_check(const struct meta_slots *slots, uint64_t ino);

/* Read the slots of the shard `id` with a prepared META_SLOTS_QUERY. */
MUST_CHECK int meta_slots_read(struct sqlite3_stmt *query,
                               const struct meta_shard_id *id,
                               struct meta_slots *ret_slots);

/* Read the state of moves, which the caller owns. Its `move` is NULL before the
 * first one. */
MUST_CHECK int meta_slots_read_state(struct meta_sql *sql,
                                     Gabion__SlotState **ret_state);

/* The slots of a validated move. */
struct slot_set meta_slots_of(const Gabion__SlotTransfer *move);

/* Reload the writer's copy of the slots and of the state. */
MUST_CHECK int meta_slots_load(struct meta_db *db);

/* Store the state of moves, and give the slots of its move the state `slots`.
 * Writer's thread only. */
MUST_CHECK int meta_slots_put(struct meta_db *db,
                              const Gabion__SlotState *state,
                              enum meta_slot_state slots);

/* Whether the shard is busy with a move, as its source or its target. The
 * result may be ahead of the last commit. Any thread. */
bool meta_slots_is_moving(const struct meta_db *db);

/* Errors: -EBUSY the connection sees a move in progress */
MUST_CHECK int meta_slots_check_idle(struct meta_sql *sql);

/* The durable steps of moving slots from a *source* shard to a *target*. The
 * source's leader submits them (storaged/meta/txn/txn_mover.c).
 *
 *   source: IDLE ─► COPYING ─► DRAINING ─► FROZEN ─────────► PURGING ─► IDLE
 *                      │ chunks    │         │ last chunk  ▲
 *                      ▼           ▼         ▼             │
 *   target: IDLE ─► IMPORTING ────────────► IMPORTED ─► IDLE, serves the slots
 *
 * The source serves the slots while their rows are copied, and logs the key of
 * every row that changes (slot_tables.h). The target stores a cursor with
 * each chunk, and accepts only the chunk that follows it. Lost, repeated and
 * late messages, and a deposed leader, therefore do no harm.
 *
 * Claim: after the last chunk, the target has the rows that the source has.
 *
 * Proof: a row that has not changed since the move began was copied by the
 * scan. For any other key, take its last change. A chunk has passed that change
 * in the log, so it was read from a state that includes the change, and has
 * replaced the key's rows. A later chunk has rows only if its state includes
 * still later changes. The last chunk is from a state in which the slots are
 * frozen and have no locks, so no change follows it.
 *
 * At most one shard serves a slot: the target needs the last chunk, the last
 * chunk needs frozen slots, and the source never serves them again in this
 * move. It deletes rows only after the target has replied that it serves them.
 *
 * Objects keep their owner, which lends them to the target (apply_loan.c). An
 * object that has become garbage since a chunk was read is not lent. The rows
 * on it have then changed, so a later chunk removes them.
 *
 * The results of ops stay with the source, where a retry still finds them.
 * Exclusive leases end before the freeze, so no client has deferred ops.
 * The target continues above the inode numbers that the source has reserved,
 * and the source reserves no more for a client that may use them in the slots.
 */
#include "storaged/meta/apply/apply_slots.h"

#include <errno.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "proto/wire.h"
#include "storaged/meta/apply/apply_feed.h"
#include "storaged/meta/slots/slot_rows.h"
#include "storaged/meta/slots/slot_tables.h"
#include "storaged/meta/snapshot/rows/history_list.h"
#include "storaged/meta/snapshot/rows/history_prune.h"
#include "storaged/meta/trash/rows/trash_rows.h"
#include "storaged/meta/usage/rows/parents.h"
#include "storaged/meta/usage/rows/usage_shares.h"

/* A step being applied. */
struct step {
    struct apply *apply;            /* borrowed */
    const Gabion__MoveSlots *op;    /* borrowed */
    const Gabion__SlotState *state; /* borrowed: the shard's, before the step */
    struct slot_set slots;
};

static uint64_t latest_number(const struct step *step)
{
    return step->state->move != nullptr ? step->state->move->number : 0;
}

/* Whether the shard is in this phase of the op's move. */
static bool is_in(const struct step *step, Gabion__SlotPhase phase)
{
    return latest_number(step) == step->op->move->number &&
           step->state->phase == phase;
}

/* Store the next phase. `cursor` may be NULL. */
static int enter(const struct step *step,
                 Gabion__SlotPhase phase,
                 enum meta_slot_state slots,
                 Gabion__SlotCursor *cursor)
{
    Gabion__SlotState next = GABION__SLOT_STATE__INIT;
    bool has_moved = phase == GABION__SLOT_PHASE__SLOTS_IDLE ||
                     phase == GABION__SLOT_PHASE__SLOTS_PURGING;

    next.move = step->op->move;
    next.phase = phase;
    next.moved = has_moved ? next.move->number : step->state->moved;
    next.cursor = cursor;
    return meta_slots_put(step->apply->db, &next, slots);
}

/* Errors: -EAGAIN the query has returned a number other than 0 */
static int check_none(struct meta_db *db, const char *query)
{
    int64_t n = 0;
    int rc = meta_sql_integer(&db->writer, query, &n);

    return rc == 0 && n != 0 ? -EAGAIN : rc;
}

/* Check that the shard can join the move. Errors: -EAGAIN it is busy with
 * another one, or still converts its rows; -EINVAL it has the wrong slots */
static int check_join(const struct step *step, bool is_source)
{
    struct meta_db *db = step->apply->db;

    if (step->state->phase != GABION__SLOT_PHASE__SLOTS_IDLE) {
        return -EAGAIN;
    }
    for (unsigned slot = slot_set_next(&step->slots, 0); slot < METADATA_SLOTS;
         slot = slot_set_next(&step->slots, slot + 1)) {
        if (meta_db_owns(db, ino_make(slot, 0)) != is_source) {
            return -EINVAL;
        }
    }
    return check_none(db, "SELECT count(*) FROM inline_upgrade");
}

/* ----------------------------------------------------------------- source */

static int begin(const struct step *step)
{
    int rc;

    if (latest_number(step) >= step->op->move->number) {
        return 0;
    }
    rc = check_join(step, true);
    if (rc == 0) {
        rc = usage_tally_flush(&step->apply->db->usage);
    }
    if (rc == 0) {
        rc = slot_tables_log_changes(&step->apply->db->writer, &step->slots);
    }
    return rc != 0 ? rc
                   : enter(step, GABION__SLOT_PHASE__SLOTS_COPYING,
                           META_SLOT_SERVED, nullptr);
}

static int drain(const struct step *step)
{
    if (!is_in(step, GABION__SLOT_PHASE__SLOTS_COPYING)) {
        return -EAGAIN;
    }
    return enter(step, GABION__SLOT_PHASE__SLOTS_DRAINING, META_SLOT_SERVED,
                 nullptr);
}

/* The slots' orphans are the target's business from now on. */
static int forget_orphans(const struct step *step)
{
    return slot_tables_run(&step->apply->db->writer, "DELETE FROM orphan WHERE",
                           &step->slots, "", nullptr);
}

/* Errors: -EINPROGRESS */
static int check_quiet(const struct step *step)
{
    struct meta_db *db = step->apply->db;
    int rc = check_none(db, "SELECT EXISTS (SELECT 1 FROM inode"
                            " INDEXED BY inode_lease WHERE lease <> 0) OR"
                            " EXISTS (SELECT 1 FROM file_lock WHERE kind = 2)");

    for (size_t i = 0; rc == 0 && !step->op->is_forced && i < db->locks.n;
         i++) {
        if (slot_set_has(&step->slots, ino_slot(db->locks.locks[i].ino))) {
            rc = -EAGAIN;
        }
    }
    return rc == -EAGAIN ? -EINPROGRESS : rc;
}

/* Transactions that are prepared in the slots still finish afterwards. */
static int freeze(const struct step *step)
{
    int rc;

    if (is_in(step, GABION__SLOT_PHASE__SLOTS_FROZEN)) {
        return 0;
    }
    rc = is_in(step, GABION__SLOT_PHASE__SLOTS_DRAINING) ? check_quiet(step)
                                                         : -EAGAIN;
    if (rc == 0) {
        rc = forget_orphans(step);
    }
    return rc != 0 ? rc
                   : enter(step, GABION__SLOT_PHASE__SLOTS_FROZEN,
                           META_SLOT_FROZEN, nullptr);
}

static int release(const struct step *step)
{
    int rc = is_in(step, GABION__SLOT_PHASE__SLOTS_FROZEN)
                 ? slot_tables_drop_log(&step->apply->db->writer)
                 : -EAGAIN;

    if (rc == 0) {
        rc = forget_orphans(step);
    }
    return rc != 0 ? rc
                   : enter(step, GABION__SLOT_PHASE__SLOTS_PURGING,
                           META_SLOT_AWAY, nullptr);
}

static int purge(const struct step *step)
{
    struct meta_db *db = step->apply->db;
    bool is_done = false;
    int rc =
        is_in(step, GABION__SLOT_PHASE__SLOTS_PURGING)
            ? slot_rows_purge(db, &step->slots, step->op->rows_max, &is_done)
            : -EAGAIN;

    /* Only pruning deletes the runs that the old rows have left empty. */
    if (rc == 0 && is_done && meta_db_epoch(db) > 0 &&
        meta_db_feature_level(db) >= FEATURE_LEVEL_NARROW) {
        rc = history_prune_enqueue(&db->history, 0, meta_db_epoch(db));
    }
    return rc != 0 || !is_done ? rc
                               : enter(step, GABION__SLOT_PHASE__SLOTS_IDLE,
                                       META_SLOT_AWAY, nullptr);
}

/* ----------------------------------------------------------------- target */

static bool has_taken_over(const struct step *step)
{
    return latest_number(step) > step->op->move->number ||
           is_in(step, GABION__SLOT_PHASE__SLOTS_IDLE);
}

/* The source's clients may have the imported files open or locked. */
static int adopt_sessions(struct apply *apply, const Gabion__SlotChunk *last)
{
    struct meta_db *db = apply->db;
    int64_t n_staged = 0;
    int rc = slot_rows_count_staged(db, &n_staged);

    for (size_t i = 0; rc == 0 && i < last->n_session; i++) {
        rc = apply_adopt_session(apply, last->session[i]);
    }
    for (size_t i = 0; rc == 0 && i < last->n_expired; i++) {
        if (meta_db_session(db, last->expired[i]) == nullptr) {
            rc = meta_db_run(
                db, META_EXPIRED_INSERT,
                SQL_VALUES(last->expired[i],
                           (int64_t)db->counters.next_orphan + n_staged));
        }
    }
    return rc;
}

/* A shard that is added after a restore may have existed before it. The restore
 * has advanced the source's inode numbers, so counting objects from a multiple
 * of those avoids the ids of the earlier shard. */
static void raise_counters(struct meta_counters *counters,
                           uint64_t next_sequence)
{
    const unsigned objects_shift = 8;

    if (next_sequence > counters->next_sequence) {
        counters->next_sequence = next_sequence;
    }
    if (next_sequence << objects_shift > counters->next_object) {
        counters->next_object = next_sequence << objects_shift;
    }
}

static int adopt_history(struct meta_db *db, const Gabion__SlotChunk *last)
{
    bool is_empty =
        memchr(db->slots.states, META_SLOT_SERVED, METADATA_SLOTS) == nullptr;
    int rc = history_list_merge(&db->history, last, is_empty);

    return rc != 0 ? rc : meta_schema_date(db);
}

static int import_chunk(const struct step *step)
{
    const Gabion__SlotChunk *chunk = step->op->chunk;
    struct meta_counters *counters = &step->apply->db->counters;
    bool has_history = chunk->is_last && chunk->epoch > 0;
    uint32_t level = meta_db_feature_level(step->apply->db);
    int rc = (has_history && level < FEATURE_LEVEL_HISTORY) ||
                     (chunk->feed != nullptr && level < FEATURE_LEVEL_COHERENCE)
                 ? -EAGAIN
                 : slot_rows_import(step->apply->db, &step->slots, chunk);

    if (rc == 0 && has_history) {
        rc = adopt_history(step->apply->db, chunk);
    }
    if (rc == 0 && chunk->is_last && !chunk->has_exact_parents) {
        rc = parents_restart_pass(step->apply->db);
    }
    if (rc == 0) {
        rc = apply_feed_adopt(step->apply, step->op->move, chunk);
    }
    if (rc == 0 && chunk->has_trash) {
        rc = trash_turn(step->apply->db, true);
    }
    if (rc == 0 && chunk->is_last) {
        raise_counters(counters, chunk->next_sequence);
        rc = adopt_sessions(step->apply, chunk);
    }
    if (rc != 0) {
        return rc;
    }
    return enter(step,
                 chunk->is_last ? GABION__SLOT_PHASE__SLOTS_IMPORTED
                                : GABION__SLOT_PHASE__SLOTS_IMPORTING,
                 META_SLOT_AWAY, chunk->next);
}

static int import(const struct step *step)
{
    const Gabion__SlotChunk *chunk = step->op->chunk;
    Gabion__SlotCursor start = GABION__SLOT_CURSOR__INIT;
    const Gabion__SlotCursor *cursor =
        step->state->cursor != nullptr ? step->state->cursor : &start;
    int rc = 0;

    if (has_taken_over(step)) {
        return -EALREADY;
    }
    if (latest_number(step) < step->op->move->number) {
        rc = check_join(step, false);
        if (rc == 0) {
            rc = enter(step, GABION__SLOT_PHASE__SLOTS_IMPORTING,
                       META_SLOT_AWAY, nullptr);
        }
    } else if (is_in(step, GABION__SLOT_PHASE__SLOTS_IMPORTING) &&
               chunk != nullptr &&
               chunk->next->n_chunks == cursor->n_chunks + 1) {
        rc = import_chunk(step);
        cursor = chunk->next;
    }
    if (rc != 0) {
        return rc;
    }
    step->apply->result->cursor = wire_clone(&cursor->base);
    return step->apply->result->cursor != nullptr ? 0 : -ENOMEM;
}

static int activate(const struct step *step)
{
    struct meta_db *db = step->apply->db;
    int rc;

    if (!is_in(step, GABION__SLOT_PHASE__SLOTS_IMPORTED)) {
        return has_taken_over(step) ? -EALREADY : -EAGAIN;
    }
    rc = slot_rows_announce_staged(db);
    if (rc == 0 && meta_db_epoch(db) > 0) { /* pruning has skipped the slots */
        rc = history_prune_enqueue(&db->history, 0, meta_db_epoch(db));
    }
    if (rc == 0) { /* of sessions that have ended in this shard */
        rc = meta_sql_exec(&db->writer, "DELETE FROM file_lock WHERE session"
                                        " NOT IN (SELECT id FROM session)");
    }
    return rc != 0 ? rc
                   : enter(step, GABION__SLOT_PHASE__SLOTS_IDLE,
                           META_SLOT_SERVED, nullptr);
}

int apply_move_slots(struct apply *apply, const Gabion__MoveSlots *op)
{
    static int (*const actions[])(const struct step *step) = {
        [GABION__SLOT_ACTION__SLOTS_BEGIN] = begin,
        [GABION__SLOT_ACTION__SLOTS_DRAIN] = drain,
        [GABION__SLOT_ACTION__SLOTS_FREEZE] = freeze,
        [GABION__SLOT_ACTION__SLOTS_RELEASE] = release,
        [GABION__SLOT_ACTION__SLOTS_PURGE] = purge,
        [GABION__SLOT_ACTION__SLOTS_IMPORT] = import,
        [GABION__SLOT_ACTION__SLOTS_ACTIVATE] = activate,
    };
    Gabion__SlotState *state = nullptr;
    int rc;

    if (validate_move_slots(op, nullptr) != 0 ||
        apply->db->id.shard != (op->action < GABION__SLOT_ACTION__SLOTS_IMPORT
                                    ? op->move->from
                                    : op->move->to)) {
        return -EINVAL;
    }
    rc = meta_slots_read_state(&apply->db->writer, &state);
    if (rc == 0) {
        rc = actions[op->action](
            &(struct step){ apply, op, state, meta_slots_of(op->move) });
        gabion__slot_state__free_unpacked(state, nullptr);
    }
    return rc;
}

/* Also extends the change log of a move to new tables. */
int apply_migrate(struct apply *apply, const Gabion__Migrate *op)
{
    struct meta_db *db = apply->db;
    Gabion__SlotState *state = nullptr;
    int rc = usage_shares_prepare_level(db, op->feature_level);

    if (rc == 0) {
        rc = meta_migrate(db, op->feature_level);
    }
    if (rc != 0 || (db->move_phase != GABION__SLOT_PHASE__SLOTS_COPYING &&
                    db->move_phase != GABION__SLOT_PHASE__SLOTS_DRAINING &&
                    db->move_phase != GABION__SLOT_PHASE__SLOTS_FROZEN)) {
        return rc;
    }
    rc = meta_slots_read_state(&db->writer, &state);
    if (rc == 0) {
        struct slot_set slots = meta_slots_of(state->move);

        rc = slot_tables_log_changes(&db->writer, &slots);
        gabion__slot_state__free_unpacked(state, nullptr);
    }
    return rc;
}

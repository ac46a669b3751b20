#include "storaged/meta/txn/txn_mover.h"

#include <errno.h>

#include "cluster/meta/object_info.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/slots/slot_export.h"
#include "storaged/meta/txn/txn_internal.h"

/* Timeouts, in milliseconds. */
/* After a call without a reply, or a full disk. */
constexpr int REPLY_MS = 2000;
constexpr int RETRY_MS = 50; /* after a step that has failed or must wait */

/* If clients change the slots faster than the changes are copied, the move goes
 * on to its next phase after this many chunks without progress. */
constexpr int STALLS_MAX = 16;

/* After this many attempts, the slots are frozen even if transactions have
 * locks in them, which otherwise could delay the move without end. */
constexpr int FREEZES_MAX = 20;

static uint32_t rows_max(const struct txn_coordinator *c)
{
    return c->host->move_rows_max != 0 ? c->host->move_rows_max
                                       : LOAN_OBJECTS_MAX;
}

void txn_mover_reset(struct txn_mover *mover)
{
    gabion__txn_reply__free_unpacked(mover->read, nullptr);
    gabion__slot_cursor__free_unpacked(mover->cursor, nullptr);
    *mover = (struct txn_mover){ .is_active = false };
}

/* ------------------------------------------------------------------- calls */

static void send_read(struct txn_coordinator *c)
{
    Gabion__SlotExport body = GABION__SLOT_EXPORT__INIT;
    Gabion__TxnRequest request =
        TXN_REQUEST(.body_case = GABION__TXN_REQUEST__BODY_SLOT_EXPORT,
                    .slot_export = &body);

    body.cursor = c->mover.cursor;
    body.rows_max = rows_max(c);
    c->mover.call = TXN_MOVER_READ;
    txn_call(c, &c->mover.tag, c->shard, &request);
}

static void send_move(struct txn_coordinator *c,
                      Gabion__SlotTransfer *move,
                      Gabion__SlotAction action)
{
    struct txn_mover *mover = &c->mover;
    Gabion__MoveSlots body = GABION__MOVE_SLOTS__INIT;

    body.move = move;
    body.action = action;
    body.rows_max = rows_max(c);
    if (action == GABION__SLOT_ACTION__SLOTS_IMPORT) {
        body.chunk = mover->read->chunk;
    } else if (action == GABION__SLOT_ACTION__SLOTS_FREEZE) {
        body.is_forced = mover->n_freezes++ >= FREEZES_MAX;
    }
    mover->call = TXN_MOVER_STEP;
    mover->action = action;
    txn_call_own(c, &mover->tag,
                 action < GABION__SLOT_ACTION__SLOTS_IMPORT ? move->from
                                                            : move->to,
                 GABION__OP__BODY_MOVE_SLOTS, &body);
}

static void send_step(struct txn_coordinator *c, Gabion__SlotAction action)
{
    send_move(c, c->mover.read->slot_state->move, action);
}

/* Request the loans of the next owner, or send the chunk if it has all. */
static void send_chunk(struct txn_coordinator *c)
{
    struct txn_mover *mover = &c->mover;
    const Gabion__SlotChunk *chunk = mover->read->chunk;
    Gabion__LendObjects body = GABION__LEND_OBJECTS__INIT;
    ProtobufCBinaryData ids[LOAN_OBJECTS_MAX];

    body.borrower = mover->read->slot_state->move->to;
    body.id = ids;
    for (size_t i = 0; chunk != nullptr && i < chunk->n_object; i++) {
        uint32_t owner = object_info_owner(chunk->object[i]);

        if (chunk->loan[i] == 0 && owner != body.borrower &&
            (body.n_id == 0 || owner == mover->lender)) {
            mover->lender = owner;
            ids[body.n_id++] = chunk->object[i]->id;
        }
    }
    if (body.n_id == 0) {
        send_step(c, GABION__SLOT_ACTION__SLOTS_IMPORT);
        return;
    }
    mover->call = TXN_MOVER_LEND;
    txn_call_own(c, &mover->tag, mover->lender, GABION__OP__BODY_LEND_OBJECTS,
                 &body);
}

/* --------------------------------------------------------------- decisions */

/* Begin the move that the map has for this shard, or become idle. */
static void begin_or_end(struct txn_coordinator *c)
{
    Gabion__SlotTransfer move = GABION__SLOT_TRANSFER__INIT;
    struct txn_move planned;

    if (c->host->find_move == nullptr ||
        !c->host->find_move(c->context, &planned) ||
        planned.number <= c->mover.number) {
        txn_mover_reset(&c->mover);
        return;
    }
    move.number = planned.number;
    move.from = c->shard;
    move.to = planned.to;
    move.slots =
        (ProtobufCBinaryData){ sizeof planned.slots.bits, planned.slots.bits };
    send_move(c, &move, GABION__SLOT_ACTION__SLOTS_BEGIN);
}

/* Take the step that ends the phase of the source. */
static void end_phase(struct txn_coordinator *c)
{
    switch (c->mover.read->slot_state->phase) {
    case GABION__SLOT_PHASE__SLOTS_COPYING:
        c->mover.backlog_min = SLOT_BACKLOG_UNKNOWN;
        c->mover.n_stalls = 0;
        send_step(c, GABION__SLOT_ACTION__SLOTS_DRAIN);
        break;
    case GABION__SLOT_PHASE__SLOTS_DRAINING:
        send_step(c, GABION__SLOT_ACTION__SLOTS_FREEZE);
        break;
    default:
        send_step(c, GABION__SLOT_ACTION__SLOTS_RELEASE);
    }
}

/* The reply to FREEZE waits for the recall of shared leases. A leader that has
 * not received one repeats the op, before the target can serve the slots. */
static void take_read(struct txn_coordinator *c)
{
    struct txn_mover *mover = &c->mover;
    Gabion__SlotPhase phase = mover->read->slot_state->phase;

    if (phase == GABION__SLOT_PHASE__SLOTS_IDLE) {
        begin_or_end(c);
    } else if (phase > GABION__SLOT_PHASE__SLOTS_PURGING) {
        txn_mover_reset(mover); /* this shard is the target */
    } else if (phase == GABION__SLOT_PHASE__SLOTS_PURGING) {
        send_step(c, GABION__SLOT_ACTION__SLOTS_PURGE);
    } else if (mover->is_taken) {
        end_phase(c);
    } else if (phase == GABION__SLOT_PHASE__SLOTS_FROZEN &&
               !mover->is_recalled) {
        send_step(c, GABION__SLOT_ACTION__SLOTS_FREEZE);
    } else {
        send_chunk(c);
    }
}

/* Whether the target has caught up with the source, or never will. */
static bool has_caught_up(struct txn_mover *mover, uint64_t backlog)
{
    if (backlog == SLOT_BACKLOG_UNKNOWN) {
        return false;
    }
    mover->n_stalls = backlog < mover->backlog_min ? 0 : mover->n_stalls + 1;
    if (backlog < mover->backlog_min) {
        mover->backlog_min = backlog;
    }
    return backlog == 0 || mover->n_stalls >= STALLS_MAX;
}

/* Whether the target has had the last chunk. It then accepts no other, and
 * there may be others: a session that ends still loses its frozen locks. */
static bool is_complete(const struct txn_mover *mover, bool is_frozen)
{
    const Gabion__SlotChunk *chunk = mover->read->chunk;

    return chunk->is_last || (is_frozen && mover->cursor != nullptr &&
                              mover->cursor->n_chunks < chunk->next->n_chunks);
}

/* Returns without a call if the mover must wait. */
static void take_cursor(struct txn_coordinator *c)
{
    struct txn_mover *mover = &c->mover;
    const Gabion__SlotChunk *chunk = mover->read->chunk;
    bool is_frozen =
        mover->read->slot_state->phase == GABION__SLOT_PHASE__SLOTS_FROZEN;

    if (chunk != nullptr && is_complete(mover, is_frozen)) {
        send_step(c, GABION__SLOT_ACTION__SLOTS_ACTIVATE);
    } else if (chunk != nullptr && !is_frozen &&
               has_caught_up(mover, chunk->backlog)) {
        end_phase(c);
    } else if (chunk == nullptr || chunk->backlog != 0) {
        send_read(c);
    }
}

/* ----------------------------------------------------------------- replies */

static void was_read(struct txn_coordinator *c, const Gabion__TxnReply *reply)
{
    struct txn_mover *mover = &c->mover;
    const Gabion__SlotTransfer *move = reply->slot_state->move;
    uint64_t number = move != nullptr ? move->number : 0;

    if (number != mover->number) { /* the cursor was of another move */
        txn_mover_reset(mover);
        mover->is_active = true;
        mover->number = number;
        mover->backlog_min = SLOT_BACKLOG_UNKNOWN;
        send_read(c);
        return;
    }
    gabion__txn_reply__free_unpacked(mover->read, nullptr);
    mover->read = wire_clone(&reply->base);
    if (mover->read != nullptr) {
        take_read(c);
    }
}

static void was_lent(struct txn_coordinator *c, uint64_t loan)
{
    Gabion__SlotChunk *chunk = c->mover.read->chunk;

    for (size_t i = 0; i < chunk->n_object; i++) {
        if (object_info_owner(chunk->object[i]) == c->mover.lender) {
            chunk->loan[i] = loan;
        }
    }
    send_chunk(c);
}

static void was_applied(struct txn_coordinator *c,
                        const Gabion__OpResult *result)
{
    struct txn_mover *mover = &c->mover;

    if (result->error == EALREADY ||
        mover->action == GABION__SLOT_ACTION__SLOTS_ACTIVATE) {
        mover->is_taken = true;
    } else if (mover->action == GABION__SLOT_ACTION__SLOTS_FREEZE) {
        mover->is_recalled = true;
    } else if (result->cursor != nullptr) {
        gabion__slot_cursor__free_unpacked(mover->cursor, nullptr);
        mover->cursor = wire_clone(&result->cursor->base);
        take_cursor(c);
        return;
    }
    send_read(c);
}

void txn_mover_reply(struct txn_coordinator *c,
                     int64_t now_ms,
                     int rc,
                     const Gabion__TxnReply *reply)
{
    struct txn_mover *mover = &c->mover;
    int error = txn_reply_error(rc, reply);
    bool is_full = rc == 0 && reply->error == ENOSPC;

    mover->tag = 0;
    if (mover->call == TXN_MOVER_READ) {
        if (rc == 0 && reply->error == 0 && reply->slot_state != nullptr) {
            was_read(c, reply);
        }
    } else if (mover->call == TXN_MOVER_LEND) {
        if (error == 0 && reply->result->loan != 0) {
            was_lent(c, reply->result->loan);
        }
    } else if (error == 0 || error == EALREADY) {
        was_applied(c, reply->result);
    }
    mover->due_ms = now_ms + (mover->tag != 0 || is_full ? REPLY_MS : RETRY_MS);
}

void txn_mover_tick(struct txn_coordinator *c, int64_t now_ms)
{
    if (c->mover.is_active && now_ms >= c->mover.due_ms) {
        c->mover.due_ms = now_ms + REPLY_MS;
        send_read(c);
    }
}

void txn_mover_poll(struct txn_coordinator *c, bool is_moving, int64_t now_ms)
{
    struct txn_move planned;

    if (!c->mover.is_active &&
        (is_moving || (c->host->find_move != nullptr &&
                       c->host->find_move(c->context, &planned)))) {
        c->mover.is_active = true;
        c->mover.due_ms = now_ms;
    }
}

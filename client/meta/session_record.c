/* The session's records in the ledger, and its deferred ops after a crash.
 *
 * No sequence number or object id is used before the ledger has reserved it,
 * and no op that must take effect once is sent before the ledger has its
 * number. To the shards, the successor is then a client whose replies were
 * lost. */
#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "client/api/call_step.h"
#include "client/ledger/ledger_changes.h"
#include "client/meta/session_handover.h"
#include "client/meta/session_impl.h"

/* The numbers that a successor skips. Receipts cover far more. */
constexpr unsigned NUMBERS_RESERVED = 256;

/* ------------------------------------------------------------------ numbers */

void session_record_locked(struct session *session)
{
    struct arena arena = { 0 };
    Gabion__SavedSession *saved;

    if (session->ledger == nullptr) {
        return;
    }
    saved = session_describe_locked(session, &arena);
    saved->serial += saved->serial != 0 ? NUMBERS_RESERVED : 0;
    for (size_t i = 0; i < saved->n_shard; i++) {
        saved->shard[i]->next_sequence += NUMBERS_RESERVED;
        saved->shard[i]->may_be_idle = true;
    }
    ledger_put(session->ledger, LEDGER_KEY(LEDGER_SESSION, 0, 0), &saved->base);
    session->n_reserved = NUMBERS_RESERVED;
    arena_close(&arena);
}

void session_use_number_locked(struct session *session)
{
    if (session->ledger != nullptr && --session->n_reserved == 0) {
        session_record_locked(session);
    }
}

void session_set_ledger(struct session *session, struct ledger *ledger)
{
    LOCK_GUARD(&session->lock);
    session->ledger = ledger;
    session_record_locked(session);
}

/* ---------------------------------------------------------- synchronous ops */

/* A granted op is sent on behalf of an earlier call. */
static bool is_step(const struct session *session,
                    const Gabion__Op *op,
                    struct call_step_record *ret_step)
{
    return session->ledger != nullptr && !op->is_granted &&
           call_step_of_op(op, ret_step);
}

void session_number_op_locked(struct session *session,
                              struct session_shard *shard,
                              Gabion__Op *op)
{
    struct call_step_record step;

    op->session = shard->number;
    op->writer = session->writer;
    if (session->config.qualify != nullptr) {
        session->config.qualify(session->config.context, op);
    }
    session_stamp_op_locked(session, op);
    op->sequence = sequence_window_begin(&shard->window);
    session_use_number_locked(session);
    if (is_step(session, op, &step)) {
        step.outcome.state = GABION__OUTCOME_STATE__OUTCOME_IN_DOUBT;
        step.outcome.shard = (uint32_t)(shard - session->shards);
        step.outcome.session = op->session;
        step.outcome.sequence = op->sequence;
        ledger_put_all(session->ledger, &step.record, 1);
    }
    commit_tickets_note_number_locked(shard, op);
}

void session_record_result(struct session *session,
                           const Gabion__Op *op,
                           int rc,
                           const Gabion__SubmitReply *reply)
{
    const Gabion__OpResult *result = rc == 0 ? reply->result[0] : nullptr;
    int error = result != nullptr ? result->error : -rc;
    struct call_step_record step;

    if (!is_step(session, op, &step)) {
        return;
    }
    if (result != nullptr ? error == ESTALE : error != ENOSPC) {
        step.outcome.state = GABION__OUTCOME_STATE__OUTCOME_FORGOTTEN;
    } else if (result == nullptr || error != 0) {
        step.outcome.state = GABION__OUTCOME_STATE__OUTCOME_NOT_APPLIED;
    } else {
        if (op->body_case == GABION__OP__BODY_CLONE) {
            step.outcome.value = result->length;
        }
        call_step_set(STEP_NONE);
    }
    ledger_put_all(session->ledger, &step.record, 1);
}

/* ------------------------------------------------------------- deferred ops */

static struct ledger_key key_of(const struct deferred *deferred)
{
    return LEDGER_KEY(LEDGER_OPS, deferred->order, deferred->id);
}

/* A commit takes over the number of its data. */
static void pin_op_locked(struct session *session, Gabion__Op *op)
{
    if (op->body_case == GABION__OP__BODY_COMMIT_WRITES) {
        ledger_pin_change(session->ledger, op->change);
    } else {
        op->change = ledger_pin_new_change(session->ledger);
    }
}

static void note_cancelled_locked(struct session *session,
                                  const struct deferred *deferred)
{
    if (deferred->is_cancelled) {
        session->cancelled = MAX(session->cancelled, deferred->op->change);
    }
}

void session_record_op_locked(struct session *session,
                              struct deferred *deferred)
{
    if (session->ledger == nullptr || deferred->result != nullptr) {
        return;
    }
    if (deferred->id == 0) {
        pin_op_locked(session, deferred->op);
    }
    note_cancelled_locked(session, deferred);
    Gabion__SavedOp saved = GABION__SAVED_OP__INIT;
    Gabion__Op op = *deferred->op;
    struct ledger_record records[2] = { { .message = &saved.base } };
    struct call_step_record step;
    size_t n = 1;

    if (deferred->id == 0) {
        deferred->id = ++session->last_op_id;
        if (call_step_of_op(&op, &step)) {
            records[n++] = step.record;
            call_step_set(STEP_NONE);
        }
    }
    op.n_seen = deferred->n_seen;
    session_clear_abandoned(&op);
    saved.op = &op;
    saved.id = deferred->id;
    saved.order = deferred->order;
    saved.queue = session->turn.shard; /* the only one with ops (W5) */
    saved.session = deferred->number;
    saved.ino = deferred->inos;
    while (saved.n_ino < SESSION_OP_INODES_MAX && saved.ino[saved.n_ino] != 0) {
        saved.n_ino++;
    }
    saved.shard = deferred->shards;
    saved.n_shard = deferred->n_shards;
    saved.past = deferred->past;
    saved.has_conflict_name = deferred->has_conflict_name;
    saved.is_cancelled = deferred->is_cancelled;
    saved.promised = deferred->promised;
    records[0].key = key_of(deferred);
    ledger_put_all(session->ledger, records, n);
}

void session_erase_op_locked(struct session *session,
                             const struct deferred *deferred)
{
    ledger_erase(session->ledger, key_of(deferred));
    ledger_unpin_change(session->ledger, deferred->op->change);
}

/* An op that was sent is sent again with the same number. If the one before it
 * has none, the crash came while the numbers of refused ops were taken back. */
static void load_sequence_locked(const struct session *session,
                                 struct session_shard *shard,
                                 Gabion__Op *op)
{
    const struct deferred *before = TAILQ_LAST(&shard->queue, deferred_queue);

    if (op->sequence == 0 || op->session != shard->number) {
        return;
    }
    if (op->session == session->number && before != nullptr &&
        before->op->sequence == 0) {
        op->sequence = 0;
    } else {
        sequence_window_inherit(&shard->window, op->sequence);
    }
}

int session_load_op(struct session *session, const Gabion__SavedOp *saved)
{
    struct session_shard *shard = &session->shards[saved->queue];
    struct deferred *deferred =
        session_deferred_new(saved->op, saved->ino, saved->n_ino);

    if (deferred == nullptr) {
        return -ENOMEM;
    }
    deferred->op->n_seen = saved->op->is_late ? deferred->n_seen : 0;
    deferred->id = saved->id;
    deferred->order = saved->order;
    deferred->number = saved->session;
    for (size_t i = 0; i < saved->n_shard; i++) {
        deferred->shards[deferred->n_shards++] = saved->shard[i];
    }
    deferred->past = saved->past;
    deferred->has_conflict_name = saved->has_conflict_name;
    deferred->is_cancelled = saved->is_cancelled;
    deferred->promised = saved->promised;
    session_load_promise(session, saved->queue, saved->promised);
    LOCK_GUARD(&session->lock);
    assert(session->is_frozen && saved->order >= session->last_order);
    session->last_order = saved->order;
    session->last_op_id = MAX(session->last_op_id, saved->id);
    ledger_pin_change(session->ledger, deferred->op->change);
    note_cancelled_locked(session, deferred);
    load_sequence_locked(session, shard, deferred->op);
    session_order_hold_locked(session, saved->queue);
    session_queue_link_locked(
        session, shard, TAILQ_LAST(&shard->queue, deferred_queue), deferred);
    session_divert_begin_locked(session, saved->queue, deferred);
    return 0;
}

void session_load_promise(struct session *session,
                          uint32_t shard,
                          uint64_t size)
{
    LOCK_GUARD(&session->lock);
    session->shards[shard].promised += size;
    session->promised += size;
}

/* Which of the earlier promises have been kept is not recorded, so all count as
 * outstanding. */
void session_load_order(struct session *session,
                        uint64_t op_position,
                        uint64_t promise)
{
    LOCK_GUARD(&session->lock);
    session->last_order = MAX(session->last_order, op_position);
    session->turn.last = MAX(session->turn.last, promise);
    session->turn.first = 1;
}

/* The state machine of a transaction. storaged/meta/apply/apply_txn.c describes
 * its durable state.
 *
 *              WALK     LEARN ────┐
 *               ▲▼                ▼
 *   BLANK ─► PREPARE ─► COMMIT ─► FINISH ─► FORGET ─► FORGETTING ─► GONE
 *               │         ▼       ▲
 *               └─────► ABORT ────┘
 *
 * A transaction carries a batch of ops, and a single op is a batch of one. Take
 * a rename of a file into another shard. txn_run() takes a blank record and
 * lists the steps. go_on() has send_prepare() call all other shards at once,
 * and txn_part_reply() counts their votes. send_commit() then submits one log
 * entry with the client's ops in their order, also those within this shard, so
 * the request is applied atomically. That entry also makes the next blank.
 * commit_answered() replies to the client, and finish() has the other shards
 * execute their steps. A later entry removes the record (send_entry()).
 *
 * An *ordered* transaction has its record from a Begin, which has prepared part
 * 0. Its other parts are prepared one after another, so that a cycle check
 *    (walked()) or an error holds under the locks of the earlier ones.
 *
 * What can go wrong:
 *
 * - A shard reports a lock, a lease or an outdated plan. The transaction
 *   aborts, which releases its locks, and the op is tried again after a delay.
 * - A shard refuses an op. count_vote() ends a batch of stated ops there. A
 *   planned op aborts, and gets its error only from an ordered transaction.
 * - A reply is missing. txn_tick() repeats the call. It aborts a transaction
 *   that is not prepared within TXN_PREPARE_MS, but repeats a Finish for ever.
 * - The outcome of the Commit is unknown. It is never repeated. An Abort
 *   follows, which fails if the transaction has committed. The next scan then
 *   resumes it, and the repeated op gets its stored result.
 * - The leader changes, and all state in this file is lost. The new leader
 *   calls txn_resume() for each record: it finishes those that have committed,
 *   and aborts the others. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/state_machine.h"
#include "proto/wire.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/txn/txn_internal.h"

/* The delay before a walk retries a locked directory. */
constexpr int WALK_WAIT_MS = 5;

/* See txn_resend_ms(). A call may wait for a commit before its own. */
constexpr unsigned RESEND_DOUBLINGS_MAX = 3;
constexpr int RESEND_ROUND_TRIPS = 4;

/* Maximum number of transactions that one log entry forgets. */
constexpr unsigned FORGETS_MAX = 64;

/* The client's ops, Commit, a blank, and the Forgets. */
constexpr unsigned ENTRY_OPS_MAX = TXN_BATCH_OPS_MAX + 2 + FORGETS_MAX;

#define BIT(n) (1u << (n))

constexpr uint32_t STARTED = STATE_BIT(TXN_PREPARE) | STATE_BIT(TXN_WALK) |
                             STATE_BIT(TXN_COMMIT) | STATE_BIT(TXN_ABORT);
constexpr uint32_t DECIDED = STATE_BIT(TXN_FINISH) | STATE_BIT(TXN_FORGET);

/* The coordinator may also drop a transaction in any state. */
static const struct state_machine machine = {
    "txn",
    { [TXN_BLANK] = { "blank",
                      STARTED | STATE_BIT(TXN_LEARN) | STATE_BIT(TXN_FORGET) },
      [TXN_PREPARE] = { "prepare", STARTED },
      [TXN_WALK] = { "walk", STARTED },
      [TXN_COMMIT] = { "commit", DECIDED | STATE_BIT(TXN_ABORT) },
      [TXN_LEARN] = { "learn", DECIDED | STATE_BIT(TXN_GONE) },
      [TXN_ABORT] = { "abort", DECIDED | STATE_BIT(TXN_GONE) },
      [TXN_FINISH] = { "finish", STATE_BIT(TXN_FORGET) },
      [TXN_FORGET] = { "forget", STATE_BIT(TXN_FORGETTING) },
      [TXN_FORGETTING] = { "forgetting", STATE_BIT(TXN_FORGET) },
      [TXN_GONE] = { "gone", 0 } }
};

/* Replies to the calls of the previous state are ignored from now on. */
static void set_state(struct txn *txn, enum txn_state state)
{
    assert(state_can_move(&machine, (state_id)txn->state, (state_id)state));
    txn->state = state;
    txn->n_resends = 0;
    txn->tag = 0;
    memset(txn->part_tags, 0, sizeof txn->part_tags);
}

/* -------------------------------------------------------- transaction list */

struct txn *txn_add(struct txn_coordinator *c, uint64_t number, int64_t now_ms)
{
    struct txn *txn = number != 0 ? malloc(sizeof *txn) : nullptr;

    assert(c->is_leading);
    if (txn != nullptr) {
        *txn = (struct txn){ .next = c->txns,
                             .number = number,
                             .state = TXN_BLANK,
                             .due_ms = now_ms + TXN_LINGER_MS };
        c->txns = txn;
    }
    return txn;
}

static void txn_free(struct txn *txn)
{
    for (size_t i = 0; i < txn->n_attrs; i++) {
        gabion__attr__free_unpacked(txn->attrs[i], nullptr);
    }
    txn_steps_close(&txn->steps);
    free(txn);
}

void txn_drop_gone(struct txn_coordinator *c)
{
    struct txn **link = &c->txns;

    while (*link != nullptr) {
        struct txn *txn = *link;

        if (txn->state == TXN_GONE) {
            *link = txn->next;
            txn_free(txn);
        } else {
            link = &txn->next;
        }
    }
}

/* All transactions below this number have ended. */
static uint64_t low_mark(const struct txn_coordinator *c)
{
    uint64_t low = UINT64_MAX;

    assert(c->txns != nullptr);
    for (const struct txn *txn = c->txns; txn != nullptr; txn = txn->next) {
        low = txn->number < low ? txn->number : low;
    }
    return low;
}

/* ------------------------------------------------------------------- calls */

static void send_prepare(struct txn_coordinator *c,
                         struct txn *txn,
                         uint32_t part)
{
    const Gabion__Op *op = txn->client_op->op;
    Gabion__TxnStep *steps[TXN_BATCH_STEPS_MAX];
    Gabion__TxnPrepare prepare = GABION__TXN_PREPARE__INIT;

    assert(part > 0 && part < txn->steps.n_parts);
    prepare.coordinator = c->shard;
    prepare.number = txn->number;
    prepare.part = part;
    prepare.low = low_mark(c);
    prepare.session = op->session;
    prepare.now_ns = op->now_ns;
    prepare.held_open = op->held_open;
    prepare.n_step = txn_steps_list(&txn->steps, part, steps);
    prepare.step = steps;
    txn_call_own(c, &txn->part_tags[part], txn->steps.shards[part],
                 GABION__OP__BODY_TXN_PREPARE, &prepare);
}

static void send_finish(struct txn_coordinator *c,
                        struct txn *txn,
                        uint32_t part)
{
    Gabion__TxnFinish finish = GABION__TXN_FINISH__INIT;

    assert(txn->state == TXN_FINISH);
    assert(part != txn->last || txn->awaited == BIT(part));
    finish.coordinator = c->shard;
    finish.number = txn->number;
    finish.part = part;
    finish.low = low_mark(c);
    finish.commit = txn->is_committed;
    finish.n_ops = txn->n_ops;
    txn_call_own(c, &txn->part_tags[part], txn->steps.shards[part],
                 GABION__OP__BODY_TXN_FINISH, &finish);
}

/* Call the parts that have not replied. Part `last` waits for the others. */
static void send_to_parts(struct txn_coordinator *c, struct txn *txn)
{
    uint32_t others = txn->awaited & ~BIT(txn->last);
    uint32_t due = others != 0 ? others : txn->awaited;

    assert(due != 0);
    for (uint32_t i = 1; i < txn->n_started; i++) {
        if ((due & BIT(i)) != 0) {
            (txn->state == TXN_PREPARE ? send_prepare : send_finish)(c, txn, i);
        }
    }
}

/* Submit `n` ops to this shard, in an entry that also forgets finished
 * transactions and the blanks whose time is up. Returns the call's tag. */
static uint64_t send_entry(struct txn_coordinator *c,
                           Gabion__Op *const *first,
                           size_t n,
                           int64_t now_ms)
{
    Gabion__TxnForget bodies[FORGETS_MAX];
    Gabion__Op forgets[FORGETS_MAX];
    Gabion__Op *ops[ENTRY_OPS_MAX];
    uint64_t tag = c->last_tag + 1;
    size_t i = 0;

    assert(n + FORGETS_MAX <= ENTRY_OPS_MAX);
    for (size_t j = 0; j < n; j++) {
        ops[j] = first[j];
    }
    for (struct txn *txn = c->txns; txn != nullptr && i < FORGETS_MAX;
         txn = txn->next) {
        if (txn->state == TXN_BLANK && now_ms >= txn->due_ms) {
            set_state(txn, TXN_FORGET);
        }
        if (txn->state == TXN_FORGET) {
            set_state(txn, TXN_FORGETTING);
            txn->forget_tag = tag;
            txn->due_ms = now_ms + TXN_PREPARE_MS;
            gabion__txn_forget__init(&bodies[i]);
            bodies[i].number = txn->number;
            forgets[i] = txn_own_op(GABION__OP__BODY_TXN_FORGET, &bodies[i]);
            ops[n++] = &forgets[i++];
        }
    }
    txn_call_ops(c, &tag, c->shard, ops, n);
    return tag;
}

/* No commit has come to forget the transaction, or its reply is lost. */
static void send_forget(struct txn_coordinator *c,
                        struct txn *txn,
                        int64_t now_ms)
{
    assert(txn->client_op == nullptr && txn->awaited == 0);
    if (txn->state != TXN_FORGET) {
        set_state(txn, TXN_FORGET);
    }
    while (txn->state == TXN_FORGET) {
        (void)send_entry(c, nullptr, 0, now_ms);
    }
}

static Gabion__TxnBegin blank_request(struct txn_coordinator *c)
{
    Gabion__TxnBegin body = GABION__TXN_BEGIN__INIT;

    body.is_blank = true;
    body.n_shard = 1;
    body.shard = &c->shard;
    return body;
}

/* The attributes from other shards go to the op that yields the client's
 * result. Only a planned op has any, and it is the only one of its batch. */
static void send_commit(struct txn_coordinator *c,
                        struct txn *txn,
                        int64_t now_ms)
{
    Gabion__TxnCommit body = GABION__TXN_COMMIT__INIT;
    Gabion__TxnBegin blank_body = blank_request(c);
    Gabion__Op commit = txn_own_op(GABION__OP__BODY_TXN_COMMIT, &body);
    Gabion__Op blank = txn_own_op(GABION__OP__BODY_TXN_BEGIN, &blank_body);
    Gabion__TxnStep *steps[TXN_BATCH_STEPS_MAX];
    Gabion__Op *ops[ENTRY_OPS_MAX] = { &commit };
    size_t n = 1;

    assert(txn->client_op != nullptr);
    assert(txn->awaited == 0 && txn->n_started >= txn->steps.n_parts);
    body.number = txn->number;
    if (txn->steps.is_ordered) {
        body.attr = txn->attrs;
        body.place = txn->places;
        body.n_attr = body.n_place = txn->n_attrs;
    } else {
        Gabion__TxnApply *first = &txn->steps.ops[0].apply;

        n = txn_steps_apply(&txn->steps, txn->number,
                            txn->client_op->request->op, steps, ops);
        first->attr = txn->attrs;
        first->place = txn->places;
        first->n_attr = first->n_place = txn->n_attrs;
        body.n_shard = txn->steps.n_parts;
        body.shard = txn->steps.shards;
        txn->commit_index = n;
        ops[n++] = &commit;
        ops[n++] = &blank;
    }
    txn->due_ms = now_ms + TXN_PREPARE_MS;
    txn->tag = send_entry(c, ops, n, now_ms);
}

static void send_abort(struct txn_coordinator *c, struct txn *txn)
{
    Gabion__TxnAbort abort = GABION__TXN_ABORT__INIT;

    assert(!txn->is_committed);
    abort.number = txn->number;
    abort.error = (uint32_t)txn->error;
    txn_call_own(c, &txn->tag, c->shard, GABION__OP__BODY_TXN_ABORT, &abort);
}

static void send_walk(struct txn_coordinator *c, struct txn *txn)
{
    Gabion__TxnPeek peek = GABION__TXN_PEEK__INIT;

    assert(txn->steps.is_ordered && txn->awaited == 0);
    peek.ino = txn->walk_ino;
    txn_call_peek(c, &txn->tag, &peek);
}

int64_t txn_round_trip_ms(const struct txn_coordinator *c)
{
    return c->host->round_trip_ms != nullptr
               ? c->host->round_trip_ms(c->context)
               : 0;
}

int64_t txn_resend_ms(const struct txn_coordinator *c, unsigned n_resends)
{
    return ((int64_t)TXN_RESEND_MS << MIN(n_resends, RESEND_DOUBLINGS_MAX)) +
           RESEND_ROUND_TRIPS * txn_round_trip_ms(c);
}

/* Make the calls that the state waits for. */
static void send(struct txn_coordinator *c, struct txn *txn, int64_t now_ms)
{
    txn->due_ms = now_ms + txn_resend_ms(c, txn->n_resends);
    switch (txn->state) {
    case TXN_PREPARE:
    case TXN_FINISH:
        send_to_parts(c, txn);
        break;
    case TXN_WALK:
        send_walk(c, txn);
        break;
    case TXN_COMMIT:
        send_commit(c, txn, now_ms);
        break;
    case TXN_LEARN:
        txn_call_status(c, &txn->tag, c->shard, txn->number);
        break;
    case TXN_ABORT:
        send_abort(c, txn);
        break;
    case TXN_BLANK:
    case TXN_FORGET:
    case TXN_FORGETTING:
        send_forget(c, txn, now_ms);
        break;
    case TXN_GONE:
        break;
    }
}

/* --------------------------------------------------------------- decisions */

static void enter(struct txn_coordinator *c,
                  struct txn *txn,
                  enum txn_state state,
                  int64_t now_ms)
{
    set_state(txn, state);
    if (state == TXN_FORGET) {
        txn->due_ms = now_ms + TXN_LINGER_MS;
    } else {
        send(c, txn, now_ms);
    }
}

/* Go on with preparing: a walk, the next parts, or the commit. */
static void go_on(struct txn_coordinator *c, struct txn *txn, int64_t now_ms)
{
    const struct txn_plan *plan = &txn->client_op->plan;
    size_t first = txn->n_started;

    assert(txn->awaited == 0);
    while (first == plan->walk_before && txn->next_walk < plan->n_walks) {
        const struct txn_walk *walk = &plan->walks[txn->next_walk];

        txn->walk_ino = txn->walk_ino != 0 ? txn->walk_ino : walk->from;
        txn->error = txn->walk_ino == walk->sought ? EINVAL : 0;
        if (txn->error != 0 || txn->walk_ino != META_ROOT_INO) {
            enter(c, txn, txn->error != 0 ? TXN_ABORT : TXN_WALK, now_ms);
            return;
        }
        txn->next_walk++;
        txn->walk_ino = 0;
    }
    if (first < txn->steps.n_parts) {
        txn->n_started = txn->steps.is_ordered ? first + 1 : txn->steps.n_parts;
        txn->awaited = BIT(txn->n_started) - BIT(first);
    }
    enter(c, txn, txn->awaited != 0 ? TXN_PREPARE : TXN_COMMIT, now_ms);
}

/* Send the decision to the parts that may be prepared. The Commit or Abort has
 * ended those of this shard, except that a Commit leaves part `last`. */
static void finish(struct txn_coordinator *c,
                   struct txn *txn,
                   bool is_committed,
                   int64_t now_ms)
{
    assert(txn->client_op == nullptr);
    txn->is_committed = is_committed;
    txn->awaited = 0;
    for (size_t i = 1; i < txn->n_started; i++) {
        if (txn->steps.shards[i] != c->shard ||
            (i == txn->last && is_committed)) {
            txn->awaited |= BIT(i);
        }
    }
    enter(c, txn, txn->awaited != 0 ? TXN_FINISH : TXN_FORGET, now_ms);
}

static void answer(struct txn_coordinator *c,
                   struct txn *txn,
                   Gabion__OpResult *const *results,
                   size_t n,
                   int64_t now_ms)
{
    if (txn->client_op != nullptr) {
        assert(txn->client_op->state == TXN_OP_TXN);
        txn_op_answer(c, txn->client_op, results, n, now_ms);
        txn->client_op = nullptr;
    }
}

/* ----------------------------------------------------------------- replies */

/* Keep the first attributes that are reported for each place. Returns false
 * when out of memory. */
static bool keep_attrs(struct txn *txn, const Gabion__OpResult *result)
{
    for (size_t i = 0; i < result->n_attr && i < result->n_place; i++) {
        uint32_t place = result->place[i];
        size_t j = 0;

        while (j < txn->n_attrs && txn->places[j] != place) {
            j++;
        }
        if (j == txn->n_attrs && place >= 1 && place <= TXN_RESULTS_MAX) {
            assert(j < TXN_RESULTS_MAX);
            txn->attrs[j] = wire_clone(&result->attr[i]->base);
            if (txn->attrs[j] == nullptr) {
                return false;
            }
            txn->places[txn->n_attrs++] = place;
        }
    }
    return true;
}

/* Record the result of a Prepare. Returns false if the transaction must abort.
 * Which of a planned op's errors is right depends on the order of its steps, so
 * only an ordered transaction reports one. */
static bool count_vote(struct txn *txn,
                       size_t part,
                       const Gabion__OpResult *result)
{
    assert(txn->state == TXN_PREPARE && txn->client_op != nullptr);
    if (txn_is_transient(result->error) || result->error == ESTALE) {
        txn_op_learn_policy(txn->client_op, result);
        return false;
    }
    if (result->error != 0 && !txn->client_op->is_stated) {
        txn->error = txn->steps.is_ordered ? result->error : 0;
        return false;
    }
    txn_steps_vote(&txn->steps, part, result);
    return keep_attrs(txn, result);
}

void txn_part_reply(struct txn_coordinator *c,
                    struct txn *txn,
                    size_t i,
                    int64_t now_ms,
                    int rc,
                    const Gabion__TxnReply *reply)
{
    bool is_prepare = txn->state == TXN_PREPARE;
    int error = txn_reply_error(rc, reply);

    assert((is_prepare || txn->state == TXN_FINISH) &&
           (txn->awaited & BIT(i)) != 0);
    txn->part_tags[i] = 0;
    if (error == TXN_UNKNOWN || (error != 0 && !is_prepare)) {
        txn->due_ms = now_ms + TXN_FAIL_WAIT_MS;
        return;
    }
    txn->awaited &= ~BIT(i);
    if (is_prepare && !count_vote(txn, i, reply->result)) {
        enter(c, txn, TXN_ABORT, now_ms);
    } else if (txn->awaited == BIT(txn->last)) {
        send(c, txn, now_ms);
    } else if (txn->awaited == 0 && is_prepare) {
        go_on(c, txn, now_ms);
    } else if (txn->awaited == 0) {
        enter(c, txn, TXN_FORGET, now_ms);
    }
}

static void walked(struct txn_coordinator *c,
                   struct txn *txn,
                   int64_t now_ms,
                   const Gabion__TxnSeen *seen)
{
    assert(txn->next_walk < txn->client_op->plan.n_walks);
    if (seen == nullptr) {
        txn->due_ms = now_ms + WALK_WAIT_MS;
    } else if (seen->attr == nullptr || seen->attr->nlink == 0) {
        enter(c, txn, TXN_ABORT, now_ms); /* it has gone meanwhile */
    } else {
        txn->walk_ino = seen->attr->parent;
        go_on(c, txn, now_ms);
    }
}

/* The Commit of an ordered transaction has the result of the client's op. */
static void commit_answered(struct txn_coordinator *c,
                            struct txn *txn,
                            int64_t now_ms,
                            const Gabion__TxnReply *reply)
{
    Gabion__OpResult *results[TXN_BATCH_OPS_MAX + 1] = { reply->result };
    bool is_ordered = txn->steps.is_ordered;
    size_t n = txn->commit_index;

    assert(n <= (is_ordered ? 0 : TXN_BATCH_OPS_MAX));
    for (size_t i = 0; i < n && i < reply->n_more; i++) {
        results[i + 1] = reply->more[i];
    }
    if (!is_ordered && n < reply->n_more) {
        (void)txn_add(c, reply->more[n]->txn, now_ms); /* the next blank */
    }
    if (results[n] == nullptr || results[n]->error != 0) {
        enter(c, txn, TXN_ABORT, now_ms);
        return;
    }
    txn->n_ops = is_ordered ? 0 : (uint32_t)results[n]->length;
    answer(c, txn, results, is_ordered ? 1 : n, now_ms);
    finish(c, txn, is_ordered || txn->n_ops > 0, now_ms);
}

static void abort_answered(struct txn_coordinator *c,
                           struct txn *txn,
                           int64_t now_ms,
                           int error)
{
    Gabion__OpResult result = GABION__OP_RESULT__INIT;

    result.error = error == 0 && txn->error != 0 ? txn->error : EAGAIN;
    answer(c, txn, (Gabion__OpResult *[]){ &result }, 1, now_ms);
    if (error == 0) {
        finish(c, txn, false, now_ms);
    } else { /* if it has committed, the scan resumes it from its record */
        set_state(txn, TXN_GONE);
        c->scan_ms = now_ms;
    }
}

void txn_reply(struct txn_coordinator *c,
               struct txn *txn,
               int64_t now_ms,
               int rc,
               const Gabion__TxnReply *reply)
{
    bool is_served = rc == 0 && reply->error == 0;

    assert(txn->state == TXN_WALK || txn->state == TXN_COMMIT ||
           txn->state == TXN_ABORT || txn->state == TXN_LEARN);
    txn->tag = 0;
    if (txn->state == TXN_WALK) {
        walked(c, txn, now_ms, is_served ? reply->seen : nullptr);
    } else if (!is_served ||
               (txn->state != TXN_LEARN && reply->result == nullptr)) {
        txn->due_ms = now_ms + TXN_FAIL_WAIT_MS;
    } else if (txn->state == TXN_COMMIT) {
        commit_answered(c, txn, now_ms, reply);
    } else if (txn->state == TXN_ABORT) {
        abort_answered(c, txn, now_ms, reply->result->error);
    } else if (reply->state == META_TXN_COMMITTED) {
        finish(c, txn, true, now_ms);
    } else {
        set_state(txn, TXN_GONE); /* it was forgotten after the scan */
    }
}

/* ------------------------------------------------------------ other events */

/* The oldest blank, because it holds back the low-water mark; or NULL. */
static struct txn *find_blank(const struct txn_coordinator *c)
{
    struct txn *blank = nullptr;

    for (struct txn *txn = c->txns; txn != nullptr; txn = txn->next) {
        blank = txn->state == TXN_BLANK ? txn : blank;
    }
    return blank;
}

void txn_run(struct txn_coordinator *c,
             struct txn_op *client_op,
             int64_t now_ms,
             const Gabion__OpResult *begun)
{
    struct txn *txn =
        begun != nullptr ? txn_add(c, begun->txn, now_ms) : find_blank(c);
    const Gabion__Batch *request = client_op->request;
    Gabion__TxnBegin blank = blank_request(c);
    int rc;

    assert(client_op->state != TXN_OP_TXN);
    if (txn == nullptr && begun != nullptr) {
        txn_op_back_off(c, client_op, now_ms);
        return;
    }
    if (txn == nullptr) {
        client_op->state = TXN_OP_BLANK;
        txn_call_own(c, &client_op->tag, c->shard, GABION__OP__BODY_TXN_BEGIN,
                     &blank);
        return;
    }
    assert(txn->client_op == nullptr && txn->steps.n == 0);
    rc =
        client_op->is_stated
            ? txn_steps_of_ops(request->op, request->n_op, &c->map, &txn->steps)
            : txn_steps_of_plan(client_op->op, &client_op->plan, begun, &c->map,
                                &txn->steps);
    txn->client_op = client_op;
    txn->last = client_op->plan.last;
    txn->n_started = 1;
    txn->abort_ms = now_ms + TXN_PREPARE_MS;
    client_op->state = TXN_OP_TXN;
    client_op->tag = 0;
    client_op->is_careful = true; /* if there is another attempt */
    if (rc != 0) {
        enter(c, txn, TXN_ABORT, now_ms);
    } else {
        go_on(c, txn, now_ms);
    }
}

void txn_resume(struct txn_coordinator *c,
                const struct txn_record *record,
                int64_t now_ms)
{
    const Gabion__TxnBegin *parts = record->parts;
    bool is_valid =
        parts->n_shard <= TXN_PARTS_MAX && parts->last < TXN_PARTS_MAX;
    struct txn *txn = is_valid ? txn_add(c, record->number, now_ms) : nullptr;

    if (txn == nullptr) {
        return;
    }
    for (size_t i = 0; i < parts->n_shard; i++) {
        txn->steps.shards[i] = parts->shard[i];
    }
    txn->n_started = parts->n_shard;
    txn->last = parts->last;
    txn->n_ops = parts->n_ops;
    /* Mounts may still cache what a commit has changed in this shard, so the
     * other shards must not show it yet. The status waits for that. */
    enter(c, txn, record->state == META_TXN_COMMITTED ? TXN_LEARN : TXN_ABORT,
          now_ms);
}

static bool is_preparing(const struct txn *txn)
{
    return txn->state == TXN_PREPARE || txn->state == TXN_WALK;
}

void txn_detach_op(struct txn_coordinator *c,
                   struct txn_op *client_op,
                   int64_t now_ms)
{
    for (struct txn *txn = c->txns; txn != nullptr; txn = txn->next) {
        if (txn->client_op != client_op) {
            continue;
        }
        txn->client_op = nullptr;
        if (is_preparing(txn)) {
            enter(c, txn, TXN_ABORT, now_ms);
        }
    }
}

void txn_tick(struct txn_coordinator *c, struct txn *txn, int64_t now_ms)
{
    if ((is_preparing(txn) && now_ms >= txn->abort_ms) ||
        (txn->state == TXN_COMMIT && now_ms >= txn->due_ms)) {
        enter(c, txn, TXN_ABORT, now_ms);
    } else if (now_ms >= txn->due_ms) {
        txn->n_resends++;
        send(c, txn, now_ms);
    }
}

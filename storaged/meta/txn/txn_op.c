/* The states of a client op before its transaction: try it on one shard, read
 * the names that it involves, plan, and begin. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/op.h"
#include "common/op_flags.h"
#include "common/thread/backoff.h"
#include "storaged/meta/txn/txn_internal.h"
#include "storaged/meta/txn/txn_steps.h"

/* Bounds of the exponential backoff between attempts. Those of a batch cost log
 * entries, and not only peeks. */
constexpr int WAIT_MS_MIN = 2;
constexpr int WAIT_MS_MAX = 64;
constexpr int BATCH_WAIT_MS_MAX = 128;

/* ------------------------------------------------------------------ calls */

static void try_locally(struct txn_coordinator *c, struct txn_op *client_op)
{
    client_op->state = TXN_OP_TRY;
    txn_call_ops(c, &client_op->tag, c->shard, &client_op->op, 1);
}

/* Submit Begin, with part 0 or with the error that planning found. */
static void begin(struct txn_coordinator *c, struct txn_op *client_op)
{
    const Gabion__Op *op = client_op->op;
    struct txn_plan *plan = &client_op->plan;
    uint32_t shards[TXN_PARTS_MAX];
    Gabion__TxnBegin body = GABION__TXN_BEGIN__INIT;
    Gabion__Op begin = GABION__OP__INIT;

    body.error = plan->error;
    for (size_t i = 0; i < plan->n_parts; i++) {
        shards[i] = plan->parts[i].shard;
    }
    body.n_shard = plan->n_parts;
    body.shard = shards;
    body.n_step = plan->n_parts > 0 ? plan->parts[0].n : 0;
    body.step = plan->parts[0].pointers;
    body.last = (uint32_t)plan->last;
    body.create = plan->insert != 0 ? op->create : nullptr;
    begin.session = op->session;
    begin.sequence = op->sequence;
    begin.acked = op->acked;
    begin.depends_on = op->depends_on;
    begin.now_ns = op->now_ns;
    begin.held_open = op->held_open;
    begin.body_case = GABION__OP__BODY_TXN_BEGIN;
    begin.txn_begin = &body;
    client_op->state = TXN_OP_BEGIN;
    txn_call_ops(c, &client_op->tag, c->shard, (Gabion__Op *[]){ &begin }, 1);
}

/* Hints may be out of date. Steps check what they expect, but an error without
 * steps must come from linearizable peeks. */
static enum txn_need make_plan(const struct txn_coordinator *c,
                               struct txn_op *client_op,
                               Gabion__TxnPeek *ret_peek)
{
    const Gabion__Op *op = client_op->op;

    /* A client that forbids replacing has usually found the name unused. */
    if (!client_op->is_careful && op->body_case == GABION__OP__BODY_RENAME &&
        op->rename->flags == RENAME_FLAG_NOREPLACE &&
        c->map.shard_of(c->map.context, op->rename->new_parent) != c->shard) {
        client_op->peeks.there = (struct txn_peek_result){
            .is_known = true, .exists = true, .mode = S_IFDIR, .nlink = 2
        };
    }
    for (;;) {
        enum txn_need need = txn_plan(op, &c->map, &client_op->peeks, ret_peek,
                                      &client_op->plan);

        if (client_op->plan.error == 0 || client_op->is_careful) {
            return need;
        }
        client_op->is_careful = true;
        memset(&client_op->peeks, 0, sizeof client_op->peeks);
    }
}

static void run_plan(struct txn_coordinator *c,
                     struct txn_op *client_op,
                     int64_t now_ms)
{
    if (!client_op->is_careful && txn_steps_can_follow(&client_op->plan)) {
        txn_run(c, client_op, now_ms, nullptr);
    } else {
        client_op->is_careful = true; /* if there is another attempt */
        begin(c, client_op);
    }
}

static void plan_op(struct txn_coordinator *c,
                    struct txn_op *client_op,
                    int64_t now_ms)
{
    Gabion__TxnPeek peek;

    switch (make_plan(c, client_op, &peek)) {
    case TXN_NEEDS_PEEK:
        peek.is_hint = !client_op->is_careful;
        peek.session = client_op->op->session;
        client_op->state = TXN_OP_PEEK;
        txn_call_peek(c, &client_op->tag, &peek);
        break;
    case TXN_IS_SINGLE:
        client_op->is_remote = false;
        client_op->was_planned_single = true;
        try_locally(c, client_op);
        break;
    case TXN_IS_PLANNED:
        run_plan(c, client_op, now_ms);
        break;
    }
}

void txn_op_attempt(struct txn_coordinator *c,
                    struct txn_op *client_op,
                    int64_t now_ms)
{
    client_op->due_ms = now_ms + txn_resend_ms(c, client_op->n_resends);
    if (client_op->is_stated) {
        txn_run(c, client_op, now_ms, nullptr);
    } else if (client_op->is_remote) {
        memset(&client_op->peeks, 0, sizeof client_op->peeks);
        plan_op(c, client_op, now_ms);
    } else {
        try_locally(c, client_op);
    }
}

/* A transaction holds its locks for about so many round trips. */
constexpr int WAIT_ROUND_TRIPS_MAX = 8;

/* The delay has jitter, so that conflicting ops do not keep colliding. */
void txn_op_back_off(struct txn_coordinator *c,
                     struct txn_op *client_op,
                     int64_t now_ms)
{
    int64_t max_ms = client_op->is_stated ? BATCH_WAIT_MS_MAX : WAIT_MS_MAX;
    int64_t round_trip_ms = txn_round_trip_ms(c);
    int64_t wait_ms =
        backoff_next(client_op->wait_ms, WAIT_MS_MIN + round_trip_ms / 2,
                     max_ms + WAIT_ROUND_TRIPS_MAX * round_trip_ms);

    client_op->wait_ms = wait_ms;
    client_op->state = TXN_OP_WAIT;
    client_op->tag = 0;
    client_op->due_ms = now_ms + wait_ms +
                        (int64_t)((c->last_tag * 0x9e3779b97f4a7c15u >> 33) %
                                  (uint64_t)wait_ms);
}

void txn_op_complete(struct txn_coordinator *c,
                     struct txn_op *client_op,
                     int rc,
                     Gabion__OpResult *const *results,
                     size_t n)
{
    struct txn_op **link = &c->client_ops;

    while (*link != client_op) {
        link = &(*link)->next;
    }
    *link = client_op->next;
    c->host->answer(c->context, client_op->cookie, rc, results, n);
    gabion__batch__free_unpacked(client_op->request, nullptr);
    free(client_op);
}

/* ------------------------------------------------------------------ replies */

bool txn_is_transient(int error)
{
    return error == EINPROGRESS || error == EAGAIN || error == ERR_CROSS_SHARD;
}

static bool enters(const Gabion__Op *op, uint64_t directory)
{
    if (op->body_case != GABION__OP__BODY_RENAME) {
        return op_entry_name(op) != nullptr && op_home(op) == directory;
    }
    return op->rename->new_parent == directory ||
           (op->rename->flags == RENAME_FLAG_EXCHANGE &&
            op->rename->parent == directory);
}

void txn_op_learn_policy(struct txn_op *client_op,
                         const Gabion__OpResult *result)
{
    if (result->error != EAGAIN || result->entered_policy == 0) {
        return;
    }
    for (size_t i = 0; i < client_op->request->n_op; i++) {
        if (enters(client_op->request->op[i], result->ino)) {
            client_op->request->op[i]->entered_policy = result->entered_policy;
        }
    }
}

void txn_op_answer(struct txn_coordinator *c,
                   struct txn_op *client_op,
                   Gabion__OpResult *const *results,
                   size_t n_results,
                   int64_t now_ms)
{
    size_t n = 0;

    while (n < n_results && !txn_is_transient(results[n]->error)) {
        n++;
    }
    if (n > 0) {
        txn_op_complete(c, client_op, 0, results, n);
        return;
    }
    if (n_results > 0 && results[0]->error == ERR_CROSS_SHARD) {
        client_op->is_stated = false; /* its first op needs a plan */
        client_op->is_remote = true;
    }
    if (n_results > 0) {
        txn_op_learn_policy(client_op, results[0]);
    }
    client_op->is_leased = n_results > 0 && results[0]->leased != 0;
    txn_op_back_off(c, client_op, now_ms);
}

static void tried(struct txn_coordinator *c,
                  struct txn_op *client_op,
                  int64_t now_ms,
                  Gabion__OpResult *result)
{
    switch (result->error) {
    case ERR_CROSS_SHARD:
        client_op->is_remote = true;
        if (client_op->was_planned_single) { /* slots may be moving */
            txn_op_back_off(c, client_op, now_ms);
        } else {
            txn_op_attempt(c, client_op, now_ms);
        }
        break;
    case EINPROGRESS:
        client_op->is_leased = result->leased != 0;
        txn_op_back_off(c, client_op, now_ms);
        break;
    default:
        txn_op_complete(c, client_op, 0, &result, 1);
    }
}

static void peeked(struct txn_coordinator *c,
                   struct txn_op *client_op,
                   int64_t now_ms,
                   const Gabion__TxnSeen *seen)
{
    struct txn_peek_result *peeked_inode = txn_peeks_next(&client_op->peeks);

    *peeked_inode = (struct txn_peek_result){ .is_known = true };
    if (seen->attr != nullptr) {
        peeked_inode->exists = true;
        peeked_inode->mode = seen->attr->mode;
        peeked_inode->nlink = seen->attr->nlink;
        peeked_inode->entry = seen->entry_ino;
        peeked_inode->entry_type = seen->entry_type;
    }
    client_op->due_ms = now_ms + txn_resend_ms(c, client_op->n_resends);
    plan_op(c, client_op, now_ms);
}

void txn_op_reply(struct txn_coordinator *c,
                  struct txn_op *client_op,
                  int64_t now_ms,
                  int rc,
                  const Gabion__TxnReply *reply)
{
    bool is_peek = client_op->state == TXN_OP_PEEK;

    client_op->tag = 0;
    if (is_peek && rc == 0 && reply->error == 0 && reply->seen != nullptr) {
        peeked(c, client_op, now_ms, reply->seen);
    } else if (is_peek || txn_reply_error(rc, reply) == TXN_UNKNOWN ||
               (client_op->state == TXN_OP_BLANK &&
                txn_add(c, reply->result->txn, now_ms) == nullptr)) {
        txn_op_back_off(c, client_op, now_ms);
    } else if (client_op->state == TXN_OP_TRY) {
        tried(c, client_op, now_ms, reply->result);
    } else if (client_op->state == TXN_OP_BLANK) {
        txn_run(c, client_op, now_ms, nullptr);
    } else if (reply->result->txn != 0) {
        txn_run(c, client_op, now_ms, reply->result);
    } else { /* Begin was blocked or refused, or the op was done before */
        txn_op_answer(c, client_op, &reply->result, 1, now_ms);
    }
}

void txn_op_tick(struct txn_coordinator *c,
                 struct txn_op *client_op,
                 int64_t now_ms)
{
    if (now_ms >= client_op->deadline_ms) {
        txn_detach_op(c, client_op, now_ms);
        txn_op_complete(c, client_op, -ETIMEDOUT, nullptr, 0);
    } else if (client_op->state != TXN_OP_TXN && now_ms >= client_op->due_ms) {
        client_op->n_resends += client_op->state != TXN_OP_WAIT;
        txn_op_attempt(c, client_op, now_ms);
    }
}

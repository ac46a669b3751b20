/* The states of a client op before its transaction: try it on one shard, read
 * the names that it involves, plan, and begin. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "storaged/meta/txn/txn_internal.h"

/* Bounds of the exponential backoff between attempts. */
#define WAIT_MS_MIN 2
#define WAIT_MS_MAX 64

/* ------------------------------------------------------------------ calls */

static void try_locally(struct txn_coordinator *c, struct txn_carry *carry)
{
    carry->state = CARRY_TRY;
    txn_call_op(c, &carry->tag, c->shard, carry->op);
}

/* Submit Begin, with part 0 or with the error that planning found. */
static void begin(struct txn_coordinator *c, struct txn_carry *carry)
{
    const Gabion__Op *op = carry->op;
    struct txn_plan *plan = &carry->plan;
    uint32_t shards[TXN_PARTS_MAX];
    Gabion__TxnBegin body;
    Gabion__Op begin;

    gabion__txn_begin__init(&body);
    body.error = plan->error;
    for (size_t i = 0; i < plan->n_parts; i++) {
        shards[i] = plan->parts[i].shard;
    }
    body.n_shard = plan->n_parts;
    body.shard = shards;
    body.n_step = plan->n_parts > 0 ? plan->parts[0].n : 0;
    body.step = plan->parts[0].pointers;
    body.last = (uint32_t)plan->last;
    body.create = plan->insert != 0 ? op->create : NULL;
    gabion__op__init(&begin);
    begin.session = op->session;
    begin.sequence = op->sequence;
    begin.acked = op->acked;
    begin.now_ns = op->now_ns;
    begin.held_open = op->held_open;
    begin.body_case = GABION__OP__BODY_TXN_BEGIN;
    begin.txn_begin = &body;
    carry->state = CARRY_BEGIN;
    txn_call_op(c, &carry->tag, c->shard, &begin);
}

static void plan_op(struct txn_coordinator *c, struct txn_carry *carry)
{
    Gabion__TxnPeek peek;

    switch (txn_plan(carry->op, &c->map, &carry->facts, &peek, &carry->plan)) {
    case TXN_NEEDS_PEEK:
        peek.session = carry->op->session;
        carry->state = CARRY_PEEK;
        txn_call_peek(c, &carry->tag, &peek);
        break;
    case TXN_IS_SINGLE:
        carry->is_remote = false;
        try_locally(c, carry);
        break;
    case TXN_IS_PLANNED:
        begin(c, carry);
        break;
    }
}

void carry_go(struct txn_coordinator *c,
              struct txn_carry *carry,
              int64_t now_ms)
{
    carry->due_ms = now_ms + TXN_RESEND_MS;
    if (carry->is_remote) {
        memset(&carry->facts, 0, sizeof carry->facts);
        plan_op(c, carry);
    } else {
        try_locally(c, carry);
    }
}

/* The delay has jitter, so that conflicting ops do not keep colliding. */
void carry_wait(struct txn_coordinator *c,
                struct txn_carry *carry,
                int64_t now_ms)
{
    int64_t wait_ms = WAIT_MS_MIN;

    for (unsigned i = 0; i < carry->attempts && wait_ms < WAIT_MS_MAX; i++) {
        wait_ms *= 2;
    }
    carry->attempts++;
    carry->state = CARRY_WAIT;
    carry->tag = 0;
    carry->due_ms = now_ms + wait_ms +
                    (int64_t)((c->last_tag * 0x9e3779b97f4a7c15u >> 33) %
                              (uint64_t)wait_ms);
}

void carry_answer(struct txn_coordinator *c,
                  struct txn_carry *carry,
                  int rc,
                  const Gabion__OpResult *result)
{
    struct txn_carry **link = &c->carries;

    while (*link != carry) {
        link = &(*link)->next;
    }
    *link = carry->next;
    c->host->answer(c->context, carry->cookie, rc, result);
    gabion__op__free_unpacked(carry->op, NULL);
    free(carry);
}

/* ------------------------------------------------------------------ replies */

static void tried(struct txn_coordinator *c,
                  struct txn_carry *carry,
                  int64_t now_ms,
                  const Gabion__OpResult *result)
{
    switch (result->error) {
    case EREMOTE:
        carry->is_remote = true;
        carry_go(c, carry, now_ms);
        break;
    case EINPROGRESS:
        carry->is_leased = result->leased != 0;
        carry_wait(c, carry, now_ms);
        break;
    default:
        carry_answer(c, carry, 0, result);
    }
}

static void peeked(struct txn_coordinator *c,
                   struct txn_carry *carry,
                   int64_t now_ms,
                   const Gabion__TxnSeen *seen)
{
    struct txn_sight *sight = txn_facts_next(&carry->facts);

    *sight = (struct txn_sight){ .is_known = true };
    if (seen->attr != NULL) {
        sight->is_there = true;
        sight->mode = seen->attr->mode;
        sight->nlink = seen->attr->nlink;
        sight->entry = seen->entry_ino;
        sight->entry_type = seen->entry_type;
    }
    carry->due_ms = now_ms + TXN_RESEND_MS;
    plan_op(c, carry);
}

static void begun(struct txn_coordinator *c,
                  struct txn_carry *carry,
                  int64_t now_ms,
                  const Gabion__OpResult *result)
{
    if (result->txn != 0) {
        txn_run(c, carry, now_ms, result);
    } else if (result->error == EINPROGRESS || result->error == EAGAIN ||
               result->error == EREMOTE) {
        carry_wait(c, carry, now_ms);
    } else {
        carry_answer(c, carry, 0, result); /* refused, or done before */
    }
}

void carry_reply(struct txn_coordinator *c,
                 struct txn_carry *carry,
                 int64_t now_ms,
                 int rc,
                 const Gabion__TxnReply *reply)
{
    bool is_peek = carry->state == CARRY_PEEK;

    carry->tag = 0;
    if (is_peek && rc == 0 && reply->error == 0 && reply->seen != NULL) {
        peeked(c, carry, now_ms, reply->seen);
    } else if (is_peek || txn_reply_error(rc, reply) == TXN_UNKNOWN) {
        carry_wait(c, carry, now_ms);
    } else if (carry->state == CARRY_TRY) {
        tried(c, carry, now_ms, reply->result);
    } else {
        begun(c, carry, now_ms, reply->result);
    }
}

void carry_tick(struct txn_coordinator *c,
                struct txn_carry *carry,
                int64_t now_ms)
{
    if (now_ms >= carry->give_up_ms) {
        txn_leave(c, carry, now_ms);
        carry_answer(c, carry, -ETIMEDOUT, NULL);
    } else if (carry->state != CARRY_TXN && now_ms >= carry->due_ms) {
        carry_go(c, carry, now_ms);
    }
}

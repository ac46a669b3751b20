/* Transactions, from Begin to Forget. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "storaged/meta/apply/apply.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/txn/txn_internal.h"

/* The delay before a walk retries a locked directory. */
#define WALK_WAIT_MS 5

/* ------------------------------------------------------------------ calls */

void txn_call(struct txn_coordinator *c,
              uint64_t *tag,
              uint32_t shard,
              Gabion__TxnRequest *request)
{
    *tag = ++c->last_tag;
    request->shard = shard;
    c->host->call(c->context, *tag, shard, request);
}

void txn_call_op(struct txn_coordinator *c,
                 uint64_t *tag,
                 uint32_t shard,
                 Gabion__Op *op)
{
    Gabion__TxnRequest request = GABION__TXN_REQUEST__INIT;

    request.body_case = GABION__TXN_REQUEST__BODY_OP;
    request.op = op;
    txn_call(c, tag, shard, &request);
}

void txn_call_ops(struct txn_coordinator *c,
                  uint64_t *tag,
                  Gabion__Op **ops,
                  size_t n)
{
    Gabion__TxnRequest request = GABION__TXN_REQUEST__INIT;

    assert(n > 0);
    request.body_case = GABION__TXN_REQUEST__BODY_OP;
    request.op = ops[0];
    request.n_more = n - 1;
    request.more = ops + 1;
    txn_call(c, tag, c->shard, &request);
}

void txn_call_peek(struct txn_coordinator *c,
                   uint64_t *tag,
                   Gabion__TxnPeek *peek)
{
    Gabion__TxnRequest request = GABION__TXN_REQUEST__INIT;

    request.body_case = GABION__TXN_REQUEST__BODY_PEEK;
    request.peek = peek;
    txn_call(c, tag, c->map.shard_of(c->map.context, peek->ino), &request);
}

void txn_call_status(struct txn_coordinator *c,
                     uint64_t *tag,
                     uint32_t shard,
                     uint64_t number)
{
    Gabion__TxnRequest request = GABION__TXN_REQUEST__INIT;
    Gabion__TxnStatus status = GABION__TXN_STATUS__INIT;

    status.number = number;
    request.body_case = GABION__TXN_REQUEST__BODY_STATUS;
    request.status = &status;
    txn_call(c, tag, shard, &request);
}

void txn_call_own(struct txn_coordinator *c,
                  uint64_t *tag,
                  uint32_t shard,
                  Gabion__Op__BodyCase which,
                  void *body)
{
    Gabion__Op op = GABION__OP__INIT;

    op.body_case = which;
    op.create = body; /* the members of the union are all pointers */
    txn_call_op(c, tag, shard, &op);
}

int txn_reply_error(int rc, const Gabion__TxnReply *reply)
{
    if (rc != 0 || reply->error != 0 || reply->result == NULL) {
        return TXN_UNKNOWN;
    }
    return reply->result->error;
}

uint64_t txn_low_mark(const struct txn_coordinator *c)
{
    uint64_t low = UINT64_MAX;

    for (const struct txn *txn = c->txns; txn != NULL; txn = txn->next) {
        low = txn->number < low ? txn->number : low;
    }
    return low;
}

/* ------------------------------------------------------------------ steps */

static void send_prepare(struct txn_coordinator *c, struct txn *txn)
{
    const Gabion__Op *op = txn->client_op->op;
    struct txn_part *part = &txn->client_op->plan.parts[txn->next_part];
    Gabion__TxnPrepare prepare = GABION__TXN_PREPARE__INIT;

    prepare.coordinator = c->shard;
    prepare.number = txn->number;
    prepare.part = (uint32_t)txn->next_part;
    prepare.low = txn_low_mark(c);
    prepare.session = op->session;
    prepare.now_ns = op->now_ns;
    prepare.held_open = op->held_open;
    prepare.n_step = part->n;
    prepare.step = part->pointers;
    for (size_t i = 0; i < part->n; i++) {
        if (part->steps[i].kind == TXN_STEP_INSERT) {
            part->steps[i].inode = txn->insert;
        }
    }
    txn_call_own(c, &txn->tag, part->shard, GABION__OP__BODY_TXN_PREPARE,
                 &prepare);
}

size_t txn_list_attrs(const struct txn *txn,
                      Gabion__Attr *ret_attrs[TXN_RESULTS_MAX],
                      uint32_t ret_places[TXN_RESULTS_MAX])
{
    size_t n = 0;

    for (uint32_t i = 1; i <= TXN_RESULTS_MAX; i++) {
        if (txn->attrs[i] != NULL) {
            ret_attrs[n] = txn->attrs[i];
            ret_places[n++] = i;
        }
    }
    return n;
}

static void send_commit(struct txn_coordinator *c, struct txn *txn)
{
    Gabion__Attr *attrs[TXN_RESULTS_MAX];
    uint32_t places[TXN_RESULTS_MAX];
    Gabion__TxnCommit commit = GABION__TXN_COMMIT__INIT;

    commit.number = txn->number;
    commit.attr = attrs;
    commit.place = places;
    commit.n_attr = txn_list_attrs(txn, attrs, places);
    commit.n_place = commit.n_attr;
    txn_call_own(c, &txn->tag, c->shard, GABION__OP__BODY_TXN_COMMIT, &commit);
}

static void send_abort(struct txn_coordinator *c, struct txn *txn)
{
    Gabion__TxnAbort abort = GABION__TXN_ABORT__INIT;

    abort.number = txn->number;
    abort.error = (uint32_t)txn->error;
    txn_call_own(c, &txn->tag, c->shard, GABION__OP__BODY_TXN_ABORT, &abort);
}

size_t txn_take_forgets(struct txn_coordinator *c,
                        int64_t now_ms,
                        struct txn_forgets *space,
                        Gabion__Op *ret_ops[TXN_FORGETS_MAX])
{
    size_t n = 0;

    for (struct txn *txn = c->txns; txn != NULL && n < TXN_FORGETS_MAX;
         txn = txn->next) {
        if (txn->state != TXN_FORGET &&
            (txn->state != TXN_SPARE || now_ms < txn->due_ms)) {
            continue;
        }
        txn->state = TXN_FORGETTING;
        txn->forget_tag = c->last_tag + 1;
        txn->due_ms = now_ms + TXN_PREPARE_MS;
        gabion__txn_forget__init(&space->bodies[n]);
        space->bodies[n].number = txn->number;
        gabion__op__init(&space->ops[n]);
        space->ops[n].body_case = GABION__OP__BODY_TXN_FORGET;
        space->ops[n].txn_forget = &space->bodies[n];
        ret_ops[n] = &space->ops[n];
        n++;
    }
    return n;
}

/* No batch has come to forget the transaction. Others go with it. */
static void send_forgets(struct txn_coordinator *c,
                         const struct txn *txn,
                         int64_t now_ms)
{
    while (txn->state == TXN_FORGET) {
        Gabion__Op *ops[TXN_FORGETS_MAX];
        struct txn_forgets space;
        size_t n = txn_take_forgets(c, now_ms, &space, ops);
        uint64_t tag;

        txn_call_ops(c, &tag, ops, n);
    }
}

static void send_finish(struct txn_coordinator *c, struct txn *txn, size_t i)
{
    Gabion__TxnFinish finish = GABION__TXN_FINISH__INIT;

    finish.coordinator = c->shard;
    finish.number = txn->number;
    finish.part = (uint32_t)i;
    finish.low = txn_low_mark(c);
    finish.commit = txn->is_committed;
    finish.n_ops = txn->n_ops;
    txn_call_own(c, &txn->part_tags[i], txn->shards[i],
                 GABION__OP__BODY_TXN_FINISH, &finish);
}

static bool is_all_finished_but_last(const struct txn *txn)
{
    for (size_t i = 0; i < txn->n_parts; i++) {
        if (!txn->is_finished[i] && i != txn->last) {
            return false;
        }
    }
    return true;
}

/* Finish what is not finished; the last part waits for the others. */
static void send_finishes(struct txn_coordinator *c, struct txn *txn)
{
    bool is_last_due = is_all_finished_but_last(txn);

    for (size_t i = 0; i < txn->n_parts; i++) {
        bool is_last = i > 0 && i == txn->last;

        if (!txn->is_finished[i] && (!is_last || is_last_due)) {
            send_finish(c, txn, i);
        }
    }
}

static void send_walk(struct txn_coordinator *c, struct txn *txn)
{
    Gabion__TxnPeek peek = GABION__TXN_PEEK__INIT;

    peek.ino = txn->walk_ino;
    txn_call_peek(c, &txn->tag, &peek);
}

/* Make the call that the state waits for. */
static void send(struct txn_coordinator *c, struct txn *txn, int64_t now_ms)
{
    txn->due_ms = now_ms + TXN_RESEND_MS;
    switch (txn->state) {
    case TXN_PREPARE:
        send_prepare(c, txn);
        break;
    case TXN_WALK:
        send_walk(c, txn);
        break;
    case TXN_COMMIT:
        send_commit(c, txn);
        break;
    case TXN_LEARN:
        txn_call_status(c, &txn->tag, c->shard, txn->number);
        break;
    case TXN_ABORT:
        send_abort(c, txn);
        break;
    case TXN_FINISH:
        send_finishes(c, txn);
        break;
    case TXN_FORGETTING: /* the reply may have been lost */
    case TXN_FORGET:
    case TXN_SPARE:
        txn->state = TXN_FORGET;
        send_forgets(c, txn, now_ms);
        break;
    case TXN_BATCH_PREPARE:
        txn_batch_prepare(c, txn, now_ms);
        break;
    case TXN_BATCH_COMMIT: /* txn_tick() aborts it */
    case TXN_GONE:
        break;
    }
}

static void enter(struct txn_coordinator *c,
                  struct txn *txn,
                  enum txn_state state,
                  int64_t now_ms)
{
    txn->state = state;
    txn->tag = 0;
    memset(txn->part_tags, 0, sizeof txn->part_tags);
    if (state == TXN_FORGET) {
        txn->due_ms = now_ms + TXN_LINGER_MS;
    } else {
        send(c, txn, now_ms);
    }
}

/* --------------------------------------------------------------- decisions */

/* Retry the op, which fetches its stored result if it has one. */
static void retry_client_op(struct txn_coordinator *c,
                            struct txn *txn,
                            int64_t now_ms)
{
    if (txn->client_op != NULL) {
        txn_op_back_off(c, txn->client_op, now_ms);
        txn->client_op = NULL;
    }
}

void txn_finish(struct txn_coordinator *c,
                struct txn *txn,
                bool is_committed,
                int64_t now_ms)
{
    bool is_all = true;

    txn->is_committed = is_committed;
    for (size_t i = 0; i < txn->n_parts; i++) {
        bool is_left = i > 0 && i == txn->last && is_committed;

        txn->is_finished[i] =
            (txn->shards[i] == c->shard && !is_left) ||
            (!is_committed && i > txn->next_part); /* never prepared */
        is_all = is_all && txn->is_finished[i];
    }
    enter(c, txn, is_all ? TXN_FORGET : TXN_FINISH, now_ms);
}

void txn_abort(struct txn_coordinator *c,
               struct txn *txn,
               int error,
               int64_t now_ms)
{
    txn->error = error;
    enter(c, txn, TXN_ABORT, now_ms);
}

static void committed(struct txn_coordinator *c,
                      struct txn *txn,
                      int64_t now_ms,
                      Gabion__OpResult *result)
{
    if (txn->client_op != NULL) {
        txn_op_complete(c, txn->client_op, 0, &result, 1);
        txn->client_op = NULL;
    }
    txn_finish(c, txn, true, now_ms);
}

static void aborted(struct txn_coordinator *c, struct txn *txn, int64_t now_ms)
{
    Gabion__OpResult result;

    if (txn->client_op != NULL && txn->error != 0) {
        gabion__op_result__init(&result);
        result.error = txn->error;
        txn_op_complete(c, txn->client_op, 0, (Gabion__OpResult *[]){ &result },
                        1);
        txn->client_op = NULL;
    }
    retry_client_op(c, txn, now_ms);
    txn_finish(c, txn, false, now_ms);
}

/* Go on with preparing: the next part, or a walk, or the commit. */
static void go_on(struct txn_coordinator *c, struct txn *txn, int64_t now_ms)
{
    const struct txn_plan *plan = &txn->client_op->plan;

    if (txn->next_part == plan->walk_before && txn->next_walk < plan->n_walks) {
        txn->walk_ino = plan->walks[txn->next_walk].from;
        txn->state = TXN_WALK;
    } else if (txn->next_part < txn->n_parts) {
        enter(c, txn, TXN_PREPARE, now_ms);
        return;
    } else {
        enter(c, txn, TXN_COMMIT, now_ms);
        return;
    }
    if (txn->walk_ino == plan->walks[txn->next_walk].sought) {
        txn_abort(c, txn, EINVAL, now_ms);
    } else if (txn->walk_ino == META_ROOT_INO) {
        txn->next_walk++;
        go_on(c, txn, now_ms);
    } else {
        enter(c, txn, TXN_WALK, now_ms);
    }
}

/* ------------------------------------------------------------------ replies */

void txn_take_attrs(struct txn *txn, const Gabion__OpResult *result)
{
    for (size_t i = 0; i < result->n_attr && i < result->n_place; i++) {
        uint32_t place = result->place[i];

        if (place >= 1 && place <= TXN_RESULTS_MAX &&
            txn->attrs[place] == NULL) {
            txn->attrs[place] = meta_reply_copy(&result->attr[i]->base);
        }
    }
}

static void prepared(struct txn_coordinator *c,
                     struct txn *txn,
                     int64_t now_ms,
                     int error,
                     const Gabion__TxnReply *reply)
{
    switch (error) {
    case 0:
        txn_take_attrs(txn, reply->result);
        txn->next_part++;
        go_on(c, txn, now_ms);
        break;
    case EINPROGRESS:
    case EAGAIN:
    case ESTALE:
        txn_abort(c, txn, 0, now_ms);
        break;
    default:
        txn_abort(c, txn, error, now_ms);
    }
}

static void walked(struct txn_coordinator *c,
                   struct txn *txn,
                   int64_t now_ms,
                   int rc,
                   const Gabion__TxnReply *reply)
{
    const struct txn_walk *walk = &txn->client_op->plan.walks[txn->next_walk];

    if (rc != 0 || reply->error != 0 || reply->seen == NULL) {
        txn->due_ms = now_ms + WALK_WAIT_MS;
        return;
    }
    if (reply->seen->attr == NULL || reply->seen->attr->nlink == 0) {
        txn_abort(c, txn, 0, now_ms); /* it has gone meanwhile */
        return;
    }
    txn->walk_ino = reply->seen->attr->parent;
    if (txn->walk_ino == walk->sought) {
        txn_abort(c, txn, EINVAL, now_ms);
    } else if (txn->walk_ino == META_ROOT_INO) {
        txn->next_walk++;
        go_on(c, txn, now_ms);
    } else {
        enter(c, txn, TXN_WALK, now_ms);
    }
}

static void learned(struct txn_coordinator *c,
                    struct txn *txn,
                    int64_t now_ms,
                    uint32_t state)
{
    if (state == META_TXN_PREPARING) {
        enter(c, txn, TXN_COMMIT, now_ms);
        return;
    }
    retry_client_op(c, txn, now_ms);
    if (state == META_TXN_COMMITTED || state == META_TXN_ABORTED) {
        txn_finish(c, txn, state == META_TXN_COMMITTED, now_ms);
    } else {
        txn->state = TXN_GONE;
    }
}

static void abort_answered(struct txn_coordinator *c,
                           struct txn *txn,
                           int64_t now_ms,
                           int error)
{
    switch (error) {
    case 0:
        aborted(c, txn, now_ms);
        break;
    case EBUSY: /* committed: a scan resumes it with the parts in its record */
        c->scan_ms = now_ms;
        /* fall through */
    default:
        retry_client_op(c, txn, now_ms);
        txn->state = TXN_GONE;
    }
}

/* A call with an unknown outcome is repeated when it is due. */
void txn_reply(struct txn_coordinator *c,
               struct txn *txn,
               int64_t now_ms,
               int rc,
               const Gabion__TxnReply *reply)
{
    int error = txn_reply_error(rc, reply);

    txn->tag = 0;
    if (txn->state == TXN_WALK) {
        walked(c, txn, now_ms, rc, reply);
        return;
    }
    if (txn->state == TXN_BATCH_COMMIT) {
        txn_batch_committed(c, txn, now_ms, rc, reply);
        return;
    }
    if (txn->state == TXN_LEARN) {
        txn->due_ms = now_ms + TXN_FAIL_WAIT_MS;
        if (rc == 0 && reply->error == 0) {
            learned(c, txn, now_ms, reply->state);
        }
        return;
    }
    if (error == TXN_UNKNOWN) {
        txn->due_ms = now_ms + TXN_FAIL_WAIT_MS;
        if (txn->state == TXN_COMMIT) {
            txn->state = TXN_LEARN;
        }
        return;
    }
    switch (txn->state) {
    case TXN_PREPARE:
        prepared(c, txn, now_ms, error, reply);
        break;
    case TXN_COMMIT:
        if (error == 0) {
            committed(c, txn, now_ms, reply->result);
        } else if (error == EINVAL) {
            txn_abort(c, txn, 0, now_ms);
        } else {
            enter(c, txn, TXN_LEARN, now_ms);
        }
        break;
    default: /* TXN_ABORT */
        abort_answered(c, txn, now_ms, error);
    }
}

void txn_part_reply(struct txn_coordinator *c,
                    struct txn *txn,
                    size_t i,
                    int64_t now_ms,
                    int rc,
                    const Gabion__TxnReply *reply)
{
    int error = txn_reply_error(rc, reply);

    txn->part_tags[i] = 0;
    if (txn->state == TXN_BATCH_PREPARE && error != TXN_UNKNOWN) {
        txn_batch_voted(c, txn, i, now_ms, reply->result);
        return;
    }
    if (error != 0) {
        txn->due_ms = now_ms + TXN_FAIL_WAIT_MS;
        return;
    }
    txn->is_finished[i] = true;
    if (!is_all_finished_but_last(txn)) {
        return;
    }
    if (txn->last == 0 || txn->is_finished[txn->last]) {
        enter(c, txn, TXN_FORGET, now_ms);
    } else if (i != txn->last) {
        send_finish(c, txn, txn->last);
    }
}

/* -------------------------------------------------------- transaction list */

static void txn_free(struct txn *txn)
{
    for (size_t i = 0; i <= TXN_RESULTS_MAX; i++) {
        if (txn->attrs[i] != NULL) {
            gabion__attr__free_unpacked(txn->attrs[i], NULL);
        }
    }
    if (txn->insert != NULL) {
        gabion__txn_inode__free_unpacked(txn->insert, NULL);
    }
    txn_batch_free(txn->batch);
    free(txn);
}

void txn_drop_gone(struct txn_coordinator *c)
{
    struct txn **link = &c->txns;

    while (*link != NULL) {
        struct txn *txn = *link;

        if (txn->state == TXN_GONE) {
            *link = txn->next;
            txn_free(txn);
        } else {
            link = &txn->next;
        }
    }
}

struct txn *txn_add(struct txn_coordinator *c, uint64_t number, size_t n_parts)
{
    struct txn *txn = calloc(1, sizeof *txn);

    if (txn != NULL) {
        txn->number = number;
        txn->n_parts = n_parts;
        txn->next = c->txns;
        c->txns = txn;
    }
    return txn;
}

void txn_run(struct txn_coordinator *c,
             struct txn_op *client_op,
             int64_t now_ms,
             const Gabion__OpResult *begun)
{
    const struct txn_plan *plan = &client_op->plan;
    struct txn *txn = txn_add(c, begun->txn, plan->n_parts);

    if (txn == NULL) {
        txn_op_back_off(c, client_op, now_ms); /* the next scan aborts it */
        return;
    }
    for (size_t i = 0; i < plan->n_parts; i++) {
        txn->shards[i] = plan->parts[i].shard;
    }
    txn->last = plan->last;
    txn->client_op = client_op;
    txn->next_part = 1;
    txn->abort_ms = now_ms + TXN_PREPARE_MS;
    client_op->state = TXN_OP_TXN;
    if (plan->insert != 0) {
        txn->insert =
            begun->inode != NULL ? meta_reply_copy(&begun->inode->base) : NULL;
    }
    if (plan->insert != 0 && txn->insert == NULL) {
        txn_abort(c, txn, 0, now_ms);
        return;
    }
    go_on(c, txn, now_ms);
}

static bool is_preparing(const struct txn *txn)
{
    return txn->state == TXN_PREPARE || txn->state == TXN_WALK ||
           txn->state == TXN_BATCH_PREPARE;
}

void txn_detach_op(struct txn_coordinator *c,
                   struct txn_op *client_op,
                   int64_t now_ms)
{
    for (struct txn *txn = c->txns; txn != NULL; txn = txn->next) {
        if (txn->client_op != client_op) {
            continue;
        }
        txn->client_op = NULL;
        if (is_preparing(txn)) {
            txn_abort(c, txn, 0, now_ms);
        }
    }
}

void txn_resume(struct txn_coordinator *c,
                const struct txn_record *record,
                int64_t now_ms)
{
    const Gabion__TxnBegin *parts = record->parts;
    struct txn *txn;

    if (parts->n_shard > TXN_PARTS_MAX) {
        return; /* rejected by apply */
    }
    txn = txn_add(c, record->number, parts->n_shard);
    if (txn == NULL) {
        return; /* the next scan retries */
    }
    for (size_t i = 0; i < parts->n_shard; i++) {
        txn->shards[i] = parts->shard[i];
    }
    txn->last = parts->last;
    txn->n_ops = parts->n_ops;
    txn->next_part = txn->n_parts; /* any may have been prepared */
    if (record->state == META_TXN_PREPARING) {
        txn_abort(c, txn, 0, now_ms);
    } else if (txn->n_ops > 0) {
        /* Mounts may still cache what the batch has changed in this shard, so
         * the other shards must not show it yet. The status waits for that. */
        enter(c, txn, TXN_LEARN, now_ms);
    } else {
        txn_finish(c, txn, record->state == META_TXN_COMMITTED, now_ms);
    }
}

void txn_tick(struct txn_coordinator *c, struct txn *txn, int64_t now_ms)
{
    if ((is_preparing(txn) && now_ms >= txn->abort_ms) ||
        (txn->state == TXN_BATCH_COMMIT && now_ms >= txn->due_ms)) {
        txn_abort(c, txn, 0, now_ms);
    } else if (now_ms >= txn->due_ms) {
        if (txn->state == TXN_COMMIT) {
            txn->state = TXN_LEARN; /* the reply may have been lost */
        }
        send(c, txn, now_ms);
    }
}

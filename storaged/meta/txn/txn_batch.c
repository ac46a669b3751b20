/* Transactions that are batches, until they are decided. txn_run.c finishes
 * them, and storaged/meta/apply/apply_txn.c describes their durable state.
 *
 *   SPARE ─► BATCH_PREPARE: all other shards at once ─► BATCH_COMMIT ─► FINISH
 *                  └─ blocked, or no reply in time ─► ABORT
 *
 * The entry that commits has all ops of the client's request in their order,
 * also those within this shard, so a request is applied as atomically as one
 * without cross-shard ops. It also makes the next spare, and forgets finished
 * transactions. A batch between two shards thus costs three log entries, of
 * which the client waits for two. */
#include <errno.h>
#include <stdlib.h>

#include "storaged/meta/txn/txn_internal.h"
#include "storaged/meta/txn/txn_steps.h"

/* What a part has replied to its Prepare. */
struct vote {
    bool is_cast;
    uint32_t failed_op; /* first op that it has not prepared; 0: none */
    int error;          /* of that op; 0: not reported */
    uint64_t ino;       /* OpResult.ino, with `error` */
};

struct txn_batch {
    struct txn_steps steps;
    struct vote votes[TXN_PARTS_MAX];
    size_t n_submitted; /* the client's ops in the entry that commits */
};

/* The ops of the entry that commits. */
struct commit_entry {
    Gabion__Op *ops[TXN_BATCH_OPS_MAX + 2 + TXN_FORGETS_MAX];
    Gabion__Op headers[TXN_BATCH_OPS_MAX];
    Gabion__TxnApply applies[TXN_BATCH_OPS_MAX];
    Gabion__TxnStep *steps[TXN_BATCH_STEPS_MAX]; /* of this shard */
    Gabion__Attr *attrs[TXN_RESULTS_MAX];
    uint32_t places[TXN_RESULTS_MAX];
    struct txn_forgets forgets;
};

void txn_batch_free(struct txn_batch *batch)
{
    if (batch != NULL) {
        txn_steps_close(&batch->steps);
        free(batch);
    }
}

/* ------------------------------------------------------------------ spares */

/* Make `op` request a spare. It refers to `body`. */
static void init_spare_op(struct txn_coordinator *c,
                          Gabion__Op *op,
                          Gabion__TxnBegin *body)
{
    gabion__txn_begin__init(body);
    body->is_spare = true;
    body->n_shard = 1;
    body->shard = &c->shard;
    gabion__op__init(op);
    op->body_case = GABION__OP__BODY_TXN_BEGIN;
    op->txn_begin = body;
}

bool txn_batch_add_spare(struct txn_coordinator *c,
                         const Gabion__OpResult *begun,
                         int64_t now_ms)
{
    struct txn *txn = begun->txn != 0 ? txn_add(c, begun->txn, 1) : NULL;

    if (txn != NULL) { /* otherwise a scan removes it */
        txn->shards[0] = c->shard;
        txn->state = TXN_SPARE;
        txn->due_ms = now_ms + TXN_LINGER_MS;
    }
    return txn != NULL;
}

/* The oldest spare, because it holds back the low-water mark; or NULL. */
static struct txn *find_spare(const struct txn_coordinator *c)
{
    struct txn *spare = NULL;

    for (struct txn *txn = c->txns; txn != NULL; txn = txn->next) {
        spare = txn->state == TXN_SPARE ? txn : spare;
    }
    return spare;
}

/* -------------------------------------------------------------- committing */

/* List the steps of a part. Returns their number. */
static size_t list_steps(const struct txn_steps *steps,
                         size_t part,
                         Gabion__TxnStep *ret_steps[TXN_BATCH_STEPS_MAX])
{
    size_t n = 0;

    for (size_t i = 0; i < steps->n; i++) {
        if (steps->parts[i] == part) {
            ret_steps[n++] = &steps->steps[i];
        }
    }
    return n;
}

/* The first op that some part has not prepared. Its error counts only if every
 * part that has not prepared it has reported one. */
static struct vote count_votes(const struct txn_batch *batch)
{
    struct vote first = { .failed_op = batch->steps.n_numbered + 1 };

    for (size_t i = 1; i < batch->steps.n_parts; i++) {
        const struct vote *vote = &batch->votes[i];
        bool is_stronger =
            first.error != 0 && (vote->error == 0 || vote->error == ENOENT);

        if (vote->failed_op != 0 &&
            (vote->failed_op < first.failed_op ||
             (vote->failed_op == first.failed_op && is_stronger))) {
            first = *vote;
        }
    }
    return first;
}

/* Replace the first `n` numbered ops in the entry by their TxnApply. */
static void add_applies(const struct txn *txn,
                        uint32_t n,
                        struct commit_entry *entry)
{
    const struct txn_steps *steps = &txn->batch->steps;
    size_t n_steps = list_steps(steps, 0, entry->steps);
    size_t next = 0;

    for (uint32_t i = 0; i < n; i++) {
        Gabion__Op **op = &entry->ops[steps->positions[i + 1]];
        Gabion__TxnApply *body = &entry->applies[i];

        gabion__txn_apply__init(body);
        body->number = txn->number;
        body->op = i + 1;
        body->step = &entry->steps[next];
        for (; next < n_steps && entry->steps[next]->op == body->op; next++) {
            body->n_step++;
        }
        entry->headers[i] = **op;
        *op = &entry->headers[i];
        (*op)->cross_shard = NULL;
        (*op)->body_case = GABION__OP__BODY_TXN_APPLY;
        (*op)->txn_apply = body;
    }
}

/* Add the client's ops, up to the first that is neither prepared nor refused.
 * Returns their number. */
static size_t add_client_ops(const struct txn *txn, struct commit_entry *entry)
{
    const struct txn_steps *steps = &txn->batch->steps;
    struct vote failure = count_votes(txn->batch);
    uint32_t n_numbered = failure.failed_op - (failure.error == 0);
    size_t n = n_numbered < steps->n_numbered ? steps->positions[n_numbered + 1]
                                              : steps->n_covered;
    Gabion__TxnApply *first = &entry->applies[0];

    for (size_t i = 0; i < n; i++) {
        entry->ops[i] = txn->client_op->request->op[i];
    }
    add_applies(txn, n_numbered, entry);
    if (failure.error != 0) {
        entry->applies[n_numbered - 1].error = (uint32_t)failure.error;
        entry->applies[n_numbered - 1].ino = failure.ino;
    }
    first->attr = entry->attrs; /* only a planned op has any */
    first->place = entry->places;
    first->n_attr = txn_list_attrs(txn, entry->attrs, entry->places);
    first->n_place = first->n_attr;
    return n;
}

static void commit(struct txn_coordinator *c, struct txn *txn, int64_t now_ms)
{
    struct commit_entry *entry = malloc(sizeof *entry);
    Gabion__TxnCommit body = GABION__TXN_COMMIT__INIT;
    Gabion__Op end = GABION__OP__INIT;
    Gabion__TxnBegin spare_body;
    Gabion__Op spare;
    size_t n;

    if (entry == NULL) {
        txn_abort(c, txn, 0, now_ms);
        return;
    }
    body.number = txn->number;
    body.n_shard = txn->n_parts;
    body.shard = txn->shards;
    end.body_case = GABION__OP__BODY_TXN_COMMIT;
    end.txn_commit = &body;
    init_spare_op(c, &spare, &spare_body);
    n = add_client_ops(txn, entry);
    txn->batch->n_submitted = n;
    entry->ops[n++] = &end;
    entry->ops[n++] = &spare;
    n += txn_take_forgets(c, now_ms, &entry->forgets, &entry->ops[n]);
    txn->state = TXN_BATCH_COMMIT;
    txn->due_ms = now_ms + TXN_PREPARE_MS;
    txn_call_ops(c, &txn->tag, entry->ops, n);
    free(entry);
}

static bool is_transient(int error)
{
    return error == EINPROGRESS || error == EAGAIN || error == EREMOTE;
}

/* Complete the client's ops that have a result, or try again if none has. */
static void answer(struct txn_coordinator *c,
                   struct txn_op *client_op,
                   Gabion__OpResult *const *results,
                   size_t n_results,
                   int64_t now_ms)
{
    size_t n = 0;

    while (n < n_results && !is_transient(results[n]->error)) {
        n++;
    }
    if (n > 0) {
        txn_op_complete(c, client_op, 0, results, n);
        return;
    }
    if (n_results > 0 && results[0]->error == EREMOTE) {
        client_op->is_stated = false; /* its first op needs a plan */
        client_op->is_remote = true;
    }
    client_op->is_leased = n_results > 0 && results[0]->leased != 0;
    txn_op_back_off(c, client_op, now_ms);
}

static Gabion__OpResult *result_at(const Gabion__TxnReply *reply, size_t index)
{
    return index == 0 ? reply->result : reply->more[index - 1];
}

void txn_batch_committed(struct txn_coordinator *c,
                         struct txn *txn,
                         int64_t now_ms,
                         int rc,
                         const Gabion__TxnReply *reply)
{
    Gabion__OpResult *results[TXN_BATCH_OPS_MAX];
    size_t n = txn->batch->n_submitted;
    const Gabion__OpResult *end;

    if (txn_reply_error(rc, reply) == TXN_UNKNOWN || reply->n_more <= n) {
        txn_abort(c, txn, 0, now_ms); /* which finds out the outcome */
        return;
    }
    for (size_t i = 0; i < n; i++) {
        results[i] = result_at(reply, i);
    }
    end = result_at(reply, n);
    (void)txn_batch_add_spare(c, result_at(reply, n + 1), now_ms);
    if (end->error != 0) {
        txn_abort(c, txn, 0, now_ms);
        return;
    }
    if (txn->client_op != NULL) {
        answer(c, txn->client_op, results, n, now_ms);
        txn->client_op = NULL;
    }
    txn->n_ops = (uint32_t)end->length;
    txn_finish(c, txn, txn->n_ops > 0, now_ms);
}

/* --------------------------------------------------------------- preparing */

void txn_batch_prepare(struct txn_coordinator *c,
                       struct txn *txn,
                       int64_t now_ms)
{
    Gabion__TxnStep *steps[TXN_BATCH_STEPS_MAX];
    Gabion__TxnPrepare prepare = GABION__TXN_PREPARE__INIT;

    prepare.coordinator = c->shard;
    prepare.number = txn->number;
    prepare.low = txn_low_mark(c);
    prepare.session = txn->client_op->op->session;
    prepare.step = steps;
    txn->due_ms = now_ms + TXN_RESEND_MS;
    for (uint32_t i = 1; i < txn->n_parts; i++) {
        if (!txn->batch->votes[i].is_cast) {
            prepare.part = i;
            prepare.n_step = list_steps(&txn->batch->steps, i, steps);
            txn_call_own(c, &txn->part_tags[i], txn->shards[i],
                         GABION__OP__BODY_TXN_PREPARE, &prepare);
        }
    }
}

static bool has_all_votes(const struct txn *txn)
{
    for (size_t i = 1; i < txn->n_parts; i++) {
        if (!txn->batch->votes[i].is_cast) {
            return false;
        }
    }
    return true;
}

static uint32_t first_op_of(const struct txn_steps *steps, size_t part)
{
    size_t i = 0;

    while (steps->parts[i] != part) {
        i++;
    }
    return steps->steps[i].op;
}

void txn_batch_voted(struct txn_coordinator *c,
                     struct txn *txn,
                     size_t part,
                     int64_t now_ms,
                     const Gabion__OpResult *result)
{
    struct vote *vote = &txn->batch->votes[part];

    /* Which of a planned op's errors is right depends on the order of its
     * steps, so it is planned again and prepared part by part. */
    if (is_transient(result->error) || result->error == ESTALE ||
        (result->error != 0 && !txn->client_op->is_stated)) {
        txn_abort(c, txn, 0, now_ms);
        return;
    }
    *vote = (struct vote){ .is_cast = true,
                           .failed_op = (uint32_t)result->length,
                           .error = result->error,
                           .ino = result->ino };
    if (result->error != 0) {
        vote->failed_op = first_op_of(&txn->batch->steps, part);
    }
    txn_take_attrs(txn, result);
    if (has_all_votes(txn)) {
        commit(c, txn, now_ms);
    }
}

/* NULL when out of memory. */
static struct txn_batch *batch_new(const struct txn_coordinator *c,
                                   const struct txn_op *client_op)
{
    const Gabion__Batch *request = client_op->request;
    struct txn_batch *batch = calloc(1, sizeof *batch);
    int rc;

    if (batch == NULL) {
        return NULL;
    }
    rc = client_op->is_stated
             ? txn_steps_of_ops(request->op, request->n_op, &c->map,
                                &batch->steps)
             : txn_steps_of_plan(client_op->op, &client_op->plan, &c->map,
                                 &batch->steps);
    if (rc != 0) {
        txn_batch_free(batch);
        return NULL;
    }
    return batch;
}

void txn_batch_run(struct txn_coordinator *c,
                   struct txn_op *client_op,
                   int64_t now_ms)
{
    struct txn *txn = find_spare(c);
    Gabion__TxnBegin body;
    Gabion__Op op;

    if (txn == NULL) {
        init_spare_op(c, &op, &body);
        client_op->state = TXN_OP_SPARE;
        txn_call_op(c, &client_op->tag, c->shard, &op);
        return;
    }
    txn->batch = batch_new(c, client_op);
    if (txn->batch == NULL) {
        txn_op_back_off(c, client_op, now_ms);
        return;
    }
    txn->n_parts = txn->batch->steps.n_parts;
    for (size_t i = 0; i < txn->n_parts; i++) {
        txn->shards[i] = txn->batch->steps.shards[i];
    }
    txn->next_part = txn->n_parts; /* any may be prepared */
    txn->client_op = client_op;
    txn->abort_ms = now_ms + TXN_PREPARE_MS;
    txn->state = TXN_BATCH_PREPARE;
    client_op->state = TXN_OP_TXN;
    client_op->tag = 0;
    client_op->is_careful = true; /* if there is another attempt */
    if (has_all_votes(txn)) {
        commit(c, txn, now_ms);
    } else {
        txn_batch_prepare(c, txn, now_ms);
    }
}

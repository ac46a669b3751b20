/* The coordinator's public functions, its calls to shards, and its periodic
 * scan of the database for unfinished transactions. */
#include "storaged/meta/txn/txn_coordinator.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "common/array.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/txn/txn_internal.h"

/* ------------------------------------------------------------------- calls */

void txn_call(struct txn_coordinator *c,
              uint64_t *tag,
              uint32_t shard,
              Gabion__TxnRequest *request)
{
    *tag = ++c->last_tag;
    request->shard = shard;
    c->host->call(c->context, *tag, shard, request);
}

void txn_call_ops(struct txn_coordinator *c,
                  uint64_t *tag,
                  uint32_t shard,
                  Gabion__Op **ops,
                  size_t n)
{
    assert(n > 0);
    txn_call(c, tag, shard,
             &TXN_REQUEST(.body_case = GABION__TXN_REQUEST__BODY_OP,
                          .op = ops[0], .n_more = n - 1, .more = ops + 1));
}

void txn_call_peek(struct txn_coordinator *c,
                   uint64_t *tag,
                   Gabion__TxnPeek *peek)
{
    txn_call(c, tag, c->map.shard_of(c->map.context, peek->ino),
             &TXN_REQUEST(.body_case = GABION__TXN_REQUEST__BODY_PEEK,
                          .peek = peek));
}

void txn_call_status(struct txn_coordinator *c,
                     uint64_t *tag,
                     uint32_t shard,
                     uint64_t number)
{
    Gabion__TxnStatus status = GABION__TXN_STATUS__INIT;

    status.number = number;
    txn_call(c, tag, shard,
             &TXN_REQUEST(.body_case = GABION__TXN_REQUEST__BODY_STATUS,
                          .status = &status));
}

Gabion__Op txn_own_op(Gabion__Op__BodyCase which, void *body)
{
    Gabion__Op op = GABION__OP__INIT;

    op.body_case = which;
    op.create = body; /* the members of the union are all pointers */
    return op;
}

void txn_call_own(struct txn_coordinator *c,
                  uint64_t *tag,
                  uint32_t shard,
                  Gabion__Op__BodyCase which,
                  void *body)
{
    Gabion__Op op = txn_own_op(which, body);

    txn_call_ops(c, tag, shard, (Gabion__Op *[]){ &op }, 1);
}

int txn_reply_error(int rc, const Gabion__TxnReply *reply)
{
    if (rc != 0 || reply->error != 0 || reply->result == nullptr) {
        return TXN_UNKNOWN;
    }
    return reply->result->error;
}

/* ----------------------------------------------------------- database scan */

static bool is_known(const struct txn_coordinator *c,
                     const struct txn_record *record)
{
    bool is_blank = record->session == 0 && record->state == META_TXN_PREPARING;

    /* Its Begin may just not have been answered yet. */
    for (const struct txn *txn = c->txns; txn != nullptr; txn = txn->next) {
        if (txn->number == record->number ||
            (is_blank && txn->state == TXN_COMMIT &&
             txn->number < record->number)) {
            return true;
        }
    }
    for (const struct txn_op *client_op = c->client_ops; client_op != nullptr;
         client_op = client_op->next) {
        if (is_blank && client_op->state == TXN_OP_BLANK) {
            return true;
        }
        if (client_op->state == TXN_OP_BEGIN && client_op->tag != 0 &&
            client_op->op->session == record->session &&
            client_op->op->sequence == record->sequence) {
            return true;
        }
    }
    return false;
}

static struct txn_orphan *find_orphan(struct txn_coordinator *c,
                                      const struct txn_intent *intent)
{
    for (size_t i = 0; i < c->n_orphans; i++) {
        const struct txn_intent *other = &c->orphans[i].intent;

        if (other->coordinator == intent->coordinator &&
            other->number == intent->number && other->part == intent->part) {
            return &c->orphans[i];
        }
    }
    return nullptr;
}

static void note_intent(struct txn_coordinator *c,
                        const struct txn_intent *intent,
                        int64_t now_ms)
{
    struct txn_orphan *orphan = find_orphan(c, intent);

    if (orphan == nullptr) {
        if (ARRAY_GROW(&c->orphans, c->n_orphans) != 0) {
            return; /* the next scan finds it again */
        }
        orphan = &c->orphans[c->n_orphans++];
        *orphan = (struct txn_orphan){ .intent = *intent, .since_ms = now_ms };
    }
    orphan->is_seen = true;
}

static void note_intents(struct txn_coordinator *c,
                         const struct txn_records *records,
                         int64_t now_ms)
{
    size_t n = 0;

    for (size_t i = 0; i < c->n_orphans; i++) {
        c->orphans[i].is_seen = false;
    }
    for (size_t i = 0; i < records->n_intents; i++) {
        note_intent(c, &records->intents[i], now_ms);
    }
    for (size_t i = 0; i < c->n_orphans; i++) {
        if (c->orphans[i].is_seen) {
            c->orphans[n++] = c->orphans[i];
        }
    }
    c->n_orphans = n;
    for (size_t i = 0; i < n; i++) {
        struct txn_orphan *orphan = &c->orphans[i];

        if (now_ms >= orphan->since_ms + TXN_SCAN_MS) {
            txn_call_status(c, &orphan->tag, orphan->intent.coordinator,
                            orphan->intent.number);
        }
    }
}

/* Handle the coordinator's reply about a prepared part. An unknown transaction
 * has been aborted. A committed one is left to its coordinator for a while,
 * which may be waiting for the recall of shared leases. */
static void orphan_reply(struct txn_coordinator *c,
                         struct txn_orphan *orphan,
                         int64_t now_ms,
                         int rc,
                         const Gabion__TxnReply *reply)
{
    Gabion__TxnFinish finish = GABION__TXN_FINISH__INIT;
    uint64_t tag; /* the next scan shows whether it worked */

    orphan->tag = 0;
    if (rc != 0 || reply->error != 0 || reply->state == META_TXN_PREPARING ||
        (reply->state == META_TXN_COMMITTED &&
         now_ms < orphan->since_ms + TXN_ORPHAN_MS)) {
        return;
    }
    finish.coordinator = orphan->intent.coordinator;
    finish.number = orphan->intent.number;
    finish.part = orphan->intent.part;
    finish.commit = reply->state == META_TXN_COMMITTED;
    finish.n_ops = reply->n_ops;
    txn_call_own(c, &tag, c->shard, GABION__OP__BODY_TXN_FINISH, &finish);
}

static void scan_database(struct txn_coordinator *c, int64_t now_ms)
{
    struct txn_records records;

    c->scan_ms = now_ms + TXN_SCAN_MS;
    if (c->host->list(c->context, &records) != 0) {
        return; /* the shard fails and logs the reason */
    }
    for (size_t i = 0; i < records.n_txns; i++) {
        if (!is_known(c, &records.txns[i])) {
            txn_resume(c, &records.txns[i], now_ms);
        }
    }
    note_intents(c, &records, now_ms);
    txn_mover_poll(c, records.is_moving, now_ms);
    txn_records_close(&records);
}

/* --------------------------------------------------------------- interface */

int txn_coordinator_new(uint32_t shard,
                        const struct txn_host *host,
                        void *context,
                        struct txn_coordinator **ret_coordinator)
{
    struct txn_coordinator *c = calloc(1, sizeof *c);

    if (c == nullptr) {
        return -ENOMEM;
    }
    c->shard = shard;
    c->host = host;
    c->context = context;
    c->map = (struct txn_map){ shard, host->shard_of, context };
    *ret_coordinator = c;
    return 0;
}

static void drop_txns(struct txn_coordinator *c)
{
    for (struct txn *txn = c->txns; txn != nullptr; txn = txn->next) {
        txn->state = TXN_GONE;
    }
    txn_drop_gone(c);
    free(c->orphans);
    c->orphans = nullptr;
    c->n_orphans = 0;
}

void txn_coordinator_free(struct txn_coordinator *c)
{
    if (c != nullptr) {
        txn_coordinator_resign(c);
        free(c);
    }
}

void txn_coordinator_lead(struct txn_coordinator *c, int64_t now_ms)
{
    c->is_leading = true;
    scan_database(c, now_ms);
}

void txn_coordinator_resign(struct txn_coordinator *c)
{
    c->is_leading = false;
    drop_txns(c);
    txn_mover_reset(&c->mover);
    while (c->client_ops != nullptr) {
        txn_op_complete(c, c->client_ops, -EREMCHG, nullptr, 0);
    }
}

static bool has_stated(Gabion__Op *const *ops, size_t n_ops)
{
    for (size_t i = 0; i < n_ops; i++) {
        if (ops[i]->cross_shard != nullptr) {
            return true;
        }
    }
    return false;
}

bool txn_coordinator_is_cross_shard(const struct txn_coordinator *c,
                                    Gabion__Op *const *ops,
                                    size_t n_ops)
{
    return has_stated(ops, n_ops) ||
           (n_ops == 1 && txn_is_remote(ops[0], &c->map));
}

/* Let a retry take the place of its request in progress, if any. Two batches
 * for the same ops would block each other. An error leaves no record, so an op
 * that fails more slowly than the client retries would never get its reply. */
static bool take_over(struct txn_coordinator *c,
                      Gabion__Op *const *ops,
                      size_t n_ops,
                      void *cookie)
{
    for (struct txn_op *old = c->client_ops; old != nullptr; old = old->next) {
        bool is_same_remote = old->is_remote && old->op->sequence != 0 &&
                              old->op->body_case == ops[0]->body_case;

        if ((old->is_stated || is_same_remote) &&
            old->op->session == ops[0]->session &&
            old->op->sequence == ops[0]->sequence &&
            old->request->n_op <= n_ops &&
            old->request->op[old->request->n_op - 1]->sequence ==
                ops[old->request->n_op - 1]->sequence) {
            c->host->answer(c->context, old->cookie, -ETIMEDOUT, nullptr, 0);
            old->cookie = cookie;
            for (size_t i = 0; i < old->request->n_op; i++) {
                old->request->op[i]->overrides = ops[i]->overrides;
            }
            return true;
        }
    }
    return false;
}

/* An op that is planned a second time takes about so many. */
constexpr int TIMEOUT_ROUND_TRIPS = 12;

int txn_coordinator_start(struct txn_coordinator *c,
                          int64_t now_ms,
                          Gabion__Op **ops,
                          size_t n_ops,
                          int was_refused,
                          void *cookie)
{
    Gabion__Batch request = GABION__BATCH__INIT;
    struct txn_op *client_op;

    if (!c->is_leading) {
        return -EREMCHG;
    }
    if (take_over(c, ops, n_ops, cookie)) {
        return 0;
    }
    client_op = calloc(1, sizeof *client_op);
    if (client_op == nullptr) {
        return -ENOMEM;
    }
    client_op->is_stated =
        has_stated(ops, was_refused == ERR_CROSS_SHARD ? 1 : n_ops);
    request.n_op = client_op->is_stated ? n_ops : 1;
    request.op = ops;
    client_op->request = wire_clone(&request.base);
    if (client_op->request == nullptr) {
        free(client_op);
        return -ENOMEM;
    }
    client_op->op = client_op->request->op[0];
    client_op->cookie = cookie;
    client_op->deadline_ms =
        now_ms + TXN_TIMEOUT_MS + TIMEOUT_ROUND_TRIPS * txn_round_trip_ms(c);
    client_op->is_remote =
        was_refused == ERR_CROSS_SHARD || txn_is_remote(client_op->op, &c->map);
    client_op->next = c->client_ops;
    c->client_ops = client_op;
    if (was_refused == EINPROGRESS) {
        txn_op_back_off(c, client_op, now_ms);
    } else {
        txn_op_attempt(c, client_op, now_ms);
    }
    return 0;
}

/* Pass the reply to the op, transaction or part that waits for the tag, if any.
 */
static void dispatch(struct txn_coordinator *c,
                     int64_t now_ms,
                     uint64_t tag,
                     int rc,
                     const Gabion__TxnReply *reply)
{
    if (c->mover.tag == tag) {
        txn_mover_reply(c, now_ms, rc, reply);
        return;
    }
    for (struct txn_op *client_op = c->client_ops; client_op != nullptr;
         client_op = client_op->next) {
        if (client_op->tag == tag) {
            txn_op_reply(c, client_op, now_ms, rc, reply);
            return;
        }
    }
    for (struct txn *txn = c->txns; txn != nullptr; txn = txn->next) {
        if (txn->tag == tag) {
            txn_reply(c, txn, now_ms, rc, reply);
            return;
        }
        for (size_t i = 0; i < txn->n_started; i++) {
            if (txn->part_tags[i] == tag) {
                txn_part_reply(c, txn, i, now_ms, rc, reply);
                return;
            }
        }
    }
    for (size_t i = 0; i < c->n_orphans; i++) {
        if (c->orphans[i].tag == tag) {
            orphan_reply(c, &c->orphans[i], now_ms, rc, reply);
            return;
        }
    }
}

void txn_coordinator_reply(struct txn_coordinator *c,
                           int64_t now_ms,
                           uint64_t tag,
                           int rc,
                           const Gabion__TxnReply *reply)
{
    if (c->is_leading && tag != 0) {
        /* After a failure, a scan finds the records again. */
        for (struct txn *txn = c->txns; txn != nullptr; txn = txn->next) {
            txn->state = txn->forget_tag == tag ? TXN_GONE : txn->state;
        }
        dispatch(c, now_ms, tag, rc, reply);
        txn_drop_gone(c);
    }
}

void txn_coordinator_wake(struct txn_coordinator *c, int64_t now_ms)
{
    for (struct txn_op *client_op = c->client_ops; client_op != nullptr;
         client_op = client_op->next) {
        if (client_op->state == TXN_OP_WAIT && client_op->is_leased) {
            client_op->due_ms = now_ms;
        }
    }
}

void txn_coordinator_tick(struct txn_coordinator *c, int64_t now_ms)
{
    struct txn_op *next;

    if (!c->is_leading) {
        return;
    }
    for (struct txn *txn = c->txns; txn != nullptr; txn = txn->next) {
        txn_tick(c, txn, now_ms);
    }
    for (struct txn_op *client_op = c->client_ops; client_op != nullptr;
         client_op = next) {
        next = client_op->next;
        txn_op_tick(c, client_op, now_ms);
    }
    if (now_ms >= c->scan_ms) {
        scan_database(c, now_ms);
    }
    txn_mover_tick(c, now_ms);
    txn_drop_gone(c);
}

int64_t txn_coordinator_due(const struct txn_coordinator *c)
{
    int64_t due_ms = c->scan_ms;

    if (!c->is_leading) {
        return INT64_MAX;
    }
    if (c->mover.is_active && c->mover.due_ms < due_ms) {
        due_ms = c->mover.due_ms;
    }
    for (const struct txn *txn = c->txns; txn != nullptr; txn = txn->next) {
        due_ms = txn->due_ms < due_ms ? txn->due_ms : due_ms;
    }
    for (const struct txn_op *client_op = c->client_ops; client_op != nullptr;
         client_op = client_op->next) {
        int64_t next_ms = client_op->state == TXN_OP_TXN ||
                                  client_op->deadline_ms < client_op->due_ms
                              ? client_op->deadline_ms
                              : client_op->due_ms;

        due_ms = next_ms < due_ms ? next_ms : due_ms;
    }
    return due_ms;
}

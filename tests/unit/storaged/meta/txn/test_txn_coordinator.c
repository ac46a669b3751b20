/* What a new leader does about the transactions in its database. The simulator
 * in tests/sim/shard covers the rest, but has no shared leases. */
#include <stdlib.h>

#include <check.h>

#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/txn/txn_coordinator.h"
#include "tests/run_suite.h"

#define OWN_SHARD   1u
#define OTHER_SHARD 2u
#define N_OPS       3u

static uint64_t status_tag; /* of the last status request to its own shard */
static unsigned n_finishes;

static void call(void *context,
                 uint64_t tag,
                 uint32_t shard,
                 const Gabion__TxnRequest *request)
{
    (void)context;
    if (request->body_case == GABION__TXN_REQUEST__BODY_STATUS) {
        ck_assert_uint_eq(shard, OWN_SHARD);
        status_tag = tag;
        return;
    }
    ck_assert_uint_eq(shard, OTHER_SHARD);
    ck_assert_int_eq(request->op->body_case, GABION__OP__BODY_TXN_FINISH);
    ck_assert(request->op->txn_finish->commit);
    ck_assert_uint_eq(request->op->txn_finish->n_ops, N_OPS);
    n_finishes++;
}

static int list_committed_batch(void *context, struct txn_records *ret_records)
{
    struct txn_record *record = calloc(1, sizeof *record);
    uint32_t shards[] = { OWN_SHARD, OTHER_SHARD };
    Gabion__TxnBegin parts = GABION__TXN_BEGIN__INIT;

    (void)context;
    ck_assert_ptr_nonnull(record);
    parts.n_shard = 2;
    parts.shard = shards;
    parts.n_ops = N_OPS;
    record->number = 1;
    record->state = META_TXN_COMMITTED;
    record->parts = meta_reply_copy(&parts.base);
    *ret_records = (struct txn_records){ .txns = record, .n_txns = 1 };
    return 0;
}

/* The host delays that reply until the leader has recalled all leases. */
START_TEST(a_committed_batch_is_finished_after_its_status)
{
    static const struct txn_host host = { .call = call,
                                          .list = list_committed_batch };
    Gabion__TxnReply reply;
    struct txn_coordinator *coordinator;

    ck_assert_int_eq(txn_coordinator_new(OWN_SHARD, &host, NULL, &coordinator),
                     0);
    txn_coordinator_lead(coordinator, 0);
    txn_coordinator_tick(coordinator, TXN_SCAN_MS);
    ck_assert_uint_eq(n_finishes, 0);
    gabion__txn_reply__init(&reply);
    reply.state = META_TXN_COMMITTED;
    txn_coordinator_reply(coordinator, TXN_SCAN_MS, status_tag, 0, &reply);
    ck_assert_uint_eq(n_finishes, 1);
    txn_coordinator_free(coordinator);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("txn_coordinator");
    TCase *tcase = tcase_create("txn_coordinator");

    tcase_add_test(tcase, a_committed_batch_is_finished_after_its_status);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

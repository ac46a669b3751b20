/* What a new leader does about the transactions in its database, and what
 * becomes of slow ops. The simulator in tests/sim/shard covers the rest, but
 * has no shared leases. */
#include <errno.h>
#include <stdlib.h>

#include <check.h>

#include "proto/wire.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/txn/txn_coordinator.h"
#include "tests/run_suite.h"

constexpr unsigned OWN_SHARD = 1;
constexpr unsigned OTHER_SHARD = 2;
constexpr unsigned N_OPS = 3;

static uint64_t status_tag; /* of the last status request to its own shard */
static unsigned n_finishes;

static void call(void *,
                 uint64_t tag,
                 uint32_t shard,
                 const Gabion__TxnRequest *request)
{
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

static int list_committed_batch(void *, struct txn_records *ret_records)
{
    struct txn_record *record = calloc(1, sizeof *record);
    uint32_t shards[] = { OWN_SHARD, OTHER_SHARD };
    Gabion__TxnBegin parts = GABION__TXN_BEGIN__INIT;

    ck_assert_ptr_nonnull(record);
    parts.n_shard = 2;
    parts.shard = shards;
    parts.n_ops = N_OPS;
    record->number = 1;
    record->state = META_TXN_COMMITTED;
    record->parts = wire_clone(&parts.base);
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

    ck_assert_int_eq(
        txn_coordinator_new(OWN_SHARD, &host, nullptr, &coordinator), 0);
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

constexpr int ROUND_TRIP_MS = 1500;

static void ignore_call(void *, uint64_t, uint32_t, const Gabion__TxnRequest *)
{
}

static void store_rc(void *,
                     void *cookie,
                     int rc,
                     Gabion__OpResult *const *,
                     size_t)
{
    *(int *)cookie = rc;
}

static int list_nothing(void *, struct txn_records *ret_records)
{
    *ret_records = (struct txn_records){ .n_txns = 0 };
    return 0;
}

static uint32_t shard_by_number(void *, uint64_t ino)
{
    return (uint32_t)ino;
}

static uint32_t long_round_trip_ms(void *)
{
    return ROUND_TRIP_MS;
}

/* A shard does not remember an error. If each retry began again, an op that
 * takes longer to fail than a mount waits for one attempt would never end. */
START_TEST(a_retry_continues_a_slow_op)
{
    static const struct txn_host host = { .call = ignore_call,
                                          .answer = store_rc,
                                          .list = list_nothing,
                                          .shard_of = shard_by_number,
                                          .round_trip_ms = long_round_trip_ms };
    Gabion__Link link = GABION__LINK__INIT;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__Op *ops[] = { &op };
    struct txn_coordinator *c;
    int rcs[3] = { 0 };

    link.ino = OTHER_SHARD;
    link.parent = OWN_SHARD;
    op.session = 1;
    op.body_case = GABION__OP__BODY_LINK;
    op.link = &link;
    ck_assert_int_eq(txn_coordinator_new(OWN_SHARD, &host, nullptr, &c), 0);
    txn_coordinator_lead(c, 0);
    for (size_t i = 0; i < 3; i++) {
        op.sequence = i < 2 ? 1 : 2;
        ck_assert_int_eq(txn_coordinator_start(c, 0, ops, 1, 0, &rcs[i]), 0);
    }
    ck_assert_int_eq(rcs[0], -ETIMEDOUT);
    txn_coordinator_tick(c, TXN_TIMEOUT_MS + ROUND_TRIP_MS);
    txn_coordinator_resign(c);
    ck_assert_int_eq(rcs[1], -EREMCHG);
    ck_assert_int_eq(rcs[2], -EREMCHG);
    txn_coordinator_free(c);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("txn_coordinator");
    TCase *tcase = tcase_create("txn_coordinator");

    tcase_add_test(tcase, a_committed_batch_is_finished_after_its_status);
    tcase_add_test(tcase, a_retry_continues_a_slow_op);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

/* What calls cost a client that has limits, and how long it waits for them. */
#include <check.h>

#include "common/clock.h"
#include "proto/block.pb-c.h"
#include "proto/metadata.pb-c.h"
#include "storaged/access/token_bucket.h"
#include "tests/run_suite.h"

#define S_NS INT64_C(1000000000)
#define MIB  (UINT64_C(1) << 20)

static struct token_bucket token_bucket;
static int64_t now_ns;

static void set_up(void)
{
    token_bucket = (struct token_bucket){ .ops_full_ns = 0 };
    now_ns = 77 * S_NS;
}

/* Make such calls one after the other for so long. Returns how many. */
static unsigned call_for(int64_t time_ns,
                         struct cluster_limits limits,
                         struct call_cost cost)
{
    int64_t end_ns = now_ns + time_ns;
    unsigned n = 0;

    while (now_ns < end_ns) {
        int64_t wait_ns = token_bucket_wait_ns(&token_bucket, &cost, now_ns);

        ck_assert_int_ge(wait_ns, 0);
        token_bucket_take(&token_bucket, &limits, &cost, now_ns);
        now_ns += wait_ns + 1000;
        n++;
    }
    return n;
}

START_TEST(calls_are_made_at_the_limit_after_a_burst)
{
    struct cluster_limits limits = { .ops = 100 };
    unsigned n = call_for(10 * S_NS, limits, (struct call_cost){ .ops = 1 });

    ck_assert_uint_ge(n, 1095);
    ck_assert_uint_le(n, 1105);
}
END_TEST

START_TEST(the_limit_that_is_lower_counts)
{
    struct cluster_limits limits = { .ops = 1000, .bytes = 20 * MIB };
    struct call_cost cost = { .ops = 1, .bytes = MIB };
    unsigned n = call_for(10 * S_NS, limits, cost);

    ck_assert_uint_ge(n, 218);
    ck_assert_uint_le(n, 222);
}
END_TEST

START_TEST(what_is_not_limited_does_not_wait)
{
    struct cluster_limits limits = { .ops = 10 };
    struct call_cost cost = { .bytes = UINT64_MAX };

    (void)call_for(S_NS / 100, limits, cost);
    ck_assert_int_eq(token_bucket_wait_ns(&token_bucket, &cost, now_ns), 0);
}
END_TEST

START_TEST(what_has_no_bytes_does_not_wait_for_any)
{
    struct cluster_limits limits = { .ops = 100, .bytes = MIB };
    struct call_cost cost = { .ops = 1, .bytes = 3 * MIB };

    token_bucket_take(&token_bucket, &limits, &cost, now_ns);
    ck_assert_int_eq(token_bucket_wait_ns(&token_bucket, &cost, now_ns),
                     2 * S_NS);
    cost.bytes = 0;
    ck_assert_int_eq(token_bucket_wait_ns(&token_bucket, &cost, now_ns), 0);
}
END_TEST

START_TEST(who_rests_saves_a_second_of_calls_and_no_more)
{
    struct cluster_limits limits = { .ops = 100 };
    struct call_cost cost = { .ops = 1 };
    unsigned n = 0;

    (void)call_for(10 * S_NS, limits, cost);
    now_ns += 3600 * S_NS;
    while (token_bucket_wait_ns(&token_bucket, &cost, now_ns) == 0) {
        token_bucket_take(&token_bucket, &limits, &cost, now_ns);
        n++;
    }
    ck_assert_uint_eq(n, 101);
}
END_TEST

START_TEST(no_call_costs_more_than_four_seconds)
{
    struct cluster_limits limits = { .ops = 10, .bytes = MIB };
    struct call_cost cost = { .ops = 512, .bytes = UINT64_MAX };

    for (int64_t i = 0; i < 10; i++) {
        ck_assert_int_eq(token_bucket_wait_ns(&token_bucket, &cost, now_ns),
                         i == 0 ? 0 : (4 * i - 1) * S_NS);
        token_bucket_take(&token_bucket, &limits, &cost, now_ns);
    }
}
END_TEST

/* ------------------------------------------------------------------ prices */

static void expect(const ProtobufCMessage *request,
                   uint64_t payload_size,
                   struct call_cost right)
{
    struct call_cost cost = call_cost_of(request, payload_size, 4);

    ck_assert_uint_eq(cost.ops, right.ops);
    ck_assert_uint_eq(cost.bytes, right.bytes);
    ck_assert_uint_eq(cost.kind, right.kind);
}

START_TEST(a_block_stands_for_its_stripe)
{
    Gabion__GetBlockRequest get = GABION__GET_BLOCK_REQUEST__INIT;
    Gabion__PutBlockRequest put = GABION__PUT_BLOCK_REQUEST__INIT;
    Gabion__SyncBlocksRequest sync = GABION__SYNC_BLOCKS_REQUEST__INIT;

    get.length = UINT32_MAX;
    put.length = 1; /* it lies */
    expect(&get.base, 0,
           (struct call_cost){ CALL_READ, 1, 4 * (uint64_t)UINT32_MAX });
    expect(&put.base, MIB, (struct call_cost){ CALL_WRITE, 1, 4 * MIB });
    expect(&sync.base, 0, (struct call_cost){ CALL_WRITE, 1, 0 });
}
END_TEST

START_TEST(ops_of_one_message_count_each)
{
    Gabion__SubmitRequest submit;
    Gabion__Op ops[4];
    Gabion__Op *list[] = { &ops[0], &ops[1], &ops[2], &ops[3] };
    Gabion__CommitWrites writes = GABION__COMMIT_WRITES__INIT;
    Gabion__FileWrite file = GABION__FILE_WRITE__INIT;
    Gabion__FileWrite *files[] = { &file, &file, &file };
    Gabion__Extent extent = GABION__EXTENT__INIT;
    Gabion__Extent *extents[] = { &extent, &extent };

    extent.data.len = 3000;
    file.extent = extents;
    file.n_extent = 2;
    writes.file = files;
    writes.n_file = 3;
    for (size_t i = 0; i < 4; i++) {
        gabion__op__init(&ops[i]);
    }
    ops[0].body_case = GABION__OP__BODY_CREATE;
    ops[1].body_case = GABION__OP__BODY_COMMIT_WRITES;
    ops[1].commit_writes = &writes;
    ops[2].body_case = GABION__OP__BODY_GIVE_LEASES;
    ops[3].body_case = GABION__OP__BODY_OPEN_SESSION;
    gabion__submit_request__init(&submit);
    submit.op = list;
    submit.n_op = 4;
    expect(&submit.base, 0, (struct call_cost){ CALL_METADATA, 4, 18000 });
}
END_TEST

START_TEST(sessions_are_kept_for_nothing)
{
    Gabion__HeartbeatRequest beat = GABION__HEARTBEAT_REQUEST__INIT;
    Gabion__AwaitRecallRequest recall = GABION__AWAIT_RECALL_REQUEST__INIT;
    Gabion__LookupRequest lookup = GABION__LOOKUP_REQUEST__INIT;

    expect(&beat.base, 0, (struct call_cost){ .ops = 0 });
    expect(&recall.base, 0, (struct call_cost){ .ops = 0 });
    expect(&lookup.base, 0, (struct call_cost){ .ops = 1 });
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("allowance");
    TCase *tcase = tcase_create("allowance");

    tcase_add_checked_fixture(tcase, set_up, NULL);
    tcase_add_test(tcase, calls_are_made_at_the_limit_after_a_burst);
    tcase_add_test(tcase, the_limit_that_is_lower_counts);
    tcase_add_test(tcase, what_is_not_limited_does_not_wait);
    tcase_add_test(tcase, what_has_no_bytes_does_not_wait_for_any);
    tcase_add_test(tcase, who_rests_saves_a_second_of_calls_and_no_more);
    tcase_add_test(tcase, no_call_costs_more_than_four_seconds);
    tcase_add_test(tcase, a_block_stands_for_its_stripe);
    tcase_add_test(tcase, ops_of_one_message_count_each);
    tcase_add_test(tcase, sessions_are_kept_for_nothing);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

/* How long a rate-limited caller waits. */
#include <check.h>

#include "common/token_bucket.h"
#include "tests/run_suite.h"

constexpr int64_t S_NS = 1000000000;
constexpr uint64_t MIB = UINT64_C(1) << 20;

static struct token_bucket token_bucket;
static int64_t now_ns;

static void set_up(void)
{
    token_bucket = (struct token_bucket){ .ops_full_ns = 0 };
    now_ns = 77 * S_NS;
}

/* Make such calls one after the other for so long. Returns how many. */
static unsigned call_for(int64_t time_ns,
                         struct token_count limits,
                         struct token_count cost)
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
    struct token_count limits = { .ops = 100 };
    unsigned n = call_for(10 * S_NS, limits, (struct token_count){ .ops = 1 });

    ck_assert_uint_ge(n, 1095);
    ck_assert_uint_le(n, 1105);
}
END_TEST

START_TEST(the_limit_that_is_lower_counts)
{
    struct token_count limits = { .ops = 1000, .bytes = 20 * MIB };
    struct token_count cost = { .ops = 1, .bytes = MIB };
    unsigned n = call_for(10 * S_NS, limits, cost);

    ck_assert_uint_ge(n, 218);
    ck_assert_uint_le(n, 222);
}
END_TEST

START_TEST(what_is_not_limited_does_not_wait)
{
    struct token_count limits = { .ops = 10 };
    struct token_count cost = { .bytes = UINT64_MAX };

    (void)call_for(S_NS / 100, limits, cost);
    ck_assert_int_eq(token_bucket_wait_ns(&token_bucket, &cost, now_ns), 0);
}
END_TEST

START_TEST(what_has_no_bytes_does_not_wait_for_any)
{
    struct token_count limits = { .ops = 100, .bytes = MIB };
    struct token_count cost = { .ops = 1, .bytes = 3 * MIB };

    token_bucket_take(&token_bucket, &limits, &cost, now_ns);
    ck_assert_int_eq(token_bucket_wait_ns(&token_bucket, &cost, now_ns),
                     2 * S_NS);
    cost.bytes = 0;
    ck_assert_int_eq(token_bucket_wait_ns(&token_bucket, &cost, now_ns), 0);
}
END_TEST

START_TEST(who_rests_saves_a_second_of_calls_and_no_more)
{
    struct token_count limits = { .ops = 100 };
    struct token_count cost = { .ops = 1 };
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
    struct token_count limits = { .ops = 10, .bytes = MIB };
    struct token_count cost = { .ops = 512, .bytes = UINT64_MAX };

    for (int64_t i = 0; i < 10; i++) {
        ck_assert_int_eq(token_bucket_wait_ns(&token_bucket, &cost, now_ns),
                         i == 0 ? 0 : (4 * i - 1) * S_NS);
        token_bucket_take(&token_bucket, &limits, &cost, now_ns);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("token_bucket");
    TCase *tcase = tcase_create("token_bucket");

    tcase_add_checked_fixture(tcase, set_up, nullptr);
    tcase_add_test(tcase, calls_are_made_at_the_limit_after_a_burst);
    tcase_add_test(tcase, the_limit_that_is_lower_counts);
    tcase_add_test(tcase, what_is_not_limited_does_not_wait);
    tcase_add_test(tcase, what_has_no_bytes_does_not_wait_for_any);
    tcase_add_test(tcase, who_rests_saves_a_second_of_calls_and_no_more);
    tcase_add_test(tcase, no_call_costs_more_than_four_seconds);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

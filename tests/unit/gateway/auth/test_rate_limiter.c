#include <check.h>

#include "tests/run_suite.h"

#include "gateway/auth/rate_limiter.h"
#include "gateway/protocol/date.h"

constexpr uint64_t MIB = UINT64_C(1) << 20;
constexpr int64_t NOW_NS = 100 * NS_PER_S;

static struct rate_limiter *limiter;

static void set_up(void)
{
    ck_assert_int_eq(rate_limiter_new(&limiter), 0);
}

static void tear_down(void)
{
    rate_limiter_free(limiter);
}

/* Send 100 requests at one moment, and return how many are admitted. */
static unsigned burst(const struct cluster_client_entry *client, int64_t now_ns)
{
    unsigned n = 0;

    for (int i = 0; i < 100; i++) {
        n += rate_limiter_admit(limiter, client, USERS_DOWNLOAD, now_ns);
    }
    return n;
}

START_TEST(each_user_has_its_own_requests)
{
    const struct cluster_client_entry ann = { .id = 5, .limits.ops = 10 };
    const struct cluster_client_entry bob = { .id = 5 + MAP_CLIENTS_MAX,
                                              .limits.ops = 10 };
    const struct cluster_client_entry unlimited = { .id = 6 };

    ck_assert_uint_eq(burst(&ann, NOW_NS), 11);
    ck_assert_uint_eq(burst(&bob, NOW_NS), 11);
    ck_assert_uint_eq(burst(&unlimited, NOW_NS), 100);
    /* Refused requests have cost nothing. */
    ck_assert_uint_eq(burst(&ann, NOW_NS + NS_PER_S / 2), 5);
}
END_TEST

START_TEST(bytes_are_delayed_and_a_backlog_refuses_requests)
{
    const struct cluster_client_entry ann = { .id = 5, .limits.bytes = MIB };

    for (int64_t i = 0; i < 10; i++) {
        ck_assert(rate_limiter_admit(limiter, &ann, USERS_UPLOAD, NOW_NS));
        ck_assert_int_eq(
            rate_limiter_charge(limiter, &ann, USERS_UPLOAD, MIB, NOW_NS),
            i * NS_PER_S);
    }
    ck_assert(!rate_limiter_admit(limiter, &ann, USERS_UPLOAD, NOW_NS));
    ck_assert(rate_limiter_admit(limiter, &ann, USERS_DOWNLOAD, NOW_NS));
}
END_TEST

START_TEST(a_full_table_gives_up_idle_accounts_only)
{
    const struct cluster_client_entry busy = { .id = 1, .limits.ops = 10 };
    struct cluster_client_entry other = busy;
    int64_t now_ns = NOW_NS;

    ck_assert_uint_eq(burst(&busy, now_ns), 11);
    for (other.id = 2; other.id < MAP_CLIENTS_MAX + 9; other.id++) {
        ck_assert_uint_eq(burst(&other, ++now_ns), 11);
        ck_assert_uint_eq(burst(&busy, ++now_ns), 0);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rate_limiter");
    TCase *tcase = tcase_create("rate_limiter");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, each_user_has_its_own_requests);
    tcase_add_test(tcase, bytes_are_delayed_and_a_backlog_refuses_requests);
    tcase_add_test(tcase, a_full_table_gives_up_idle_accounts_only);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

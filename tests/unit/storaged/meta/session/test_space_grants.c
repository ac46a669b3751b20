#include <check.h>

#include "storaged/meta/session/space_grants.h"
#include "tests/run_suite.h"

constexpr uint64_t RESERVE = (uint64_t)64 << 20;
constexpr unsigned N_SESSIONS = 50;

static struct space_grants *grants;

static void setup(void)
{
    ck_assert_int_eq(space_grants_new(RESERVE, &grants), 0);
}

static void teardown(void)
{
    space_grants_free(grants);
}

START_TEST(a_grant_follows_the_free_space)
{
    ck_assert_uint_eq(space_grants_renew(grants, 1, UINT64_C(1) << 40, 0),
                      SPACE_GRANT_MAX);
    ck_assert_uint_lt(space_grants_renew(grants, 1, 4096, 0), 1024);
    ck_assert_uint_eq(space_grants_renew(grants, 1, 0, 0), 0);
}
END_TEST

START_TEST(all_grants_fit_into_the_reserve_and_become_equal)
{
    uint64_t sizes[N_SESSIONS] = { 0 };
    uint64_t sum = 0;

    for (unsigned i = 0; i < 3 * N_SESSIONS; i++) {
        uint64_t *size = &sizes[i % N_SESSIONS];

        sum -= *size;
        *size = space_grants_renew(grants, 1 + i % N_SESSIONS, RESERVE, 0);
        sum += *size;
        ck_assert(*size > 0 || i > 10); /* also before others have renewed */
        ck_assert_uint_le(sum, RESERVE / 3);
    }
    ck_assert_uint_gt(sizes[0], 0);
    ck_assert_uint_eq(sizes[0], sizes[N_SESSIONS - 1]);
}
END_TEST

START_TEST(the_space_of_an_ended_or_expired_grant_is_granted_again)
{
    uint64_t alone = space_grants_renew(grants, 1, RESERVE, 0);

    ck_assert_uint_lt(space_grants_renew(grants, 2, RESERVE, 0), alone);
    if (_i == 0) {
        (void)space_grants_renew(grants, 1, 0, 0);
    }
    ck_assert_uint_eq(
        space_grants_renew(grants, 2, RESERVE, _i == 0 ? 0 : SPACE_GRANT_MS),
        alone);
}
END_TEST

START_TEST(space_that_recent_ops_will_take_is_not_granted)
{
    uint64_t before = space_grants_renew(grants, 1, RESERVE, 0);

    space_grants_admit(grants, RESERVE, 0);
    ck_assert_uint_eq(space_grants_backlog(grants, 0, 0), RESERVE);
    ck_assert_uint_eq(space_grants_renew(grants, 1, RESERVE, SPACE_BACKLOG_MS),
                      0);
    ck_assert_uint_eq(
        space_grants_renew(grants, 1, RESERVE, INT64_C(2) * SPACE_BACKLOG_MS),
        before);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("space_grants");
    TCase *tcase = tcase_create("space_grants");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_grant_follows_the_free_space);
    tcase_add_test(tcase, all_grants_fit_into_the_reserve_and_become_equal);
    tcase_add_test(tcase, space_that_recent_ops_will_take_is_not_granted);
    tcase_add_loop_test(
        tcase, the_space_of_an_ended_or_expired_grant_is_granted_again, 0, 2);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

/* Deadlock detection for file leases. */
#include <check.h>

#include "storaged/meta/session/lease_waits.h"
#include "tests/run_suite.h"

START_TEST(a_cycle_is_broken_at_one_session)
{
    struct lease_waits waits = { 0 };
    uint64_t length = (uint64_t)_i;

    for (uint64_t i = 1; i < length; i++) {
        lease_waits_add(&waits, i, i + 1, 1000);
    }
    ck_assert_uint_eq(lease_waits_break(&waits, 1, 1000), 0);
    lease_waits_add(&waits, length, 1, 1000);
    ck_assert_uint_eq(lease_waits_break(&waits, 1, 1000), 2);
    ck_assert_uint_eq(lease_waits_break(&waits, 2, 1000), 0);
}
END_TEST

START_TEST(a_session_that_waits_for_a_cycle_is_not_part_of_it)
{
    struct lease_waits waits = { 0 };

    lease_waits_add(&waits, 1, 2, 1000);
    lease_waits_add(&waits, 2, 3, 1000);
    lease_waits_add(&waits, 3, 2, 1000);
    ck_assert_uint_eq(lease_waits_break(&waits, 1, 1000), 0);
}
END_TEST

START_TEST(a_wait_ends_unless_it_is_reported_again)
{
    struct lease_waits waits = { 0 };

    lease_waits_add(&waits, 2, 1, 1000);
    lease_waits_add(&waits, 1, 2, 1000 + LEASE_WAIT_MS);
    ck_assert_uint_eq(lease_waits_break(&waits, 1, 1000 + LEASE_WAIT_MS), 0);
    lease_waits_add(&waits, 2, 1, 1000 + LEASE_WAIT_MS);
    ck_assert_uint_eq(lease_waits_break(&waits, 1, 1000 + LEASE_WAIT_MS), 2);
}
END_TEST

START_TEST(a_full_table_keeps_the_latest_waits)
{
    struct lease_waits waits = { 0 };

    for (uint64_t i = 0; i < LEASE_WAITS_MAX; i++) {
        lease_waits_add(&waits, 10 + i, 9, 1000);
    }
    lease_waits_add(&waits, 1, 2, 1001);
    lease_waits_add(&waits, 2, 1, 1001);
    ck_assert_uint_eq(lease_waits_break(&waits, 2, 1001), 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("lease_waits");
    TCase *cycles = tcase_create("cycles");

    tcase_add_loop_test(cycles, a_cycle_is_broken_at_one_session, 2, 5);
    tcase_add_test(cycles, a_session_that_waits_for_a_cycle_is_not_part_of_it);
    tcase_add_test(cycles, a_wait_ends_unless_it_is_reported_again);
    tcase_add_test(cycles, a_full_table_keeps_the_latest_waits);
    suite_add_tcase(suite, cycles);
    return run_suite(suite);
}

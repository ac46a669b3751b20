/* A bounded set of numbers: it may contain too much, and never too little. */
#include <check.h>

#include "common/coarse_set.h"
#include "common/mix64.h"
#include "tests/run_suite.h"

static struct coarse_set set;

static void teardown(void)
{
    coarse_set_close(&set);
}

START_TEST(a_small_set_is_exact)
{
    for (uint64_t i = COARSE_SET_KEYS_MAX; i > 0; i--) {
        coarse_set_add(&set, 2 * i);
        coarse_set_add(&set, 2 * i);
    }
    for (uint64_t i = 1; i <= UINT64_C(2) * COARSE_SET_KEYS_MAX; i++) {
        ck_assert(coarse_set_may_contain(&set, i) == (i % 2 == 0));
    }
}
END_TEST

START_TEST(a_large_set_is_bounded_and_loses_nothing)
{
    for (uint64_t i = 0; i < 10000; i++) {
        coarse_set_add(&set, mix64(i));
    }
    ck_assert_uint_le(set.n_keys, COARSE_SET_KEYS_MAX);
    for (uint64_t i = 0; i < 10000; i++) {
        ck_assert(coarse_set_may_contain(&set, mix64(i)));
    }
}
END_TEST

START_TEST(long_runs_stay_apart_from_other_numbers)
{
    for (uint64_t i = 0; i < 100000; i++) {
        coarse_set_add(&set, i);
        coarse_set_add(&set, 200000 + i);
    }
    ck_assert(!coarse_set_may_contain(&set, 101000));
    ck_assert(!coarse_set_may_contain(&set, 301000));
    ck_assert(!coarse_set_may_overlap(&set, 101000, 199000));
    ck_assert(coarse_set_may_overlap(&set, 101000, 400000));
}
END_TEST

START_TEST(a_merge_takes_the_coarser_shift)
{
    coarse_set_add(&set, 100);
    coarse_set_merge(&set, (uint64_t[]){ 2, 1 }, 2, 4);
    coarse_set_merge(&set, (uint64_t[]){ 200 }, 1, 0);
    ck_assert(
        coarse_set_may_contain(&set, 16) && coarse_set_may_contain(&set, 47) &&
        coarse_set_may_contain(&set, 100) && coarse_set_may_contain(&set, 200));
    ck_assert(!coarse_set_may_contain(&set, 48));
    coarse_set_merge(&set, nullptr, 0, 1000);
    coarse_set_merge(&set, (uint64_t[]){ 200 }, 1, 0);
    ck_assert(coarse_set_may_contain(&set, 48));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("coarse_set");
    TCase *tcase = tcase_create("coarse_set");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_test(tcase, a_small_set_is_exact);
    tcase_add_test(tcase, a_large_set_is_bounded_and_loses_nothing);
    tcase_add_test(tcase, long_runs_stay_apart_from_other_numbers);
    tcase_add_test(tcase, a_merge_takes_the_coarser_shift);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

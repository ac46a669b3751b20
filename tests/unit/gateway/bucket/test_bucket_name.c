/* The names of new buckets. */
#include <check.h>

#include "tests/run_suite.h"

#include "gateway/bucket/bucket_name.h"

#define TEN   "abcdefghij"
#define SIXTY TEN TEN TEN TEN TEN TEN

static const char *const valid[] = {
    "abc", "0-a", "a.b.c", "a--b", "1.2.3", "1.2.3.a", "1.2.3.4.5", SIXTY "abc",
};

static const char *const invalid[] = {
    "",     "ab",   SIXTY "abcd", "Abc",  "a_b",  "a/b",  "a b",         "äbc",
    "-abc", "abc-", ".abc",       "abc.", "a..b", "a.-b", "192.168.5.4", "a-.b",
};

START_TEST(a_host_name_is_valid)
{
    ck_assert_pstr_eq(bucket_name_defect(valid[_i]), nullptr);
}
END_TEST

START_TEST(anything_else_has_a_defect)
{
    ck_assert_ptr_nonnull(bucket_name_defect(invalid[_i]));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("bucket_name");
    TCase *tcase = tcase_create("all");

    tcase_add_loop_test(tcase, a_host_name_is_valid, 0,
                        sizeof valid / sizeof valid[0]);
    tcase_add_loop_test(tcase, anything_else_has_a_defect, 0,
                        sizeof invalid / sizeof invalid[0]);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

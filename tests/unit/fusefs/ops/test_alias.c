/* The node ids of aliases. */
#include <check.h>

#include "fusefs/ops/alias.h"
#include "tests/run_suite.h"

START_TEST(no_alias_is_taken_for_the_sync_gate)
{
    for (uint64_t ino = 1; ino <= 4096; ino++) {
        uint64_t node = 0;

        ck_assert_int_eq(alias_add(ino, &node), 0);
        ck_assert(alias_is(node));
        ck_assert_uint_ne(node & ALIAS_RESERVED_MASK, ALIAS_RESERVED);
        ck_assert_uint_eq(alias_remove(node), ino);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("alias");
    TCase *tcase = tcase_create("alias");

    tcase_add_test(tcase, no_alias_is_taken_for_the_sync_gate);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

/* Growing arrays. */
#include <errno.h>
#include <malloc.h>
#include <stdint.h>
#include <stdlib.h>

#include <check.h>

#include "common/array.h"
#include "tests/run_suite.h"

START_TEST(grow_makes_room_and_keeps_the_elements)
{
    static const size_t targets[] = { 100, 0, 70, 32, 33, 300 };
    uint64_t *items = nullptr;
    size_t n = 0;

    for (size_t t = 0; t < sizeof targets / sizeof targets[0]; t++) {
        for (n = n < targets[t] ? n : targets[t]; n < targets[t]; n++) {
            ck_assert_int_eq(ARRAY_GROW(&items, n), 0);
            ck_assert_uint_ge(malloc_usable_size(items),
                              (n + 1) * sizeof *items);
            items[n] = n;
        }
        for (size_t i = 0; i < n; i++) {
            ck_assert_uint_eq(items[i], i);
        }
    }
    free(items);
}
END_TEST

START_TEST(reserve_at_least_doubles_and_never_shrinks)
{
    uint64_t *items = nullptr;
    size_t capacity = 0;

    ck_assert_int_eq(ARRAY_RESERVE(&items, &capacity, 10), 0);
    items[9] = 9;
    ck_assert_int_eq(ARRAY_RESERVE(&items, &capacity, 11), 0);
    ck_assert_uint_eq(capacity, 20);
    ck_assert_int_eq(ARRAY_RESERVE(&items, &capacity, 100), 0);
    ck_assert_int_eq(ARRAY_RESERVE(&items, &capacity, 1), 0);
    ck_assert_uint_eq(capacity, 100);
    ck_assert_uint_ge(malloc_usable_size(items), 100 * sizeof *items);
    ck_assert_uint_eq(items[9], 9);
    free(items);
}
END_TEST

START_TEST(an_overflow_leaves_the_array_unchanged)
{
    uint64_t *items = nullptr;
    size_t capacity = 0;

    ck_assert_int_eq(ARRAY_RESERVE(&items, &capacity, 1), 0);
    items[0] = 7;
    ck_assert_int_eq(ARRAY_RESERVE(&items, &capacity, SIZE_MAX / 8 + 2),
                     -ENOMEM);
    ck_assert_int_eq(ARRAY_GROW(&items, SIZE_MAX / 2 + 1), -ENOMEM);
    ck_assert_uint_eq(capacity, 1);
    ck_assert_uint_eq(items[0], 7);
    free(items);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("array");
    TCase *tcase = tcase_create("array");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, grow_makes_room_and_keeps_the_elements);
    tcase_add_test(tcase, reserve_at_least_doubles_and_never_shrinks);
    tcase_add_test(tcase, an_overflow_leaves_the_array_unchanged);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

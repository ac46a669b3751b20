#include <string.h>

#include "common/mix64.h"
#include "tests/run_suite.h"

#include "client/data/range_set.h"

#define SIZE 200u

static void expect_bytes(const struct range_set *set, const bool *has)
{
    uint64_t size = 0;
    size_t n_ranges = 0;

    for (uint64_t i = 0; i < SIZE; i++) {
        struct byte_range range;

        ck_assert(has[i] ==
                  (range_set_find(set, i, &range) && range.start <= i));
        size += has[i];
        n_ranges += has[i] && (i == 0 || !has[i - 1]);
    }
    ck_assert_uint_eq(set->size, size);
    ck_assert_uint_eq(set->n_ranges, n_ranges);
}

START_TEST(a_set_has_the_added_bytes_in_the_fewest_ranges)
{
    struct range_set set = { 0 };
    bool has[SIZE] = { false };

    for (uint64_t i = 0; i < 60; i++) {
        uint64_t random = mix64((uint64_t)_i * 100 + i + 1);
        uint64_t start = random % (SIZE - 12);
        uint64_t length = (random >> 32) % 12;

        ck_assert_int_eq(range_set_add(&set, start, start + length), 0);
        memset(has + start, true, length);
        expect_bytes(&set, has);
    }
    range_set_clear(&set);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("range_set");
    TCase *tcase = tcase_create("model");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, a_set_has_the_added_bytes_in_the_fewest_ranges,
                        0, 4);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

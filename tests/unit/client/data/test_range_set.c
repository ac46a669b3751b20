#include <string.h>

#include "common/mix64.h"
#include "tests/run_suite.h"

#include "client/data/extent_map.h"

constexpr unsigned SIZE = 200;

static void expect_bytes(const struct extent_map *set, const bool *has)
{
    uint64_t size = 0;
    size_t n_ranges = 0;

    for (uint64_t i = 0; i < SIZE; i++) {
        struct map_extent range;

        ck_assert(has[i] ==
                  (extent_map_find(set, i, &range) && range.offset <= i));
        size += has[i];
        n_ranges += has[i] && (i == 0 || !has[i - 1]);
    }
    ck_assert_uint_eq(set->bytes, size);
    ck_assert_uint_eq(set->count, n_ranges);
}

START_TEST(a_set_has_the_added_bytes_in_the_fewest_ranges)
{
    struct extent_map set = { 0 };
    bool has[SIZE] = { false };

    for (uint64_t i = 0; i < 60; i++) {
        uint64_t random = mix64((uint64_t)_i * 100 + i + 1);
        uint64_t start = random % (SIZE - 12);
        uint64_t length = (random >> 32) % 12;

        ck_assert_int_eq(extent_map_add(&set, start, start + length), 0);
        memset(has + start, true, length);
        expect_bytes(&set, has);
    }
    extent_map_clear(&set);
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

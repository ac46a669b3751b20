/* The size of a mount's caches. */
#include <check.h>

#include "fusefs/mount/cache_size.h"
#include "tests/run_suite.h"

constexpr uint64_t MIB = 1 << 20;
constexpr uint64_t GIB = 1 << 30;
constexpr uint64_t NO_LIMIT = UINT64_MAX;

static const struct {
    uint64_t wanted;
    struct cache_size_limits limits;
    uint64_t size;
} cases[] = {
    { 0, { 2 * GIB, NO_LIMIT, 1 }, 256 * MIB },
    { 0, { 8 * GIB + 4096, NO_LIMIT, 1 }, 512 * MIB },
    { 0, { 512 * GIB, NO_LIMIT, 1 }, GIB },
    { 0, { 16 * GIB, NO_LIMIT, 2 }, 512 * MIB },
    { 0, { 16 * GIB, NO_LIMIT, 100 }, 256 * MIB },
    { 0, { 512 * GIB, 8 * GIB, 1 }, 512 * MIB },
    { 0, { 512 * GIB, 600 * MIB, 1 }, 100 * MIB },
    { 0, { 512 * GIB, 100 * MIB, 1 }, 32 * MIB },
    { 4 * GIB, { 2 * GIB, NO_LIMIT, 100 }, 4 * GIB },
    { 4 * GIB, { 512 * GIB, 6 * GIB, 1 }, GIB },
};

START_TEST(the_size_follows_the_memory)
{
    ck_assert_uint_eq(cache_size_choose(cases[_i].wanted, cases[_i].limits),
                      cases[_i].size);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cache_size");
    TCase *tcase = tcase_create("choice");

    tcase_add_loop_test(tcase, the_size_follows_the_memory, 0,
                        sizeof cases / sizeof *cases);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

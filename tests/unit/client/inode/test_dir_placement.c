/* The choice of a shard for a new directory, by size and load. */
#include <check.h>

#include "tests/run_suite.h"

#include "client/inode/dir_placement.h"

#define N_SHARDS 16u
#define PARENT   3u

static struct shard_load loads[N_SHARDS];

static void fill(uint64_t n_inodes, uint32_t n_writers)
{
    for (size_t i = 0; i < N_SHARDS; i++) {
        loads[i] = (struct shard_load){ n_inodes, n_writers };
    }
}

static uint32_t choose(uint64_t seed)
{
    return dir_placement_choose(loads, N_SHARDS, PARENT, seed);
}

START_TEST(a_directory_stays_unless_its_shard_stands_out)
{
    fill(0, 0);
    loads[PARENT].n_inodes = DIR_PLACEMENT_SMALL;
    ck_assert_uint_eq(choose(1), PARENT);
    fill(1000000, 2);
    loads[PARENT].n_inodes = 1400000;
    ck_assert_uint_eq(choose(1), PARENT);
    loads[PARENT].n_inodes = 2000000;
    ck_assert_uint_ne(choose(1), PARENT);
}
END_TEST

START_TEST(mounts_leave_a_busy_shard_for_different_ones)
{
    uint32_t chosen = 0;

    fill(100, 0);
    loads[PARENT].n_writers = 1;
    for (uint64_t session = 1; session <= 16; session++) {
        ck_assert_uint_ne(choose(session), PARENT);
        chosen |= 1u << choose(session);
    }
    ck_assert_int_ge(__builtin_popcount(chosen), 6);
}
END_TEST

START_TEST(large_and_unresponsive_shards_are_avoided)
{
    fill(META_COUNT_UNKNOWN, 0);
    loads[PARENT] = (struct shard_load){ 100, 5 };
    loads[7] = (struct shard_load){ 9000000, 0 };
    ck_assert_uint_eq(choose(1), PARENT);
    loads[9] = (struct shard_load){ 100, 4 };
    ck_assert_uint_eq(choose(1), 9);
}
END_TEST

/* One mount adds directories of 1,000 files each to the same parent. */
START_TEST(no_shard_of_a_growing_filesystem_gets_much_more_than_the_mean)
{
    fill(0, 0);
    for (unsigned i = 0; i < 16000; i++) {
        loads[choose(1)].n_inodes += 1000;
    }
    for (size_t i = 0; i < N_SHARDS; i++) {
        ck_assert_uint_le(loads[i].n_inodes, 1600000);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("dir_placement");
    TCase *tcase = tcase_create("dir_placement");

    tcase_add_test(tcase, a_directory_stays_unless_its_shard_stands_out);
    tcase_add_test(tcase, mounts_leave_a_busy_shard_for_different_ones);
    tcase_add_test(tcase, large_and_unresponsive_shards_are_avoided);
    tcase_add_test(
        tcase, no_shard_of_a_growing_filesystem_gets_much_more_than_the_mean);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

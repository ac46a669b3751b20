/* The choice of a shard for a new directory, by size and load. */
#include <sys/stat.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "tests/run_suite.h"

#include "client/inode/dir_placement.h"

constexpr unsigned N_SHARDS = 16;
constexpr unsigned PARENT = 3;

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

/* ------------------------------------------------- a mount among fake shards
 */

#define WRAP(name) typeof(name) __wrap_##name
constexpr unsigned WIDTH = METADATA_SLOTS / N_SHARDS;

static struct dir_placement placement;
static unsigned n_queries;

WRAP(meta_client_count_shards);
WRAP(meta_client_n_shards);
WRAP(meta_client_shard);
WRAP(meta_client_slot_shard);
WRAP(session_n_writers);
WRAP(session_number);

int __wrap_meta_client_count_shards(struct meta_client *,
                                    uint32_t first,
                                    size_t n,
                                    int64_t,
                                    uint64_t *ret_counts)
{
    for (size_t i = 0; i < n; i++) {
        ret_counts[i] = loads[first + i].n_inodes;
        n_queries++;
    }
    return 0;
}

size_t __wrap_meta_client_n_shards(const struct meta_client *)
{
    return N_SHARDS;
}

uint32_t __wrap_meta_client_slot_shard(const struct meta_client *,
                                       unsigned slot)
{
    return slot / WIDTH;
}

uint32_t __wrap_meta_client_shard(const struct meta_client *client,
                                  uint64_t ino)
{
    return __wrap_meta_client_slot_shard(client, ino_slot(ino));
}

uint32_t __wrap_session_n_writers(struct session *, uint32_t shard)
{
    return loads[shard].n_writers;
}

uint64_t __wrap_session_number(struct session *)
{
    return 1;
}

/* A new mount fills 32 directories deep in a tree. Returns how many leave. */
static unsigned count_leaving(bool is_leased, unsigned n_files)
{
    const uint64_t parent = ino_make(PARENT * WIDTH, 1);
    const struct dir_slot_tree tree = { nullptr, parent, 9, N_SHARDS,
                                        is_leased };
    unsigned n = 0;

    dir_placement_init(&placement, nullptr, nullptr);
    n_queries = 0;
    for (unsigned i = 0; i < 32; i++) {
        unsigned slot = dir_placement_slot(&placement, &tree, parent, S_IFDIR);

        n += slot / WIDTH != PARENT;
        for (unsigned j = 0; j < n_files; j++) {
            (void)dir_placement_slot(&placement, &tree, ino_make(slot, 2),
                                     S_IFREG);
        }
    }
    return n;
}

START_TEST(a_mount_that_works_alone_stays_and_sends_no_query)
{
    fill(100, 0);
    ck_assert_uint_eq(count_leaving(false, 64), 0);
    ck_assert_uint_eq(n_queries, 0);
    loads[PARENT].n_writers = 1;
    ck_assert_uint_eq(count_leaving(true, 64), 0);
    ck_assert_uint_eq(n_queries, 0);
}
END_TEST

START_TEST(a_deep_tree_that_many_mounts_fill_is_spread)
{
    fill(100, 0);
    loads[PARENT].n_writers = 7;
    ck_assert_uint_eq(count_leaving(false, 64), 32);
    ck_assert_uint_eq(count_leaving(true, 64), 31);
    ck_assert_uint_eq(count_leaving(false, 1), 2);
    fill(100, 6);
    loads[PARENT].n_writers = 7;
    ck_assert_uint_eq(count_leaving(false, 64), 0);
}
END_TEST

START_TEST(a_rotation_omits_large_and_unresponsive_shards)
{
    uint32_t chosen = 0;

    fill(100, 0);
    loads[0].n_inodes = META_COUNT_UNKNOWN;
    loads[1].n_inodes = 1000000;
    dir_placement_init(&placement, nullptr, nullptr);
    for (uint64_t turn = 0; turn < N_SHARDS - 2; turn++) {
        chosen |= 1u << dir_placement_rotate(&placement, PARENT, false, turn);
        ck_assert_uint_eq(dir_placement_rotate(&placement, PARENT, true, turn),
                          PARENT);
        ck_assert_uint_ne(dir_placement_rotate(&placement, 1, true, turn), 1);
    }
    ck_assert_uint_eq(chosen, 0xfffc);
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
    tcase_add_test(tcase, a_mount_that_works_alone_stays_and_sends_no_query);
    tcase_add_test(tcase, a_deep_tree_that_many_mounts_fill_is_spread);
    tcase_add_test(tcase, a_rotation_omits_large_and_unresponsive_shards);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

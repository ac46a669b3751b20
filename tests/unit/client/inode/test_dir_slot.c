/* Where new directories are put. */
#include <stdio.h>
#include <sys/stat.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "tests/run_suite.h"

#include "client/inode/dir_placement.h"

#define ROOT UINT64_C(1)

static struct inode_table *table;
static struct dir_slot_tree tree;
static uint64_t path[6]; /* path[i] is a directory of depth i */

/* The directory is known, as the kernel's lookups leave it. */
static void learn(uint64_t ino, uint64_t parent)
{
    Gabion__Attr attr = GABION__ATTR__INIT;
    struct inode *inode;

    attr.ino = ino;
    attr.mode = S_IFDIR | 0755;
    attr.nlink = 2;
    attr.parent = parent;
    ck_assert_int_eq(inode_get(table, ino, &inode), 0);
    ck_assert(inode_cache_attr(inode, inode_table_now(table), &attr));
    inode_lookup_add(inode);
    inode_put(inode);
}

static void set_up(void)
{
    ck_assert_int_eq(inode_table_new(1000, 10, &table), 0);
    path[0] = ROOT;
    for (unsigned i = 1; i < 6; i++) {
        path[i] = ino_make(100 * i, 1000 + i);
        learn(path[i], path[i - 1]);
    }
    tree =
        (struct dir_slot_tree){ .inodes = table, .top = ROOT, .n_shards = 16 };
}

static void tear_down(void)
{
    inode_table_free(table);
}

/* How many of `n` siblings are put elsewhere than their parent. */
static unsigned count_moved(uint64_t parent, unsigned n)
{
    unsigned n_moved = 0;

    for (unsigned i = 0; i < n; i++) {
        char name[16];

        (void)snprintf(name, sizeof name, "dir%u", i);
        n_moved += dir_slot(&tree, parent, name) != ino_slot(parent);
    }
    return n_moved;
}

START_TEST(directories_near_the_root_are_spread_the_others_are_not)
{
    for (unsigned depth = 0; depth < 6; depth++) {
        ck_assert_uint_ge(count_moved(path[depth], 100), depth <= 2 ? 90 : 0);
        ck_assert_uint_le(count_moved(path[depth], 100), depth <= 2 ? 100 : 0);
    }
}
END_TEST

START_TEST(of_leased_parents_only_the_first_levels_are_spread)
{
    tree.is_leased = true;
    ck_assert_uint_ge(count_moved(path[1], 100), 90);
    ck_assert_uint_eq(count_moved(path[2], 100), 0);
}
END_TEST

START_TEST(siblings_are_spread_evenly)
{
    unsigned counts[16] = { 0 };

    for (unsigned i = 0; i < 1600; i++) {
        char name[16];
        unsigned slot;

        (void)snprintf(name, sizeof name, "user%04u", i);
        slot = dir_slot(&tree, ROOT, name);
        ck_assert_uint_lt(slot, METADATA_SLOTS);
        counts[slot / 64]++;
    }
    for (unsigned i = 0; i < 16; i++) {
        ck_assert_uint_ge(counts[i], 60);
        ck_assert_uint_le(counts[i], 140);
    }
}
END_TEST

START_TEST(a_name_has_its_slot_in_each_directory)
{
    ck_assert_uint_eq(dir_slot(&tree, ROOT, "a"), dir_slot(&tree, ROOT, "a"));
    ck_assert_uint_ne(dir_slot(&tree, ROOT, "a"),
                      dir_slot(&tree, path[1], "a"));
    ck_assert_uint_ne(dir_slot(&tree, ROOT, "a"), dir_slot(&tree, ROOT, "b"));
}
END_TEST

START_TEST(an_unknown_depth_counts_as_deep)
{
    ck_assert_uint_eq(count_moved(ino_make(7, 4711), 100), 0);
    learn(ino_make(7, 4712), ino_make(7, 4711));
    ck_assert_uint_eq(count_moved(ino_make(7, 4712), 100), 0);
}
END_TEST

START_TEST(a_mounted_subdirectory_counts_from_the_root)
{
    tree.top = path[1];
    tree.top_depth = 1;
    ck_assert_uint_ge(count_moved(path[1], 100), 90);
    ck_assert_uint_ge(count_moved(path[2], 100), 90);
    ck_assert_uint_eq(count_moved(path[3], 100), 0);
    tree.top = path[3];
    tree.top_depth = 3;
    ck_assert_uint_eq(count_moved(path[3], 100), 0);
}
END_TEST

START_TEST(with_one_shard_all_stay_in_their_slot)
{
    tree.n_shards = 1;
    ck_assert_uint_eq(count_moved(ROOT, 100), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("dir_slot");
    TCase *tcase = tcase_create("dir_slot");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase,
                   directories_near_the_root_are_spread_the_others_are_not);
    tcase_add_test(tcase, of_leased_parents_only_the_first_levels_are_spread);
    tcase_add_test(tcase, siblings_are_spread_evenly);
    tcase_add_test(tcase, a_name_has_its_slot_in_each_directory);
    tcase_add_test(tcase, an_unknown_depth_counts_as_deep);
    tcase_add_test(tcase, a_mounted_subdirectory_counts_from_the_root);
    tcase_add_test(tcase, with_one_shard_all_stay_in_their_slot);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

/* Which new directories of a bucket are spread. */
#include <stdio.h>
#include <string.h>

#include <check.h>

#include "tests/run_suite.h"

#include "gateway/store/prefix_load.h"

static struct prefix_load *load;

static void set_up(void)
{
    load = prefix_load_new();
}

static void tear_down(void)
{
    prefix_load_free(load);
}

/* Fill new directories in `parent`, and count those that get `spread`. */
static unsigned fill(uint64_t bucket,
                     const char *parent,
                     unsigned n_directories,
                     unsigned n_files,
                     enum fs_spread spread)
{
    static unsigned serial;
    unsigned n = 0;

    for (unsigned i = 0; i < n_directories; i++) {
        char key[64];

        (void)snprintf(key, sizeof key, "%s%u/file", parent, serial++);
        n += prefix_load_plan(load, bucket, key, strlen(parent)).spread ==
             spread;
        for (unsigned j = 0; j < n_files; j++) {
            prefix_load_add(load, bucket, key);
        }
    }
    return n;
}

START_TEST(only_a_busy_prefix_is_spread)
{
    ck_assert_uint_eq(fill(1, "a/b/c/d/", 1000, 64, FS_SPREAD_ALWAYS), 996);
    ck_assert_uint_eq(fill(1, "quiet/", 50, 5, FS_SPREAD_IF_LARGE), 50);
    ck_assert_uint_eq(fill(2, "a/b/c/d/", 50, 5, FS_SPREAD_NEVER), 50);
}
END_TEST

START_TEST(tiny_directories_stay_and_displace_no_busy_prefix)
{
    ck_assert_uint_eq(fill(1, "logs/", 2, 300, FS_SPREAD_ALWAYS), 1);
    ck_assert_uint_eq(fill(1, "blobs/", 50000, 1, FS_SPREAD_ALWAYS),
                      PREFIX_LOAD_ADVANCE);
    ck_assert_uint_eq(fill(1, "logs/", 2, 300, FS_SPREAD_ALWAYS), 2);
}
END_TEST

START_TEST(each_directory_takes_one_turn)
{
    uint64_t turn = prefix_load_plan(load, 1, "a/b/1", 2).turn;

    ck_assert_uint_eq(prefix_load_plan(load, 1, "a/c/1", 2).turn, turn + 1);
    ck_assert_uint_eq(prefix_load_plan(load, 1, "a/b/c/2", 2).turn, turn);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("prefix_load");
    TCase *tcase = tcase_create("prefix_load");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, only_a_busy_prefix_is_spread);
    tcase_add_test(tcase, tiny_directories_stay_and_displace_no_busy_prefix);
    tcase_add_test(tcase, each_directory_takes_one_turn);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

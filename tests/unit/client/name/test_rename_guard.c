/* The kernel repeats a call only once, so a rename may be refused only once. */
#include <sys/stat.h>

#include <check.h>

#include "common/clock.h"
#include "tests/run_suite.h"

#include "client/name/rename_guard.h"

static struct inode_table *table;
static struct rename_guard *guard;
static struct inode *file;
static struct inode *other;

static enum rename_guard_verdict look_up(const char *name, struct inode *found)
{
    const Gabion__Attr attr = { .mode = S_IFREG, .nlink = 1 };
    const struct rename_guard_lookup lookup = { .thread = 1,
                                                .parent = 1,
                                                .name = name,
                                                .began_ms = clock_mono_ms(),
                                                .inode = found,
                                                .attr = &attr };

    return rename_guard_check(guard, &lookup);
}

#define PASSES(name, found) \
    ck_assert_int_eq(look_up(name, found), RENAME_GUARD_PASS)

/* Another mount has moved the file between the two lookups of a rename. */
static void set_up(void)
{
    ck_assert_int_eq(inode_table_new(1000, 0, &table), 0);
    ck_assert_int_eq(rename_guard_new(table, &guard), 0);
    ck_assert_int_eq(inode_get(table, 7, &file), 0);
    ck_assert_int_eq(inode_get(table, 8, &other), 0);
    PASSES("old", file);
    ck_assert_int_eq(look_up("new", file), RENAME_GUARD_REFUSE);
}

static void tear_down(void)
{
    inode_put(file);
    inode_put(other);
    rename_guard_free(guard);
    inode_table_free(table);
}

/* The bits of `_i` say for which names the kernel first checks a stale entry.
 */
START_TEST(the_repeated_call_is_not_refused)
{
    if ((_i & 1) != 0) {
        PASSES("old", NULL);
    }
    PASSES("old", file);
    if ((_i & 2) != 0) {
        PASSES("new", NULL);
    }
    ck_assert_int_eq(look_up("new", file), RENAME_GUARD_ALIAS);
}
END_TEST

START_TEST(a_later_call_is_refused_again)
{
    PASSES("old", NULL);
    PASSES(_i == 0 ? "old" : "directory", _i == 0 ? NULL : other);
    PASSES("old", file);
    ck_assert_int_eq(look_up("new", file), RENAME_GUARD_REFUSE);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rename_guard");
    TCase *tcase = tcase_create("rename_guard");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, the_repeated_call_is_not_refused, 0, 4);
    tcase_add_loop_test(tcase, a_later_call_is_refused_again, 0, 2);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

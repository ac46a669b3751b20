/* Leased directories and their names, against a plain list. */
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include <check.h>

#include "tests/run_suite.h"

#include "client/lease/leased_dirs.h"

static struct leased_dirs *dirs;
static unsigned n_gone;

static void set_up(void)
{
    ck_assert_int_eq(leased_dirs_new(&dirs), 0);
    leased_dirs_lock(dirs);
    n_gone = 0;
}

static void tear_down(void)
{
    leased_dirs_unlock(dirs);
    leased_dirs_free(dirs);
}

static void put(uint64_t parent, const char *name, uint64_t ino)
{
    const struct leased_name what = { ino, S_IFREG };

    ck_assert_int_eq(leased_dirs_put(dirs, parent, name, &what), 0);
}

static uint64_t find(uint64_t parent, const char *name)
{
    struct leased_name what = { .ino = 0 };
    int rc = leased_dirs_find(dirs, parent, name, &what);

    ck_assert(rc == 0 || rc == -ENOENT);
    ck_assert_int_eq(rc == 0, what.ino != 0);
    return what.ino;
}

static void count_gone(void *context, uint64_t ino)
{
    ck_assert_ptr_eq(context, &n_gone);
    ck_assert(ino == 10 || ino == 11);
    n_gone++;
}

START_TEST(what_is_not_leased_is_elsewhere)
{
    struct leased_name what;

    ck_assert_int_eq(leased_dirs_find(dirs, 1, "a", &what), -EREMOTE);
    ck_assert_int_eq(leased_dirs_add(dirs, 1), 0);
    ck_assert_int_eq(leased_dirs_add(dirs, 1), -EEXIST);
    ck_assert_int_eq(leased_dirs_find(dirs, 1, "a", &what), -ENOENT);
    ck_assert(leased_dirs_remove(dirs, 1, NULL, NULL));
    ck_assert(!leased_dirs_remove(dirs, 1, NULL, NULL));
    ck_assert_int_eq(leased_dirs_find(dirs, 1, "a", &what), -EREMOTE);
}
END_TEST

START_TEST(directories_do_not_share_names)
{
    ck_assert_int_eq(leased_dirs_add(dirs, 1), 0);
    ck_assert_int_eq(leased_dirs_add(dirs, 2), 0);
    put(1, "a", 10);
    put(1, "b", 11);
    put(2, "a", 12);
    ck_assert_uint_eq(find(1, "a"), 10);
    ck_assert_uint_eq(find(2, "a"), 12);
    ck_assert_uint_eq(find(2, "b"), 0);
    put(2, "a", 13); /* another one instead */
    ck_assert_uint_eq(find(2, "a"), 13);
    ck_assert_uint_eq(leased_dirs_count(dirs, 2), 1);
    leased_dirs_unlink(dirs, 2, "a");
    leased_dirs_unlink(dirs, 2, "a");
    ck_assert_uint_eq(find(2, "a"), 0);
    ck_assert(leased_dirs_remove(dirs, 1, count_gone, &n_gone));
    ck_assert_uint_eq(n_gone, 2);
    ck_assert_uint_eq(leased_dirs_total(dirs), 0);
}
END_TEST

#define N_NAMES 20000u

START_TEST(many_names_come_and_go)
{
    char name[16];

    for (uint64_t dir = 1; dir <= 7; dir++) {
        ck_assert_int_eq(leased_dirs_add(dirs, dir), 0);
    }
    for (unsigned i = 0; i < N_NAMES; i++) {
        (void)snprintf(name, sizeof name, "n%u", i / 7);
        put(i % 7 + 1, name, i + 1);
    }
    ck_assert_uint_eq(leased_dirs_total(dirs), N_NAMES);
    for (unsigned i = 0; i < N_NAMES; i += 2) {
        (void)snprintf(name, sizeof name, "n%u", i / 7);
        leased_dirs_unlink(dirs, i % 7 + 1, name);
    }
    for (unsigned i = 0; i < N_NAMES; i++) {
        (void)snprintf(name, sizeof name, "n%u", i / 7);
        ck_assert_uint_eq(find(i % 7 + 1, name), i % 2 == 0 ? 0 : i + 1);
    }
    ck_assert_uint_eq(leased_dirs_oldest(dirs), 1);
    ck_assert(leased_dirs_remove(dirs, 1, NULL, NULL));
    ck_assert_uint_eq(leased_dirs_oldest(dirs), 2);
}
END_TEST

#define PAGE 4096u

/* Serve the planned page of directory 1. Its entries are named after their
 * cookies, 1 to `n`. */
static void serve(const struct leased_scan *scan, unsigned n)
{
    static Gabion__DirEntry entries[PAGE];
    static Gabion__DirEntry *list[PAGE];
    static char names[PAGE][16];
    Gabion__ReadDirReply page = { .entry = list };
    unsigned cookie = (unsigned)scan->after + 1;

    for (; cookie <= n && page.n_entry < PAGE; cookie++) {
        size_t i = page.n_entry++;
        int length = snprintf(names[i], sizeof names[i], "%u", cookie);

        entries[i] =
            (Gabion__DirEntry){ .name = { (size_t)length, (uint8_t *)names[i] },
                                .ino = cookie,
                                .cookie = cookie,
                                .mode = S_IFREG };
        list[i] = &entries[i];
    }
    page.end = cookie > n;
    leased_dirs_add_page(dirs, scan, &page);
}

static void scan_all(unsigned n)
{
    struct leased_scan scan;

    for (unsigned i = 0; leased_dirs_plan_scan(dirs, 1, &scan); i++) {
        ck_assert_uint_le(i, n / PAGE + 1);
        serve(&scan, n);
    }
}

/* How many of the names `first` to `last` leased_dirs_find() answers with `rc`.
 */
static unsigned count_found(unsigned first, unsigned last, int rc)
{
    unsigned n = 0;

    for (unsigned i = first; i <= last; i++) {
        struct leased_name what;
        char name[16];

        (void)snprintf(name, sizeof name, "%u", i);
        n += leased_dirs_find(dirs, 1, name, &what) == rc;
    }
    return n;
}

START_TEST(a_huge_directory_is_known_in_part_and_loaded_as_it_is_emptied)
{
    const unsigned n = LEASED_DIR_NAMES_MAX * 3 / 2;

    ck_assert_int_eq(leased_dirs_add_unscanned(dirs, 1, n), 0);
    ck_assert_uint_eq(count_found(n + 1, n + 10, -EREMOTE), 10);
    scan_all(n);
    ck_assert(!leased_dirs_is_complete(dirs, 1));
    ck_assert_uint_lt(leased_dirs_total(dirs), LEASED_DIR_NAMES_MAX + PAGE);
    ck_assert_uint_eq(count_found(1, n, -ENOENT), 0);
    ck_assert_uint_ge(count_found(n + 1, n + 10000, -ENOENT), 9950);
    for (unsigned i = 1; i <= LEASED_DIR_NAMES_MAX; i++) {
        char name[16];

        (void)snprintf(name, sizeof name, "%u", i);
        leased_dirs_unlink(dirs, 1, name);
    }
    scan_all(n);
    ck_assert(leased_dirs_is_complete(dirs, 1));
    ck_assert_uint_eq(count_found(1, n, 0), n - LEASED_DIR_NAMES_MAX);
    ck_assert_uint_eq(leased_dirs_total(dirs), n - LEASED_DIR_NAMES_MAX);
}
END_TEST

START_TEST(a_late_page_undoes_no_change)
{
    struct leased_scan scan;

    ck_assert_int_eq(leased_dirs_add_unscanned(dirs, 1, 3), 0);
    ck_assert(leased_dirs_plan_scan(dirs, 1, &scan));
    leased_dirs_unlink(dirs, 1, "2");
    serve(&scan, 3);
    ck_assert_uint_eq(count_found(2, 2, 0), 0);

    ck_assert(leased_dirs_remove(dirs, 1, NULL, NULL));
    ck_assert_int_eq(leased_dirs_add_unscanned(dirs, 1, 4), 0);
    serve(&scan, 3); /* from before this lease */
    ck_assert_uint_eq(count_found(1, 4, -EREMOTE), 4);

    ck_assert(leased_dirs_plan_scan(dirs, 1, &scan));
    put(1, "3", 77);
    serve(&scan, 4);
    ck_assert_uint_eq(find(1, "3"), 77);
}
END_TEST

static bool answer(uint64_t version,
                   const char *name,
                   uint64_t ino,
                   const char *next)
{
    struct name_answer reply = { .what = { ino, S_IFREG } };

    (void)snprintf(reply.name, sizeof reply.name, "%s", name);
    (void)snprintf(reply.next, sizeof reply.next, "%s", next);
    return leased_dirs_add_answer(dirs, 1, version, &reply);
}

START_TEST(answers_follow_own_changes_and_end_with_the_lease)
{
    uint64_t version;

    ck_assert_int_eq(leased_dirs_add_unscanned(dirs, 1, 100000), 0);
    version = leased_dirs_version(dirs, 1);
    ck_assert(answer(version, "10", 77, "10"));
    ck_assert(answer(version, "20", 0, "30"));
    ck_assert(answer(version, "90", 0, ""));
    ck_assert_uint_eq(find(1, "10"), 77);
    ck_assert_uint_eq(count_found(11, 19, -EREMOTE), 9);
    ck_assert_uint_eq(count_found(20, 29, -ENOENT), 10);
    ck_assert_uint_eq(count_found(30, 89, -EREMOTE), 60);
    ck_assert_uint_eq(count_found(90, 99, -ENOENT), 10);

    put(1, "25", 78);
    ck_assert_uint_eq(find(1, "25"), 78);
    put(1, "10", 79);
    ck_assert_uint_eq(find(1, "10"), 79);
    leased_dirs_unlink(dirs, 1, "10");
    ck_assert_uint_eq(count_found(10, 10, -ENOENT), 1);
    ck_assert(!answer(version, "10", 77, "10")); /* from before the removal */

    ck_assert(leased_dirs_remove(dirs, 1, NULL, NULL));
    ck_assert_int_eq(leased_dirs_add_unscanned(dirs, 1, 100000), 0);
    ck_assert(!answer(version, "20", 0, "30"));
    ck_assert_uint_eq(count_found(10, 99, -EREMOTE), 90);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("own_dirs");
    TCase *tcase = tcase_create("own_dirs");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, what_is_not_leased_is_elsewhere);
    tcase_add_test(tcase, directories_do_not_share_names);
    tcase_add_test(tcase, many_names_come_and_go);
    tcase_add_test(
        tcase, a_huge_directory_is_known_in_part_and_loaded_as_it_is_emptied);
    tcase_add_test(tcase, a_late_page_undoes_no_change);
    tcase_add_test(tcase, answers_follow_own_changes_and_end_with_the_lease);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

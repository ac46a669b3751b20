#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "tests/run_suite.h"

#include "client/inode/dir_cache.h"

#define DIRECTORY UINT64_C(100)
#define ROOM      (1u << 20)

static struct inode_table *inodes;
static struct dir_cache *ahead;

static void setup(void)
{
    ck_assert_int_eq(inode_table_new(1000, 1, &inodes), 0);
    ck_assert_int_eq(dir_cache_new(inodes, ROOM, &ahead), 0);
    inode_table_renew(inodes, 0, INT64_MAX);
}

static void teardown(void)
{
    dir_cache_free(ahead);
    inode_table_free(inodes);
}

/* Entries "f0", "f1"... from the `first` on, whose inodes follow the
 * directory's. */
static struct dir_page *page_of(unsigned first, unsigned n, bool end)
{
    Gabion__ReadDirRequest query = GABION__READ_DIR_REQUEST__INIT;
    Gabion__ReadDirReply *reply = malloc(sizeof *reply);
    struct dir_page *page;

    ck_assert_ptr_nonnull(reply);
    gabion__read_dir_reply__init(reply);
    query.after = first;
    reply->end = end;
    reply->is_shared = true;
    reply->n_entry = n;
    reply->entry = calloc(n + 1, sizeof(Gabion__DirEntry *));
    ck_assert_ptr_nonnull(reply->entry);
    for (unsigned i = first; i < first + n; i++) {
        Gabion__DirEntry *entry = malloc(sizeof *entry);

        ck_assert_ptr_nonnull(entry);
        gabion__dir_entry__init(entry);
        entry->name.data = malloc(16);
        ck_assert_ptr_nonnull(entry->name.data);
        entry->name.len =
            (size_t)snprintf((char *)entry->name.data, 16, "f%u", i);
        entry->ino = DIRECTORY + 1 + i;
        entry->mode = S_IFREG;
        entry->attr = malloc(sizeof *entry->attr);
        ck_assert_ptr_nonnull(entry->attr);
        gabion__attr__init(entry->attr);
        entry->attr->ino = entry->ino;
        entry->attr->size = i;
        entry->attr->mode = S_IFREG;
        entry->attr->is_shared = true;
        entry->cookie = i + 1;
        reply->entry[i - first] = entry;
    }
    ck_assert_int_eq(
        dir_page_new(&query, reply, inode_table_now(inodes), &page), 0);
    return page;
}

static void put(struct dir_page *page)
{
    dir_cache_put(ahead, DIRECTORY, page);
    dir_page_unref(page);
}

/* As dir_cache_find(). Errors also: -ENODATA the attributes are not known */
static int find(const char *name, uint64_t ino)
{
    struct dir_page *page;
    int rc = dir_cache_find(ahead, DIRECTORY, name, ino, &page);

    if (rc == 0) {
        const Gabion__DirEntry *entry = dir_page_find(page, name);

        ck_assert_uint_eq(entry->attr->size, strtoul(name + 1, NULL, 10));
        rc = dir_page_has_attr(page, entry, inodes) ? 0 : -ENODATA;
        dir_page_unref(page);
    }
    return rc;
}

static bool can_read(uint64_t after)
{
    struct dir_page *page = dir_cache_read(ahead, DIRECTORY, after);

    dir_page_unref(page);
    return page != NULL;
}

/* How many of `n` new directories are fetched with the first question about
 * them, when nothing else is ever asked. */
static unsigned n_guessed(unsigned n)
{
    static uint64_t last = DIRECTORY;
    unsigned n_wanted = 0;

    for (unsigned i = 0; i < n; i++) {
        n_wanted += dir_cache_should_prefetch(ahead, ++last, DIR_CACHE_ATTR);
    }
    return n_wanted;
}

static void change_here(struct inode_table *table, uint64_t ino)
{
    struct inode_change change;

    inode_change_begin(table, ino, &change);
    inode_change_end(&change, NULL);
}

START_TEST(the_first_question_fetches_a_directory_as_long_as_that_pays)
{
    unsigned n = n_guessed(1000);

    ck_assert(n > 1 && n < 100);
    ck_assert(!dir_cache_should_prefetch(ahead, DIRECTORY, DIR_CACHE_NAME));
    while (!dir_cache_should_prefetch(ahead, DIRECTORY, DIR_CACHE_NAME)) {
    }
    put(page_of(0, 3, true));
    ck_assert_uint_eq(n_guessed(10), 0);
    ck_assert_int_eq(find("f1", 0), 0);
    ck_assert_uint_gt(n_guessed(10), 1);
}
END_TEST

START_TEST(every_entry_is_answered_in_any_order)
{
    put(page_of(0, 100, true));
    for (unsigned i = 0; i < 100; i++) {
        char name[16];

        (void)snprintf(name, sizeof name, "f%u", i * 37 % 100);
        ck_assert_int_eq(find(name, 0), 0);
    }
    ck_assert_int_eq(find("f100", 0), -ENOENT);
    ck_assert_int_eq(find("f", 0), -ENOENT);
    put(page_of(0, 0, true));
    ck_assert_int_eq(find("f0", 0), -ENOENT);
}
END_TEST

START_TEST(what_any_mount_has_changed_is_not_answered)
{
    void (*const changes[])(struct inode_table *, uint64_t) = { change_here,
                                                                inode_recall };

    for (size_t i = 0; i < 2; i++) {
        put(page_of(0, 3, true));
        changes[i](inodes, DIRECTORY + 2);
        ck_assert_int_eq(find("f1", 0), -ENODATA);
        ck_assert_int_eq(find("f0", 0), 0);
        ck_assert(can_read(0));
        changes[i](inodes, DIRECTORY);
        ck_assert_int_eq(find("f0", 0), -EREMOTE);
        ck_assert_int_eq(find("f3", 0), -EREMOTE);
        ck_assert(!can_read(0));
        ck_assert_int_eq(find("f0", DIRECTORY + 1), 0);
        ck_assert_int_eq(find("f0", DIRECTORY + 9), -EREMOTE);
    }
}
END_TEST

START_TEST(nothing_is_answered_without_a_lease)
{
    struct dir_page *page = page_of(0, 3, true);

    page->reply->is_shared = false;
    put(page);
    ck_assert_int_eq(find("f0", 0), -EREMOTE);
    page = page_of(0, 3, true);
    page->reply->entry[0]->attr->is_shared = false;
    put(page);
    ck_assert_int_eq(find("f0", 0), -ENODATA);
    inode_table_renew(inodes, 0, 0);
    ck_assert_int_eq(find("f1", 0), -EREMOTE);
}
END_TEST

START_TEST(a_name_is_absent_only_if_all_pages_are_there)
{
    put(page_of(0, 2, false));
    ck_assert_int_eq(find("f2", 0), -EREMOTE);
    ck_assert(!dir_cache_should_prefetch(ahead, DIRECTORY, DIR_CACHE_NAME));
    put(page_of(2, 2, true));
    ck_assert(find("f0", 0) == 0 && find("f3", 0) == 0 && can_read(2));
    ck_assert_int_eq(find("f4", 0), -ENOENT);
    put(page_of(0, 2, false));
    put(page_of(3, 1, true));
    ck_assert_int_eq(find("f2", 0), -EREMOTE);
    for (unsigned i = 0; i <= DIR_CACHE_PAGES; i++) {
        put(page_of(i, 1, i == DIR_CACHE_PAGES));
    }
    ck_assert_int_eq(find("f0", 0), -EREMOTE);
    ck_assert_int_eq(find("f1", 0), 0);
}
END_TEST

START_TEST(a_listing_resumes_within_a_page)
{
    put(page_of(2, 3, false));
    ck_assert(!can_read(1) && can_read(2) && can_read(4) && !can_read(5));
    put(page_of(5, 2, true));
    ck_assert(can_read(5) && can_read(6) && can_read(7));
}
END_TEST

START_TEST(neighbours_begin_behind_the_file)
{
    uint64_t inos[4];

    put(page_of(0, 4, true));
    ck_assert_uint_eq(
        dir_cache_neighbours(ahead, DIRECTORY, DIRECTORY + 3, 4, inos),
        2); /* the first is empty */
    ck_assert(inos[0] == DIRECTORY + 4 && inos[1] == DIRECTORY + 2);
    ck_assert_uint_eq(dir_cache_neighbours(ahead, DIRECTORY, 1, 4, inos), 0);
}
END_TEST

START_TEST(directories_that_are_not_used_are_pushed_out)
{
    put(page_of(0, 1, true));
    for (unsigned i = 0; i < 20; i++) {
        (void)n_guessed(1000);
        ck_assert_int_eq(find("f0", 0), 0);
    }
    (void)n_guessed(20000);
    ck_assert_int_eq(find("f0", 0), -EREMOTE);
}
END_TEST

/* A change by this mount that adds the name, unless that is NULL. */
static void change_and_note(const char *added)
{
    struct inode_change change;

    inode_change_begin(inodes, DIRECTORY, &change);
    inode_change_end(&change, NULL);
    dir_cache_note_change(ahead, DIRECTORY, &change, added);
}

START_TEST(names_stay_absent_while_this_mount_records_its_changes)
{
    put(page_of(0, 3, true));
    change_and_note("new");
    change_and_note(NULL);
    change_and_note("newer");
    ck_assert_int_eq(find("other", 0), -ENOENT);
    ck_assert_int_eq(find("new", 0), -EREMOTE);
    ck_assert_int_eq(find("newer", 0), -EREMOTE);
    ck_assert_int_eq(find("f1", 0), -EREMOTE);
    ck_assert(!can_read(0));
}
END_TEST

/* `_i` selects what happens between two recorded changes. */
START_TEST(no_name_is_absent_after_an_unknown_change)
{
    struct inode_change unknown;

    put(page_of(0, 3, true));
    change_and_note("new");
    if (_i == 0) {
        inode_recall(inodes, DIRECTORY);
    } else {
        inode_change_begin(inodes, DIRECTORY, &unknown);
        if (_i == 2) {
            change_and_note("overlapping");
        }
        inode_change_end(&unknown, NULL);
    }
    change_and_note("newer");
    ck_assert_int_eq(find("other", 0), -EREMOTE);
}
END_TEST

static unsigned misses_until_fetch(void)
{
    unsigned n = 1;

    while (dir_cache_should_continue(ahead, DIRECTORY, false) == 0) {
        ck_assert_uint_lt(n++, 1000);
    }
    return n;
}

START_TEST(scattered_lookups_in_a_huge_directory_fetch_few_pages)
{
    unsigned usual;

    put(page_of(0, 10, false));
    usual = misses_until_fetch();
    for (unsigned i = 1; i < DIR_CACHE_PAGES; i++) {
        put(page_of(10 * i, 10, false));
    }
    ck_assert_uint_gt(misses_until_fetch(), 4 * usual);
    for (unsigned i = 0; i < usual; i++) {
        struct dir_page *page;

        ck_assert_int_eq(dir_cache_find(ahead, DIRECTORY, "f5", 0, &page), 0);
        dir_page_unref(page);
    }
    ck_assert_uint_eq(misses_until_fetch(), usual);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("dir_ahead");
    TCase *tcase = tcase_create("dir_ahead");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase,
                   the_first_question_fetches_a_directory_as_long_as_that_pays);
    tcase_add_test(tcase, every_entry_is_answered_in_any_order);
    tcase_add_test(tcase, what_any_mount_has_changed_is_not_answered);
    tcase_add_test(tcase, nothing_is_answered_without_a_lease);
    tcase_add_test(tcase, a_name_is_absent_only_if_all_pages_are_there);
    tcase_add_test(tcase,
                   names_stay_absent_while_this_mount_records_its_changes);
    tcase_add_loop_test(tcase, no_name_is_absent_after_an_unknown_change, 0, 3);
    tcase_add_test(tcase, a_listing_resumes_within_a_page);
    tcase_add_test(tcase, neighbours_begin_behind_the_file);
    tcase_add_test(tcase, directories_that_are_not_used_are_pushed_out);
    tcase_add_test(tcase,
                   scattered_lookups_in_a_huge_directory_fetch_few_pages);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

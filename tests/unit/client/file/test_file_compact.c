/* Small synced writes go inline, and are folded into objects. */
#include <errno.h>
#include <string.h>

#include <check.h>

#include "tests/lib/file_fixture.h"
#include "tests/run_suite.h"

#define PAGE 4096u
#define SIZE (4 * MIB)

/* Pages that make an open file be folded. */
#define PAGES_MANY (MIB / PAGE)

/* A large file, of zeros. */
static struct file *new_database(void)
{
    struct file *file = create_file(INO);

    memset(buffer, 0, SIZE);
    ck_assert_int_eq(file_write(file, 0, SIZE, buffer, false), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    return file;
}

/* Write and sync every other page, `n` times. */
static void sync_pages(struct file *file, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        ck_assert_int_eq(write_at(file, 2 * i * PAGE, PAGE), 0);
        ck_assert_int_eq(file_fsync(file), 0);
    }
}

/* Another mount finds them after a loss of power. */
static void check_pages(unsigned n)
{
    struct file *other = open_in(file_fake_second_store(fake), INO);

    file_fake_restart_all(fake, true);
    for (unsigned i = 0; i < n; i++) {
        ck_assert_msg(reads_back(other, 2 * i * PAGE, PAGE), "page %u", 2 * i);
    }
    file_put(other);
}

START_TEST(a_few_pages_cost_one_commit_and_no_block)
{
    struct file *file = new_database();
    struct file_fake_counts before = counts_now();

    ck_assert_int_eq(write_at(file, 0, 5 * PAGE), 0);
    ck_assert_int_eq(write_at(file, 6 * PAGE, PAGE), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert_uint_eq(counts_now().n_commits, before.n_commits + 1);
    ck_assert_uint_eq(counts_now().n_puts, before.n_puts);
    ck_assert_uint_eq(counts_now().n_block_syncs, before.n_block_syncs);
    ck_assert(reads_back(file, 0, 5 * PAGE));
    check_pages(4);
    file_put(file);
}
END_TEST

START_TEST(many_are_packed_by_one_request_and_leave_the_layout)
{
    struct file *file = new_database();
    struct file_fake_counts before = counts_now();

    sync_pages(file, PAGES_MANY);
    ck_assert_uint_eq(counts_now().inline_size, 0);
    ck_assert_uint_eq(counts_now().n_packs, 1);
    ck_assert_uint_eq(counts_now().n_layouts, before.n_layouts);
    for (unsigned i = 0; i < PAGES_MANY; i++) {
        ck_assert(reads_back(file, 2 * i * PAGE, PAGE));
    }
    ck_assert_uint_eq(counts_now().n_layouts, before.n_layouts + 2);
    check_pages(PAGES_MANY);
    file_put(file);
}
END_TEST

START_TEST(a_closed_file_keeps_no_more_inline_than_a_small_one)
{
    struct file *file = new_database();
    int64_t mtime_ns;

    sync_pages(file, 4);
    file_compact(file, true);
    ck_assert_uint_eq(counts_now().inline_size, FILE_INLINE_MAX);
    sync_pages(file, 5);
    mtime_ns = shard_attr(INO).mtime_ns;
    file_compact(file, true);
    ck_assert_uint_eq(counts_now().inline_size, 0);
    ck_assert_int_eq(shard_attr(INO).mtime_ns, mtime_ns);
    check_pages(5);
    file_put(file);
}
END_TEST

/* Also if its change is taken for a truncation of this mount's. */
START_TEST(a_fold_replaces_nothing_that_another_mount_has_written)
{
    struct file *file = new_database();
    struct file *other;
    size_t got;

    sync_pages(file, 8);
    other = open_in(file_fake_second_store(fake), INO);
    ck_assert_int_eq(file_write(other, 0, 5, (const uint8_t *)"newer", false),
                     0);
    ck_assert_int_eq(write_at(other, SIZE, 1), 0);
    ck_assert_int_eq(file_flush(other), 0);
    file_put(other);
    if (_i == 1) {
        ck_assert_int_eq(file_truncate(file, SIZE + 1, 1), 0);
    }
    file_compact(file, true);
    file_put(file);

    file = open_file(INO);
    ck_assert_int_eq(file_read(file, 0, 5, buffer, &got), 0);
    ck_assert_mem_eq(buffer, "newer", 5);
    file_put(file);
}
END_TEST

/* As if the mount died before its request, or after it. */
START_TEST(the_next_mount_folds_what_is_left)
{
    struct file *file = new_database();

    sync_pages(file, 8);
    if (_i == 1) {
        file_compact(file, true);
    }
    file_put(file);
    check_pages(8);

    file = open_in(file_fake_second_store(fake), INO);
    sync_pages(file, 1);
    file_compact(file, true);
    ck_assert_uint_le(counts_now().inline_size, PAGE);
    file_put(file);
    check_pages(8);
}
END_TEST

START_TEST(full_nodes_do_not_fill_the_shard)
{
    struct file *file = new_database();

    file_fake_set_all(fake, FAKE_NOSPC);
    sync_pages(file, PAGES_MANY);
    ck_assert_int_eq(write_at(file, PAGE, PAGE), 0);
    ck_assert_int_eq(file_fsync(file), -ENOSPC);
    ck_assert_uint_eq(counts_now().inline_size, MIB);
    file_fake_set_all(fake, FAKE_OK);
    ck_assert_int_eq(file_fsync(file), 0);
    check_pages(PAGES_MANY);
    file_put(file);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("file_fold");
    TCase *tcase = new_case(suite, "folding", setup);

    tcase_add_test(tcase, a_few_pages_cost_one_commit_and_no_block);
    tcase_add_test(tcase, many_are_packed_by_one_request_and_leave_the_layout);
    tcase_add_test(tcase, a_closed_file_keeps_no_more_inline_than_a_small_one);
    tcase_add_loop_test(
        tcase, a_fold_replaces_nothing_that_another_mount_has_written, 0, 2);
    tcase_add_loop_test(tcase, the_next_mount_folds_what_is_left, 0, 2);
    tcase_add_test(tcase, full_nodes_do_not_fill_the_shard);
    return run_suite(suite);
}

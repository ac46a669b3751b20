/* What an fsync costs while other programs of the mount write and close files.
 * Also what a commit leaves behind. */
#include <errno.h>

#include "tests/lib/file_fixture.h"
#include "tests/run_suite.h"

constexpr size_t PAGE = (size_t)4 * KIB;

static struct file *make_database(void)
{
    struct file *file = create_file(INO);

    ck_assert_int_eq(write_at(file, 0, MIB), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    return file;
}

static void unpack(unsigned number, size_t size)
{
    struct file *file = create_file(INO + number);

    ck_assert_int_eq(write_at(file, 0, size), 0);
    ck_assert_int_eq(file_close(file), 0);
    file_put(file);
}

/* Commit everything, as an fsync does first. Returns the number of files. */
static uint64_t commit_backlog(void)
{
    uint64_t before = counts_now().n_files_committed;

    ck_assert_int_eq(file_store_commit(file_fake_store(fake), UINT32_MAX), 0);
    return counts_now().n_files_committed - before;
}

START_TEST(a_synced_page_goes_inline_with_the_closed_files)
{
    struct file *database = make_database();
    uint64_t n_commits;

    unpack(1, 200000);
    n_commits = counts_now().n_commits;
    ck_assert_int_eq(write_at(database, 9 * PAGE, PAGE), 0);
    file_expect_sync(database);
    (void)commit_backlog();
    ck_assert_int_eq(file_fsync(database), 0);
    ck_assert_uint_eq(counts_now().n_commits, n_commits + 1);
    ck_assert_uint_eq(counts_now().inline_size, PAGE);
    ck_assert(reads_back(database, 9 * PAGE, PAGE));
    file_put(database);
}
END_TEST

START_TEST(recurring_syncs_keep_the_backlog_short)
{
    static const struct {
        size_t size;
        unsigned n_files;
        unsigned n_left_max;
    } copies[] = { { 200000, 6, 3 }, { 100, 100, 63 } };
    struct file *database = make_database();

    for (unsigned i = 1; i <= copies[_i].n_files; i++) {
        file_expect_sync(database);
        unpack(i, copies[_i].size);
    }
    ck_assert_uint_le(commit_backlog(), copies[_i].n_left_max);
    file_put(database);
}
END_TEST

START_TEST(a_single_sync_does_not_slow_a_copy_down)
{
    struct file *database = make_database();

    unpack(1, 100);
    file_expect_sync(database);
    for (unsigned i = 2; i <= 100; i++) {
        unpack(i, 100);
    }
    ck_assert_uint_eq(commit_backlog(), 100);
    file_put(database);
}
END_TEST

/* Quotas must count it, also once commits omit the file. */
START_TEST(a_commit_reports_the_growth_that_it_leaves_behind)
{
    struct file_store *store = file_fake_store(fake);
    struct file *file = create_file(INO);
    uint64_t growth;

    ck_assert_int_eq(write_at(file, 0, 100), 0);
    ck_assert_int_eq(file_store_commit_all(store, &growth), 0);
    ck_assert_uint_eq(growth, 0);
    ck_assert_int_eq(write_at(file, 50, 300), 0);
    file_fake_fail_commits(fake, 1000, -ENOSPC, false);
    for (unsigned i = 0; i < 3; i++) {
        (void)!file_store_commit_all(store, &growth);
        ck_assert_uint_eq(growth, 250);
    }
    file_fake_fail_commits(fake, 0, 0, false);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_int_eq(file_store_commit_all(store, &growth), 0);
    ck_assert_uint_eq(growth, 0);
    file_put(file);
}
END_TEST

/* In the first case the data fills a hole, and in the second it leaves one. */
START_TEST(the_growth_of_a_sparse_file_is_its_new_data)
{
    struct file *file = create_file(INO);
    uint64_t growth;

    ck_assert_int_eq(write_at(file, 1000, 100), 0);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_int_eq(write_at(file, _i == 0 ? 0 : 2000, 300), 0);
    file_fake_fail_commits(fake, 1000, -ENOSPC, false);
    ck_assert_int_eq(file_store_commit_all(file_fake_store(fake), &growth),
                     -ENOSPC);
    ck_assert_uint_eq(growth, 300);
    file_fake_fail_commits(fake, 0, 0, false);
    ck_assert_int_eq(file_flush(file), 0);
    file_put(file);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("file_backlog");
    TCase *tcase = new_case(suite, "backlog", setup_without_writeback);

    tcase_add_test(tcase, a_synced_page_goes_inline_with_the_closed_files);
    tcase_add_loop_test(tcase, recurring_syncs_keep_the_backlog_short, 0, 2);
    tcase_add_test(tcase, a_single_sync_does_not_slow_a_copy_down);
    tcase_add_test(tcase, a_commit_reports_the_growth_that_it_leaves_behind);
    tcase_add_loop_test(tcase, the_growth_of_a_sparse_file_is_its_new_data, 0,
                        2);
    return run_suite(suite);
}

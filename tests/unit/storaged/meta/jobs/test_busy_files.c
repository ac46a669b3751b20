/* When and where a file that is never idle is compacted. */
#include <check.h>

#include "storaged/meta/jobs/busy_files.h"
#include "tests/run_suite.h"

constexpr int PERIOD_MS = 1000;
constexpr uint64_t MIB = UINT64_C(1) << 20;
constexpr uint64_t NOT_DUE = UINT64_MAX;

static struct busy_files files;
static struct meta_rewrite_item note = { .ino = 7 };

static void teardown(void)
{
    busy_files_close(&files);
}

/* One scan that finds the file with this size. Returns the offset from which
 * it is due. */
static uint64_t scan(int64_t now_ms, uint64_t size)
{
    uint64_t offset;
    bool is_due;

    note.size = size;
    is_due = busy_files_visit(&files, &note, now_ms, PERIOD_MS, &offset);
    busy_files_end_scan(&files);
    return is_due ? offset : NOT_DUE;
}

START_TEST(only_the_growth_is_due_once_per_period)
{
    ck_assert_uint_eq(scan(0, MIB), NOT_DUE);
    ck_assert_uint_eq(scan(999, 2 * MIB), NOT_DUE);
    ck_assert_uint_eq(scan(1000, 3 * MIB), 0);
    busy_files_advance(&files, &note);
    ck_assert_uint_eq(scan(1999, 4 * MIB), NOT_DUE);
    ck_assert_uint_eq(scan(2000, 5 * MIB), 3 * MIB - META_FRAGMENT_MAX);
    /* That compaction has failed. */
    ck_assert_uint_eq(scan(3000, 6 * MIB), 3 * MIB - META_FRAGMENT_MAX);
}
END_TEST

START_TEST(a_file_that_is_only_overwritten_has_no_growth_due)
{
    for (int64_t now_ms = 0; now_ms < 5000; now_ms += PERIOD_MS) {
        ck_assert_uint_eq(scan(now_ms, MIB), NOT_DUE);
    }
}
END_TEST

START_TEST(a_sweep_continues_and_is_repeated_only_for_new_fragments)
{
    (void)scan(0, MIB);
    ck_assert_ptr_null(busy_files_sweep(&files, note.ino));
    (void)scan(1000, MIB);
    *busy_files_sweep(&files, note.ino) += 100;
    (void)scan(2000, MIB);
    ck_assert_uint_eq(*busy_files_sweep(&files, note.ino), 100);
    *busy_files_sweep(&files, note.ino) = UINT64_MAX;
    (void)scan(3000, MIB);
    note.mark++;
    (void)scan(3999, MIB);
    ck_assert_ptr_null(busy_files_sweep(&files, note.ino));
    (void)scan(4000, MIB);
    ck_assert_uint_eq(*busy_files_sweep(&files, note.ino), 0);
}
END_TEST

START_TEST(a_truncated_file_is_due_from_its_start)
{
    (void)scan(0, MIB);
    ck_assert_uint_eq(scan(1000, 3 * MIB), 0);
    busy_files_advance(&files, &note);
    ck_assert_uint_eq(scan(1500, 100), NOT_DUE);
    ck_assert_uint_eq(scan(2000, 4 * MIB), 0);
}
END_TEST

START_TEST(a_file_that_a_scan_omits_is_forgotten)
{
    (void)scan(0, MIB);
    busy_files_end_scan(&files);
    ck_assert_uint_eq(files.by_ino.n_entries, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("busy_files");
    TCase *tcase = tcase_create("busy_files");

    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_test(tcase, only_the_growth_is_due_once_per_period);
    tcase_add_test(tcase, a_file_that_is_only_overwritten_has_no_growth_due);
    tcase_add_test(tcase, a_truncated_file_is_due_from_its_start);
    tcase_add_test(tcase, a_file_that_a_scan_omits_is_forgotten);
    tcase_add_test(tcase,
                   a_sweep_continues_and_is_repeated_only_for_new_fragments);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

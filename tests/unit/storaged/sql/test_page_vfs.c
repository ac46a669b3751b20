/* Page checksums, the seal, and the conversion of databases without them. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>

#include "storaged/convert/page_convert.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/meta_sql.h"
#include "storaged/sql/page_format.h"
#include "storaged/sql/page_scrub.h"
#include "storaged/sql/page_seal.h"
#include "storaged/sql/page_vfs.h"
#include "storaged/sql/page_watch.h"
#include "tests/lib/file_damage.h"
#include "tests/run_suite.h"

/* Two tables with a row per page. Every update changes all rows of one. */
constexpr int64_t ROWS = 20;
#define TABLE(name)                                                       \
    "CREATE TABLE " name "(v, filling); WITH RECURSIVE n(i) AS (SELECT 1" \
    " UNION ALL SELECT i + 1 FROM n WHERE i < 20) INSERT INTO " name      \
    " SELECT 0, randomblob(3000) FROM n;"
#define SCHEMA TABLE("cold") TABLE("hot")
#define SUM    "SELECT (SELECT sum(v) FROM cold) + (SELECT sum(v) FROM hot)"

constexpr unsigned COLD_PAGE = 5;

static char directory[32];
static char path[64];
static char wal[64];
static struct page_watch *watch;
static unsigned n_reports;
static struct meta_sql writer;

static int directory_error;

int __real_fd_sync_parent(const char *name);
int __wrap_fd_sync_parent(const char *name);

int __wrap_fd_sync_parent(const char *name)
{
    return directory_error != 0 ? directory_error : __real_fd_sync_parent(name);
}

static void count_report(void *, const char *why)
{
    ck_assert_str_ne(why, "");
    n_reports++;
}

static void setup(void)
{
    (void)snprintf(directory, sizeof directory, "/tmp/gabion-pages-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(directory));
    (void)snprintf(path, sizeof path, "%s/db", directory);
    (void)snprintf(wal, sizeof wal, "%s/db-wal", directory);
    ck_assert_int_eq(meta_create(path, "database", SCHEMA, nullptr), 0);
    ck_assert_int_eq(page_watch_new(path, count_report, nullptr, &watch), 0);
    n_reports = 0;
}

static void teardown(void)
{
    meta_sql_close(&writer);
    page_watch_free(watch);
    file_damage_run("rm -r %s", directory);
}

static void open_writer(const char *vfs)
{
    ck_assert_int_eq(meta_sql_open(path, vfs, 64, &writer, nullptr), 0);
    ck_assert_int_eq(meta_sql_exec(&writer, "PRAGMA synchronous=FULL"), 0);
}

static void run(const char *text)
{
    ck_assert_int_eq(meta_sql_exec(&writer, text), 0);
}

/* The sum as a new connection reads it, or a negative errno. */
static int64_t read_sum(void)
{
    struct meta_sql sql = { 0 };
    int64_t sum = 0;
    int rc = meta_sql_open(path, nullptr, 64, &sql, nullptr);

    if (rc == 0) {
        rc = meta_sql_integer(&sql, SUM, &sum);
    }
    meta_sql_close(&sql);
    return rc != 0 ? rc : sum;
}

/* Leave `cold` in the main file and `hot` in the log, and keep an older copy of
 * both files. Returns the sum. */
static int64_t write_history(void)
{
    open_writer(page_vfs_name(PAGE_VFS_DURABLE));
    file_damage_keep(path);
    run("UPDATE cold SET v = 1; PRAGMA wal_checkpoint; UPDATE hot SET v = 1");
    file_damage_keep(wal);
    run("UPDATE hot SET v = 2");
    return 3 * ROWS;
}

/* Run `work` in a process that is killed afterwards. */
static void crash_after(int64_t (*work)(void))
{
    pid_t child = fork();
    int status;

    if (child == 0) {
        (void)work();
        (void)raise(SIGKILL);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert(WIFSIGNALED(status));
}

/* Case `i` is a kind of damage to the main file or to the log's last commit. */
static void damage(int i)
{
    if (i < N_DAMAGES) {
        file_damage(path, i, page_offset(COLD_PAGE));
    } else {
        file_damage(wal, i - N_DAMAGES, page_frame_offset(ROWS + 5) + 100);
    }
}

START_TEST(nothing_is_committed_to_a_log_whose_name_is_not_durable)
{
    int rc;

    directory_error = -EIO;
    rc = meta_sql_open(path, nullptr, 64, &writer, nullptr);
    rc = rc != 0 ? rc : meta_sql_exec(&writer, "UPDATE hot SET v = 1");
    directory_error = 0;
    ck_assert_int_eq(rc, -EIO);
}
END_TEST

START_TEST(intact_files_pass_after_a_crash_and_after_a_close)
{
    crash_after(write_history);
    ck_assert_int_eq(page_scrub_closed(path), 0);
    ck_assert_int_eq(read_sum(), 3 * ROWS);
    ck_assert_int_eq(access(wal, F_OK), -1);
    ck_assert_int_eq(page_scrub_closed(path), 0);
    ck_assert_int_eq(read_sum(), 3 * ROWS);
    ck_assert_uint_eq(n_reports, 0);
}
END_TEST

START_TEST(damage_after_a_crash_is_never_read)
{
    crash_after(write_history);
    damage(_i);
    ck_assert_int_lt(read_sum(), 0);
    ck_assert_int_eq(page_scrub_closed(path),
                     _i == DAMAGE_DELETE ? -ENOENT : -EBADMSG);
}
END_TEST

START_TEST(damage_to_an_open_database_is_never_read)
{
    (void)write_history();
    damage(_i);
    ck_assert_int_lt(read_sum(), 0);
}
END_TEST

START_TEST(a_scrub_finds_damage_and_it_is_remembered)
{
    (void)write_history();
    ck_assert_int_eq(page_scrub_probe_all(directory), 0);
    ck_assert_int_eq(page_scrub_run(path, UINT_MAX), 0);
    ck_assert_uint_eq(n_reports, 0);
    damage(_i);
    if (_i % N_DAMAGES >= DAMAGE_TRUNCATE) {
        ck_assert_int_eq(page_scrub_probe_all(directory), 0);
    } else {
        ck_assert_int_eq(page_scrub_run(path, UINT_MAX), -EBADMSG);
    }
    ck_assert_uint_gt(n_reports, 0);
    ck_assert_int_eq(meta_sql_exec(&writer, "UPDATE hot SET v = 9"), -EREMCHG);
    meta_sql_close(&writer);
    ck_assert_int_lt(read_sum(), 0);
}
END_TEST

/* SQLite 3.45 and later read overflow pages in this way. */
START_TEST(a_partial_read_verifies_the_whole_page)
{
    const int size = _i == 0 ? 100 : PAGE_BYTES - PAGE_TRAILER_SIZE;
    const sqlite3_int64 offset = page_offset(COLD_PAGE);
    uint8_t whole[PAGE_BYTES];
    uint8_t part[PAGE_BYTES];
    sqlite3_file *file = nullptr;

    open_writer(nullptr);
    ck_assert_int_eq(sqlite3_file_control(writer.handle, "main",
                                          SQLITE_FCNTL_FILE_POINTER, &file),
                     SQLITE_OK);
    ck_assert_int_eq(file->pMethods->xRead(file, whole, PAGE_BYTES, offset),
                     SQLITE_OK);
    ck_assert_int_eq(file->pMethods->xRead(file, part, size, offset),
                     SQLITE_OK);
    ck_assert_mem_eq(part, whole, (size_t)size);
    file_damage(path, DAMAGE_FLIP, offset + 3000);
    ck_assert_int_eq(file->pMethods->xRead(file, part, size, offset),
                     SQLITE_CORRUPT);
}
END_TEST

START_TEST(an_older_file_is_noticed_after_a_clean_close)
{
    (void)write_history();
    meta_sql_close(&writer);
    file_damage(_i == 0 ? path : wal, DAMAGE_OLDER, 0);
    ck_assert_int_eq(read_sum(), -EBADMSG);
}
END_TEST

START_TEST(a_checkpoint_does_not_hide_an_older_copy)
{
    (void)write_history();
    file_damage(path, DAMAGE_OLDER, 0);
    meta_sql_close(&writer);
    ck_assert_int_eq(read_sum(), -EBADMSG);
}
END_TEST

START_TEST(no_flipped_bit_in_the_header_switches_checking_off)
{
    uint8_t first[PAGE_BYTES];
    FILE *file = fopen(path, "rb");

    ck_assert_ptr_nonnull(file);
    ck_assert_uint_eq(fread(first, sizeof first, 1, file), 1);
    (void)fclose(file);
    for (unsigned bit = 0; bit < 100 * 8; bit++) {
        first[bit / 8] ^= (uint8_t)(1u << bit % 8);
        ck_assert(page_has_trailers(first) && !page_is_intact(first, 1));
        first[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    first[20] = 0;
    ck_assert(page_has_trailers(first));
}
END_TEST

static int64_t tear_a_page_that_the_log_has(void)
{
    open_writer(page_vfs_name(PAGE_VFS_DURABLE));
    run("UPDATE cold SET v = 1");
    file_damage(path, DAMAGE_FLIP, page_offset(COLD_PAGE));
    return 0;
}

START_TEST(a_page_torn_by_an_interrupted_checkpoint_is_no_damage)
{
    crash_after(tear_a_page_that_the_log_has);
    ck_assert_int_eq(page_scrub_closed(path), 0);
    ck_assert_int_eq(read_sum(), ROWS);
    ck_assert_int_eq(page_scrub_closed(path), 0);
}
END_TEST

static int64_t commit_without_a_sync(void)
{
    open_writer(page_vfs_name(PAGE_VFS_BATCHED));
    run("UPDATE hot SET v = 1");
    return 0;
}

START_TEST(losing_unsynced_commits_is_no_damage)
{
    crash_after(commit_without_a_sync);
    file_damage(wal, DAMAGE_TRUNCATE, page_frame_offset(3));
    ck_assert_int_eq(read_sum(), 0);
}
END_TEST

static bool is_wal(int fd)
{
    struct stat opened;
    struct stat named;

    return fstat(fd, &opened) == 0 && stat(wal, &named) == 0 &&
           opened.st_ino == named.st_ino;
}

/* After a failed sync, a page of the log is only in the page cache. */
static bool has_unwritten_page;

static void evict_wal(void)
{
    if (has_unwritten_page) {
        has_unwritten_page = false;
        file_damage(wal, DAMAGE_ZERO, page_frame_offset(3));
    }
}

int __wrap_posix_fadvise64(int fd, off_t offset, off_t length, int advice);
int __wrap_posix_fadvise64(int fd, off_t offset, off_t length, int advice)
{
    if (advice == POSIX_FADV_DONTNEED && offset == 0 && length == 0 &&
        is_wal(fd)) {
        evict_wal();
    }
    return 0;
}

static int64_t commit_after_a_failed_sync(void)
{
    has_unwritten_page = true;
    open_writer(page_vfs_name(PAGE_VFS_BATCHED));
    run("UPDATE cold SET v = 5");
    evict_wal();
    return 0;
}

START_TEST(frames_that_the_disk_lacks_are_not_recovered)
{
    crash_after(commit_without_a_sync);
    crash_after(commit_after_a_failed_sync);
    ck_assert_int_eq(read_sum(), 5 * ROWS);
}
END_TEST

static int64_t commit_twice_without_a_sync(void)
{
    (void)commit_without_a_sync();
    run("BEGIN; UPDATE hot SET v = 2; UPDATE cold SET v = 2; COMMIT");
    return 0;
}

static int64_t checkpoint(void)
{
    open_writer(nullptr);
    run("PRAGMA wal_checkpoint");
    return 0;
}

/* The first commit alone would hide half of the second in the main file. */
START_TEST(a_recovered_log_must_stay_whole_after_its_checkpoint)
{
    crash_after(commit_twice_without_a_sync);
    crash_after(checkpoint);
    file_damage(wal, DAMAGE_FLIP, page_frame_offset(2 * ROWS) + 100);
    ck_assert_int_eq(read_sum(), -EBADMSG);
}
END_TEST

START_TEST(a_damaged_seal_is_replaced)
{
    char seal[80];

    (void)snprintf(seal, sizeof seal, "%s-seal", path);
    crash_after(write_history);
    file_damage(seal, _i == 0 ? DAMAGE_FLIP : DAMAGE_DELETE, 40);
    ck_assert_int_eq(read_sum(), 3 * ROWS);
    file_damage(path, DAMAGE_OLDER, 0);
    ck_assert_int_eq(read_sum(), -EBADMSG);
}
END_TEST

START_TEST(the_probe_restores_the_seal_of_an_open_database)
{
    struct page_seal seal;
    char name[80];

    (void)snprintf(name, sizeof name, "%s-seal", path);
    (void)write_history();
    file_damage_keep(name);
    run("UPDATE hot SET v = 3");
    file_damage(name, _i == DAMAGE_MISPLACE ? DAMAGE_ZERO : _i, 16);
    ck_assert_int_eq(page_scrub_probe(path), 0);
    ck_assert_int_eq(page_seal_load(path, &seal), 0);
    ck_assert_uint_eq(seal.n_frames, 3 * (uint64_t)ROWS);
    run("UPDATE hot SET v = 4");
    ck_assert_int_eq(page_seal_load(path, &seal), 0);
    ck_assert_uint_eq(seal.n_frames, 4 * (uint64_t)ROWS);
}
END_TEST

START_TEST(a_reader_in_another_process_holds_up_checkpoints)
{
    int opened[2];
    int64_t is_busy = 0;
    pid_t child;
    char byte = 0;

    ck_assert_int_eq(read_sum(), 0); /* switches to WAL mode */
    ck_assert_int_eq(pipe(opened), 0);
    child = fork();
    if (child == 0) {
        open_writer(page_vfs_unchecked_name());
        run(SUM);
        _exit(write(opened[1], &byte, 1) == 1 ? pause() : 1);
    }
    (void)close(opened[1]);
    ck_assert_int_eq(read(opened[0], &byte, 1), 1);
    (void)close(opened[0]);
    open_writer(nullptr);
    run("UPDATE hot SET v = 1");
    ck_assert_int_eq(
        meta_sql_integer(&writer, "PRAGMA wal_checkpoint", &is_busy), 0);
    (void)kill(child, SIGKILL);
    ck_assert_int_eq(waitpid(child, nullptr, 0), child);
    ck_assert_int_eq(is_busy, 1);
    ck_assert_int_eq(
        meta_sql_integer(&writer, "PRAGMA wal_checkpoint", &is_busy), 0);
    ck_assert_int_eq(is_busy, 0);
}
END_TEST

/* -------------------------------------------------------------- conversion */

/* As a release without checksums does: one change is left in the log. */
static int64_t write_unchecked(void)
{
    open_writer(page_vfs_unchecked_name());
    run("UPDATE cold SET v = 1; PRAGMA wal_checkpoint; UPDATE hot SET v = 1");
    return 0;
}

static void create_without_trailers(void)
{
    file_damage_run(": > %s", path);
    open_writer(page_vfs_unchecked_name());
    run(SCHEMA);
    meta_sql_close(&writer);
}

START_TEST(conversion_keeps_the_content_and_protects_it)
{
    if (_i == 0) {
        create_without_trailers();
    }
    crash_after(write_unchecked);
    file_damage_run("echo interrupted > %s.converting", path);
    ck_assert_int_eq(page_convert(path, false), 0);
    ck_assert_int_eq(page_scrub_closed(path), 0);
    ck_assert_int_eq(read_sum(), 2 * ROWS);
    file_damage(path, DAMAGE_FLIP, page_offset(COLD_PAGE) + 3000);
    ck_assert_int_eq(page_convert(path, true), 0);
    ck_assert_int_eq(read_sum(), -EBADMSG);
    ck_assert_int_eq(page_convert(path, false), -EBADMSG);
}
END_TEST

START_TEST(a_converted_database_can_shrink_in_steps)
{
    int64_t mode = 0;

    create_without_trailers();
    ck_assert_int_eq(page_convert(path, false), 0);
    open_writer(nullptr);
    ck_assert_int_eq(meta_sql_integer(&writer, "PRAGMA auto_vacuum", &mode), 0);
    ck_assert_int_eq(mode, 2); /* INCREMENTAL */
}
END_TEST

START_TEST(conversion_refuses_a_corrupt_database)
{
    if (_i == 0) {
        create_without_trailers();
    }
    file_damage(path, DAMAGE_ZERO, page_offset(COLD_PAGE));
    ck_assert_int_eq(page_convert(path, false), -EBADMSG);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("page_vfs");
    TCase *tcase = tcase_create("page_vfs");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase,
                   nothing_is_committed_to_a_log_whose_name_is_not_durable);
    tcase_add_test(tcase, intact_files_pass_after_a_crash_and_after_a_close);
    tcase_add_loop_test(tcase, damage_after_a_crash_is_never_read, 0,
                        2 * N_DAMAGES);
    tcase_add_loop_test(tcase, damage_to_an_open_database_is_never_read, 0,
                        2 * N_DAMAGES);
    tcase_add_loop_test(tcase, a_scrub_finds_damage_and_it_is_remembered, 0,
                        2 * N_DAMAGES);
    tcase_add_loop_test(tcase, a_partial_read_verifies_the_whole_page, 0, 2);
    tcase_add_loop_test(tcase, an_older_file_is_noticed_after_a_clean_close, 0,
                        2);
    tcase_add_test(tcase, a_checkpoint_does_not_hide_an_older_copy);
    tcase_add_test(tcase, no_flipped_bit_in_the_header_switches_checking_off);
    tcase_add_test(tcase,
                   a_page_torn_by_an_interrupted_checkpoint_is_no_damage);
    tcase_add_test(tcase, losing_unsynced_commits_is_no_damage);
    tcase_add_test(tcase, frames_that_the_disk_lacks_are_not_recovered);
    tcase_add_test(tcase, a_recovered_log_must_stay_whole_after_its_checkpoint);
    tcase_add_loop_test(tcase, a_damaged_seal_is_replaced, 0, 2);
    tcase_add_loop_test(tcase, the_probe_restores_the_seal_of_an_open_database,
                        0, N_DAMAGES);
    tcase_add_test(tcase, a_reader_in_another_process_holds_up_checkpoints);
    tcase_add_loop_test(tcase, conversion_keeps_the_content_and_protects_it, 0,
                        2);
    tcase_add_test(tcase, a_converted_database_can_shrink_in_steps);
    tcase_add_loop_test(tcase, conversion_refuses_a_corrupt_database, 0, 2);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

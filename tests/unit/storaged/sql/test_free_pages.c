/* Shrinking databases that have page checksums and a seal. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>

#include "storaged/sql/free_pages.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/page_format.h"
#include "storaged/sql/page_scrub.h"
#include "storaged/sql/page_vfs.h"
#include "storaged/sql/page_watch.h"
#include "tests/lib/file_damage.h"
#include "tests/run_suite.h"

/* 1,000 rows of a page each. */
#define FILL                                                              \
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n"      \
    " WHERE i < 1000) INSERT OR IGNORE INTO t SELECT i, randomblob(3000)" \
    " FROM n;"
#define CHECKPOINT "PRAGMA wal_checkpoint(TRUNCATE);"

static const struct shape {
    const char *change; /* of the filled database */
    int64_t n_rows;     /* afterwards */
} shapes[] = {
    { "DELETE FROM t WHERE id <= 600", 400 },   /* pages are moved */
    { "DELETE FROM t WHERE id % 20 <> 0", 50 }, /* it is rebuilt */
    /* as earlier releases have created it */
    { "PRAGMA auto_vacuum=NONE; VACUUM; DELETE FROM t WHERE id <= 600", 400 },
};
constexpr int N_SHAPES = (int)(sizeof shapes / sizeof *shapes);

static const struct free_pages_policy eager = { 0, FREE_PAGES_SMALL };

static char directory[32];
static char path[64];
static struct page_watch *watch;
static struct meta_sql sql;

static void refuse_damage(void *context, const char *why)
{
    ck_assert_msg(*(const bool *)context, "damage reported: %s", why);
}

static bool expects_damage;
static bool are_other_disks_full;

/* Replaces the C library's function. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int statvfs(const char *name, struct statvfs *ret_space)
{
    int fd = open(name, O_PATH | O_CLOEXEC);
    int rc = fstatvfs(fd, ret_space);

    (void)close(fd);
    if (are_other_disks_full && strstr(name, directory) == nullptr) {
        ret_space->f_bavail = 0;
    }
    return rc;
}

static void setup(void)
{
    (void)snprintf(directory, sizeof directory, "/tmp/gabion-free-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(directory));
    (void)snprintf(path, sizeof path, "%s/db", directory);
    ck_assert_int_eq(meta_create(path, "database",
                                 "CREATE TABLE t(id INTEGER PRIMARY KEY, v)",
                                 nullptr),
                     0);
    expects_damage = false;
    are_other_disks_full = false;
    ck_assert_int_eq(
        page_watch_new(path, refuse_damage, &expects_damage, &watch), 0);
}

static void teardown(void)
{
    meta_sql_close(&sql);
    page_watch_free(watch);
    file_damage_run("rm -r %s", directory);
}

static void run(const char *text)
{
    ck_assert_int_eq(meta_sql_exec(&sql, text), 0);
}

static int64_t query(const char *text)
{
    int64_t value = -1;

    ck_assert_int_eq(meta_sql_integer(&sql, text, &value), 0);
    return value;
}

static void open_database(void)
{
    ck_assert_int_eq(meta_sql_open(path, nullptr, 256, &sql, nullptr), 0);
}

static void prepare(const struct shape *shape)
{
    open_database();
    run(FILL CHECKPOINT);
    run(shape->change);
    /* The seal names the last page that is written. */
    run("UPDATE t SET v = randomblob(3000) WHERE id = 1000;" CHECKPOINT);
}

static enum free_pages_result release_all(
    const struct free_pages_policy *policy)
{
    enum free_pages_result result = FREE_PAGES_RELEASED;

    for (int i = 0; result == FREE_PAGES_RELEASED; i++) {
        ck_assert_int_lt(i, 100);
        ck_assert_int_eq(free_pages_release(&sql, policy, &result), 0);
    }
    run(CHECKPOINT);
    return result;
}

static int64_t file_pages(void)
{
    struct stat status;

    ck_assert_int_eq(stat(path, &status), 0);
    return status.st_size / PAGE_BYTES;
}

static void check_intact(int64_t n_rows)
{
    ck_assert_int_eq(page_scrub_probe(path), 0);
    ck_assert_int_eq(page_scrub_run(path, 1000), 0);
    ck_assert_int_eq(meta_sql_check(&sql), 0);
    ck_assert_int_eq(query("SELECT count(*) FROM t WHERE length(v) = 3000"),
                     n_rows);
}

START_TEST(the_file_shrinks_and_grows_again)
{
    prepare(&shapes[_i]);
    ck_assert_int_gt(file_pages(), 1000);
    ck_assert_int_eq(release_all(&eager), FREE_PAGES_NONE);
    ck_assert_int_lt(file_pages(), shapes[_i].n_rows + 80);
    ck_assert_int_eq(query("PRAGMA auto_vacuum"), 2);
    check_intact(shapes[_i].n_rows);
    run(FILL CHECKPOINT);
    check_intact(1000);
}
END_TEST

static int truncate_and_die(int fd, off_t size)
{
    ck_assert_int_eq(ftruncate(fd, size), 0);
    return raise(SIGKILL);
}

START_TEST(a_crash_during_the_truncation_is_no_damage)
{
    pid_t child = fork();
    int status;

    if (child == 0) {
        sqlite3_vfs *vfs = sqlite3_vfs_find("unix");

        prepare(&shapes[_i]);
        (void)vfs->xSetSystemCall(vfs, "ftruncate",
                                  (sqlite3_syscall_ptr)truncate_and_die);
        (void)release_all(&eager);
        _exit(0);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert(WIFSIGNALED(status));
    ck_assert_int_lt(file_pages(), 500);
    ck_assert_int_eq(page_scrub_closed(path), 0);
    open_database();
    check_intact(shapes[_i].n_rows);
}
END_TEST

/* The database's files. Each has a copy with the prefix "synced-". */
static const char *const names[] = { "db", "db-wal", "db-seal" };
constexpr unsigned N_NAMES = 3;

static struct {
    bool is_on; /* each sync is preceded by a simulated power failure */
    int64_t n_rows;
    unsigned n_syncs;
    int fds[N_NAMES]; /* open throughout, as closing drops the POSIX locks */
} power;

static int open_named(const char *prefix, unsigned i, int flags)
{
    char name[96];
    int fd;

    (void)snprintf(name, sizeof name, "%s/%s%s", directory, prefix, names[i]);
    fd = open(name, flags | O_CLOEXEC, 0600);
    ck_assert_int_ge(fd, 0);
    return fd;
}

static void copy_to(int from, const char *prefix, unsigned i)
{
    int to = open_named(prefix, i, O_WRONLY | O_CREAT | O_TRUNC);
    off_t at = 0;
    ssize_t n;

    while ((n = sendfile(to, from, &at, 1 << 30)) > 0) {
    }
    ck_assert_int_eq(n, 0);
    (void)close(to);
}

/* Open a copy in which the files in `unsynced`, a bit mask, are up to date, and
 * the others as of their last sync. A truncation has reached the disk. */
static void check_after_power_failure(unsigned unsynced)
{
    struct meta_sql copy = { 0 };
    char copy_path[96];
    struct stat status;
    int64_t n = 0;

    for (unsigned i = 0; i < N_NAMES; i++) {
        int synced = open_named("synced-", i, O_RDONLY);

        copy_to((unsynced & 1u << i) != 0 ? power.fds[i] : synced, "cut-", i);
        (void)close(synced);
    }
    (void)snprintf(copy_path, sizeof copy_path, "%s/cut-db", directory);
    ck_assert_int_eq(stat(copy_path, &status), 0);
    if (status.st_size > file_pages() * PAGE_BYTES) {
        ck_assert_int_eq(truncate(copy_path, file_pages() * PAGE_BYTES), 0);
    }
    ck_assert_int_eq(page_scrub_closed(copy_path), 0);
    ck_assert_int_eq(meta_sql_open(copy_path, nullptr, 256, &copy, nullptr), 0);
    ck_assert_int_eq(meta_sql_check(&copy), 0);
    ck_assert_int_eq(meta_sql_integer(&copy, "SELECT count(v) FROM t", &n), 0);
    ck_assert_int_eq(n, power.n_rows);
    meta_sql_close(&copy);
}

static void fail_power_before_sync(int fd)
{
    struct stat synced;

    power.is_on = false;
    power.n_syncs++;
    for (unsigned unsynced = 0; unsynced < 1u << N_NAMES; unsynced++) {
        check_after_power_failure(unsynced);
    }
    ck_assert_int_eq(fstat(fd, &synced), 0);
    for (unsigned i = 0; i < N_NAMES; i++) {
        struct stat status;

        ck_assert_int_eq(fstat(power.fds[i], &status), 0);
        if (status.st_ino == synced.st_ino) {
            copy_to(power.fds[i], "synced-", i);
        }
    }
    power.is_on = true;
}

/* These replace the C library's functions. No file needs a real sync. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int fdatasync(int fd)
{
    if (power.is_on) {
        fail_power_before_sync(fd);
    }
    return 0;
}

int fsync(int fd)
{
    return fdatasync(fd);
}

START_TEST(a_power_failure_while_shrinking_is_no_damage)
{
    prepare(&shapes[_i]);
    for (unsigned i = 0; i < N_NAMES; i++) {
        power.fds[i] = open_named("", i, O_RDONLY);
        copy_to(power.fds[i], "synced-", i);
    }
    power.n_rows = shapes[_i].n_rows;
    power.n_syncs = 0;
    power.is_on = true;
    (void)release_all(&eager);
    run("UPDATE t SET v = randomblob(3000) WHERE id = 1000");
    power.is_on = false;
    ck_assert_uint_ge(power.n_syncs, 5);
    ck_assert_int_lt(file_pages(), 500);
    for (unsigned i = 0; i < N_NAMES; i++) {
        (void)close(power.fds[i]);
    }
}
END_TEST

START_TEST(a_file_that_was_cut_short_is_still_damaged)
{
    int64_t n;

    prepare(&shapes[0]);
    (void)release_all(&eager);
    meta_sql_close(&sql);
    open_database();
    ck_assert_int_eq(truncate(path, (file_pages() - 1) * PAGE_BYTES), 0);
    expects_damage = true;
    ck_assert_int_lt(meta_sql_integer(&sql, "SELECT count(v) FROM t", &n), 0);
}
END_TEST

START_TEST(the_policy_keeps_slack_and_defers_a_long_rebuild)
{
    prepare(&shapes[0]);
    ck_assert_int_eq(
        release_all(&(struct free_pages_policy){ 200, FREE_PAGES_SMALL }),
        FREE_PAGES_NONE);
    ck_assert_int_gt(file_pages(), 1000);

    run("PRAGMA auto_vacuum=NONE; VACUUM;"
        "CREATE TABLE large AS SELECT zeroblob(9000000) AS v;"
        "CREATE TABLE gone AS SELECT zeroblob(9000000) AS v; DROP TABLE gone");
    ck_assert_int_eq(release_all(&eager), FREE_PAGES_DEFERRED);
    are_other_disks_full = true; /* no room for the temporary file */
    ck_assert_int_eq(release_all(&(struct free_pages_policy){ 0, UINT64_MAX }),
                     FREE_PAGES_DEFERRED);
    are_other_disks_full = false;
    ck_assert_int_gt(file_pages(), 4400);
    ck_assert_int_eq(release_all(&(struct free_pages_policy){ 0, UINT64_MAX }),
                     FREE_PAGES_NONE);
    ck_assert_int_lt(file_pages(), 2700);
    check_intact(400);
}
END_TEST

/* The content is too large to be rebuilt in memory. */
START_TEST(a_mostly_free_file_shrinks_in_one_step_if_there_is_room)
{
    const struct free_pages_policy policy = { 0, UINT64_MAX };
    enum free_pages_result result;

    prepare(&shapes[0]);
    run("CREATE TABLE large AS SELECT zeroblob(9000000) AS v;"
        "CREATE TABLE gone AS SELECT zeroblob(30000000) AS v; DROP TABLE gone");
    are_other_disks_full = true;
    ck_assert_int_eq(free_pages_release(&sql, &policy, &result), 0);
    ck_assert_int_eq(result, FREE_PAGES_RELEASED);
    ck_assert_int_gt(query("PRAGMA freelist_count"), 0);
    are_other_disks_full = false;
    ck_assert_int_eq(free_pages_release(&sql, &policy, &result), 0);
    ck_assert_int_eq(query("PRAGMA freelist_count"), 0);
    run(CHECKPOINT);
    check_intact(400);
}
END_TEST

/* With auto_vacuum, a new table displaces a page, which SQLite reads again. */
START_TEST(a_table_can_displace_a_page_that_was_never_written)
{
    open_database();
    run("BEGIN; INSERT INTO t VALUES (1, randomblob(3000)), (2, "
        "randomblob(3000));"
        "CREATE TABLE later(v); COMMIT;" CHECKPOINT);
    check_intact(2);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("free_pages");
    TCase *tcase = tcase_create("free_pages");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, the_file_shrinks_and_grows_again, 0, N_SHAPES);
    tcase_add_loop_test(tcase, a_crash_during_the_truncation_is_no_damage, 0,
                        N_SHAPES);
    tcase_add_loop_test(tcase, a_power_failure_while_shrinking_is_no_damage, 0,
                        N_SHAPES);
    tcase_add_test(tcase, a_file_that_was_cut_short_is_still_damaged);
    tcase_add_test(tcase,
                   a_mostly_free_file_shrinks_in_one_step_if_there_is_room);
    tcase_add_test(tcase, the_policy_keeps_slack_and_defers_a_long_rebuild);
    tcase_add_test(tcase, a_table_can_displace_a_page_that_was_never_written);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

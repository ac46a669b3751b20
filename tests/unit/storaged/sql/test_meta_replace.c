#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>
#include <sqlite3.h>

#include "storaged/sql/meta_create.h"
#include "storaged/sql/meta_replace.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

#define STEPS 5u

static struct meta_fixture f;
static char copy[96];
static char wal[128];
static struct errmsg msg;

static bool exists(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0;
}

/* Close the fixture's handles. */
static void close_old(void)
{
    (void)sqlite3_close(f.sqlite);
    meta_reader_close(f.reader);
    meta_db_close(f.db);
    f.sqlite = NULL;
    f.reader = NULL;
    f.db = NULL;
}

static void open_db(void)
{
    ck_assert_msg(meta_db_open(f.path, FIXTURE_CLUSTER, &meta_fixture_id, &f.db,
                               &msg) == 0,
                  "%s", msg.text);
    ck_assert_int_eq(meta_reader_open(f.db, &f.reader), 0);
    ck_assert_int_eq(sqlite3_open(f.path, &f.sqlite), SQLITE_OK);
    f.index = meta_db_applied(f.db);
}

/* Leave an old database whose file "logged" is in its write-ahead log only: the
 * process that has made it ended without closing. */
static void leave_a_log(void)
{
    pid_t child = fork();
    int status;

    if (child == 0) {
        open_db();
        if (meta_db_checkpoint(f.db) != 0) {
            _exit(1);
        }
        (void)meta_fixture_file(&f, META_ROOT_INO, "logged");
        _exit(0);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
    ck_assert(exists(wal));
}

/* A new database "copy" with the file "new". */
static void make_copy(void)
{
    Gabion__ReserveInodes reserve = GABION__RESERVE_INODES__INIT;
    char path[sizeof f.path];

    (void)snprintf(path, sizeof path, "%s", f.path);
    (void)snprintf(f.path, sizeof f.path, "%s", copy);
    ck_assert_int_eq(
        meta_db_create(copy, FIXTURE_CLUSTER, &meta_fixture_id, 1, NULL, NULL),
        0);
    open_db();
    meta_fixture_open_session(&f, 1);
    f.sequence = 1;
    reserve.count = 100;
    f.next_ino =
        meta_fixture_run(&f, GABION__OP__BODY_RESERVE_INODES, &reserve)->ino;
    (void)meta_fixture_file(&f, META_ROOT_INO, "new");
    close_old();
    (void)snprintf(f.path, sizeof f.path, "%s", path);
    f.sequence = 1000;
    f.next_ino = 2000;
}

static void setup(void)
{
    msg = (struct errmsg){ "" };
    meta_fixture_open(&f);
    (void)snprintf(copy, sizeof copy, "%s/shard.install", f.directory);
    (void)snprintf(wal, sizeof wal, "%s-wal", f.path);
    close_old();
    make_copy();
}

static void teardown(void)
{
    meta_create_remove(copy);
    meta_fixture_close(&f);
}

/* Whether the database is the new one; it is whole in any case. */
static bool is_new(void)
{
    bool has_new;
    bool has_logged;

    open_db();
    has_new = meta_fixture_resolve(&f, "new") != 0;
    has_logged = meta_fixture_resolve(&f, "logged") != 0;
    ck_assert(has_new != has_logged);
    ck_assert_int_eq(
        meta_fixture_query(&f, "SELECT count(*) FROM pragma_integrity_check"
                               " WHERE integrity_check <> 'ok'"),
        0);
    close_old();
    return has_new;
}

START_TEST(copy_takes_the_place_of_the_old_database)
{
    leave_a_log();
    ck_assert_int_eq(meta_replace(f.path, copy, NULL, &msg), 0);
    ck_assert(!exists(copy));
    ck_assert(!exists(wal));
    ck_assert(is_new());
}
END_TEST

START_TEST(copy_is_put_where_nothing_was)
{
    meta_create_remove(f.path);
    ck_assert_int_eq(meta_replace(f.path, copy, NULL, &msg), 0);
    ck_assert(is_new());
}
END_TEST

/* A log without its database belongs to nothing, least of all to the new one.
 */
START_TEST(log_without_database_goes)
{
    leave_a_log();
    ck_assert_int_eq(unlink(f.path), 0);
    ck_assert_int_eq(meta_replace(f.path, copy, NULL, &msg), 0);
    ck_assert(is_new());
}
END_TEST

START_TEST(damaged_database_is_replaced)
{
    char garbage[4096];
    int fd;

    leave_a_log();
    fd = open(f.path, O_WRONLY | O_CLOEXEC);
    memset(garbage, 0xa5, sizeof garbage);
    ck_assert_int_eq(pwrite(fd, garbage, sizeof garbage, 0), sizeof garbage);
    (void)close(fd);
    if (_i == 1) { /* and no log that could mend it */
        ck_assert_int_eq(unlink(wal), 0);
    }
    ck_assert_int_eq(meta_replace(f.path, copy, NULL, &msg), 0);
    ck_assert(is_new());
}
END_TEST

START_TEST(database_in_use_is_not_replaced)
{
    leave_a_log();
    open_db();
    ck_assert_int_eq(meta_replace(f.path, copy, NULL, &msg), -EBUSY);
    ck_assert_ptr_nonnull(strstr(msg.text, f.path));
    ck_assert_uint_ne(meta_fixture_resolve(&f, "logged"), 0);
    close_old();
    ck_assert(!is_new());
}
END_TEST

START_TEST(missing_or_empty_copy_changes_nothing)
{
    leave_a_log();
    if (_i == 0) {
        meta_create_remove(copy);
    } else {
        ck_assert_int_eq(truncate(copy, 0), 0);
    }
    ck_assert_int_eq(meta_replace(f.path, copy, NULL, &msg), -ENOENT);
    ck_assert(exists(wal));
    ck_assert(!is_new());
}
END_TEST

static unsigned deadly_step;

static void die(unsigned step)
{
    if (step == deadly_step) {
        _exit(17);
    }
}

/* Whatever the step, the next start finds one of the two, and a repetition goes
 * through. */
START_TEST(kill_at_each_step_leaves_the_old_or_the_new)
{
    pid_t child;
    int status;

    leave_a_log();
    deadly_step = (unsigned)_i;
    child = fork();
    if (child == 0) {
        (void)!meta_replace(f.path, copy, die, NULL);
        _exit(1);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert(WIFEXITED(status) && WEXITSTATUS(status) == 17);
    ck_assert(exists(wal) == (_i == 0));
    ck_assert(is_new() == (_i == STEPS - 1));
    ck_assert(exists(copy) == (_i < (int)STEPS - 1));
    if (exists(copy)) {
        ck_assert_int_eq(meta_replace(f.path, copy, NULL, &msg), 0);
        ck_assert(is_new());
    }
}
END_TEST

static void count_step(unsigned step)
{
    ck_assert_uint_eq(step, deadly_step);
    deadly_step++;
}

START_TEST(each_step_is_killed_at)
{
    deadly_step = 0;
    ck_assert_int_eq(meta_replace(f.path, copy, count_step, &msg), 0);
    ck_assert_uint_eq(deadly_step, STEPS);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_replace");
    TCase *tcase = tcase_create("meta_replace");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, copy_takes_the_place_of_the_old_database);
    tcase_add_test(tcase, copy_is_put_where_nothing_was);
    tcase_add_test(tcase, log_without_database_goes);
    tcase_add_loop_test(tcase, damaged_database_is_replaced, 0, 2);
    tcase_add_test(tcase, database_in_use_is_not_replaced);
    tcase_add_loop_test(tcase, missing_or_empty_copy_changes_nothing, 0, 2);
    tcase_add_loop_test(tcase, kill_at_each_step_leaves_the_old_or_the_new, 0,
                        STEPS);
    tcase_add_test(tcase, each_step_is_killed_at);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

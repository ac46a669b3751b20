/* Turns of the Raft log that are durable only in its redo log. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>

#include "storaged/raft/log/raft_log_internal.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/page_seal.h"
#include "storaged/sql/wal_vfs.h"
#include "tests/lib/file_damage.h"
#include "tests/run_suite.h"

constexpr unsigned CLUSTER = 7;
constexpr unsigned N_GROUPS = 2;

/* With entries of this size, a turn is a record of three blocks. */
constexpr unsigned ENTRY_SIZE = 5000;
constexpr int64_t RECORD_SIZE = (int64_t)3 * 4096;

static char dir[64];
static char path[96];
static char redo_path[128];
static char seal_path[128];
static struct raft_log *raft_log;
static uint64_t last_index; /* of both groups */
static int64_t bad_offset;  /* in the redo log; 0: none */

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl*) */
ssize_t __real_pread64(int fd, void *data, size_t size, off_t offset);
ssize_t __wrap_pread64(int fd, void *data, size_t size, off_t offset);
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl*) */

ssize_t __wrap_pread64(int fd, void *data, size_t size, off_t offset)
{
    struct stat st;
    bool is_bad = bad_offset > 0 && fstat(fd, &st) == 0 &&
                  st.st_size == REDO_LOG_SIZE &&
                  (uint64_t)(bad_offset - offset) < size;

    if (is_bad) {
        errno = EIO;
        return -1;
    }
    return __real_pread64(fd, data, size, offset);
}

static void open_log(void)
{
    struct errmsg msg = { "" };

    ck_assert_msg(raft_log_open(path, CLUSTER, &raft_log, &msg) == 0, "%s",
                  msg.text);
    raft_log_allow_redo(raft_log);
}

static void close_log(void)
{
    raft_log_close(raft_log);
    raft_log = nullptr;
}

/* A log is closed within a turn as by a crash: the database is not committed.
 */
static void crash(void)
{
    ck_assert_int_eq(raft_log_begin(raft_log), 0);
    close_log();
}

static void add_groups(void)
{
    const struct raft_members members = { { { 11, 1, MEMBER_VOTER } }, 1 };
    struct raft_saved saved;

    ck_assert_int_eq(raft_saved_bootstrap(11, &members, &saved), 0);
    ck_assert_int_eq(raft_log_begin(raft_log), 0);
    for (uint32_t group = 0; group < N_GROUPS; group++) {
        ck_assert_int_eq(raft_log_add(raft_log, group, &saved), 0);
    }
    ck_assert_int_eq(raft_log_commit(raft_log), 0);
    raft_saved_close(&saved);
    last_index = 1;
}

static void setup(void)
{
    (void)snprintf(dir, sizeof dir, "/tmp/gabion-redo-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    (void)snprintf(path, sizeof path, "%s/raft.db", dir);
    (void)snprintf(redo_path, sizeof redo_path, "%s" REDO_LOG_SUFFIX, path);
    (void)snprintf(seal_path, sizeof seal_path, "%s" REDO_LOG_SEAL_SUFFIX,
                   path);
    ck_assert_int_eq(raft_log_create(path, CLUSTER, nullptr), 0);
    open_log();
    add_groups();
}

static void teardown(void)
{
    bad_offset = 0;
    close_log();
    file_damage_run("rm -r %s", dir);
}

static void append(uint32_t group, size_t size)
{
    struct log_entry entry = { .index = last_index + 1,
                               .term = 1,
                               .kind = ENTRY_OPS,
                               .data = buf_new(size) };
    const struct raft_write write = { .entries = &entry, .n_entries = 1 };

    ck_assert_ptr_nonnull(entry.data);
    memset(entry.data->data, (uint8_t)(entry.index + group), size);
    ck_assert_int_eq(raft_log_write(raft_log, group, &write), 0);
    buf_unref(entry.data);
}

/* One more entry for each group. Returns the result of the commit. */
static int try_turn(size_t size)
{
    ck_assert_int_eq(raft_log_begin(raft_log), 0);
    for (uint32_t group = 0; group < N_GROUPS; group++) {
        append(group, size);
    }
    last_index++;
    return raft_log_commit(raft_log);
}

static void run_turns(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        ck_assert_int_eq(try_turn(ENTRY_SIZE), 0);
        ck_assert_int_eq(raft_log_checkpoint(raft_log), 0);
    }
}

/* Verify the group's entries, and return the last index. */
static uint64_t check_group(uint32_t group)
{
    struct raft_saved saved = { 0 };
    uint64_t n;

    ck_assert_int_eq(raft_log_load(raft_log, group, &saved, nullptr), 0);
    n = saved.n_entries;
    for (size_t i = 1; i < n; i++) {
        const struct buf *data = saved.entries[i].data;

        ck_assert_uint_ge(data->size, ENTRY_SIZE);
        ck_assert_uint_eq(data->data[data->size - 1], (uint8_t)(i + 1 + group));
    }
    raft_saved_close(&saved);
    return n;
}

static void expect_last(uint64_t index)
{
    for (uint32_t group = 0; group < N_GROUPS; group++) {
        ck_assert_uint_eq(check_group(group), index);
    }
}

static int64_t stored_format(void)
{
    int64_t format = 0;

    ck_assert_int_eq(
        meta_sql_integer(&raft_log->sql,
                         "SELECT value FROM meta WHERE key = 'format'",
                         &format),
        0);
    return format;
}

START_TEST(appends_leave_the_database_alone_and_survive_a_crash)
{
    file_damage_run("cp %s-wal %s/before", path, dir);
    run_turns(20);
    file_damage_run("cmp %s-wal %s/before", path, dir);
    expect_last(21);
    for (int i = 0; i < 2; i++) { /* also a crash right after the replay */
        crash();
        open_log();
        expect_last(21);
    }
    run_turns(3);
    crash();
    open_log();
    expect_last(24);
}
END_TEST

START_TEST(a_full_redo_log_starts_over)
{
    struct stat st;

    run_turns(REDO_LOG_SIZE / RECORD_SIZE * 5 / 2);
    ck_assert_int_eq(try_turn(REDO_RECORD_MAX), 0);
    ck_assert(!raft_log_can_flush(raft_log));
    run_turns(2);
    ck_assert(raft_log_can_flush(raft_log));
    crash();
    open_log();
    expect_last(last_index);
    ck_assert_int_eq(stat(redo_path, &st), 0);
    ck_assert_int_eq(st.st_size, REDO_LOG_SIZE);
}
END_TEST

START_TEST(dropped_entries_are_not_replayed)
{
    const struct raft_write write = { .from = 4 };

    run_turns(5);
    ck_assert_int_eq(raft_log_begin(raft_log), 0);
    for (uint32_t group = 0; group < N_GROUPS; group++) {
        ck_assert_int_eq(raft_log_write(raft_log, group, &write), 0);
    }
    ck_assert_int_eq(raft_log_commit(raft_log), 0);
    crash();
    open_log();
    expect_last(3);
}
END_TEST

START_TEST(a_flush_makes_the_records_dispensable)
{
    run_turns(5);
    ck_assert_int_eq(raft_log_flush(raft_log), 0);
    crash();
    file_damage(redo_path, DAMAGE_ZERO, 0);
    open_log();
    expect_last(6);
}
END_TEST

START_TEST(a_close_makes_the_file_dispensable)
{
    run_turns(_i == 0 ? 0 : 5);
    close_log();
    file_damage(redo_path, DAMAGE_DELETE, 0);
    open_log();
    expect_last(last_index);
}
END_TEST

START_TEST(the_format_rises_only_when_it_is_allowed)
{
    ck_assert_int_eq(stored_format(), LOG_FORMAT_REDO);
    close_log();
    meta_create_remove(path);
    ck_assert_int_eq(raft_log_create(path, CLUSTER, nullptr), 0);
    ck_assert_int_eq(raft_log_open(path, CLUSTER, &raft_log, nullptr), 0);
    add_groups();
    run_turns(3);
    ck_assert_int_eq(stored_format(), LOG_FORMAT_BASE);
    ck_assert_int_eq(access(redo_path, F_OK), -1);
}
END_TEST

/* -------------------------------------------------------------------- faults
 */

static void run_until_killed(int pipe_fd)
{
    open_log();
    while (try_turn(ENTRY_SIZE) == 0 && raft_log_checkpoint(raft_log) == 0 &&
           write(pipe_fd, &last_index, sizeof last_index) > 0) {
    }
    _exit(1);
}

START_TEST(a_kill_loses_no_turn_and_splits_none)
{
    for (unsigned round = 0; round < 8; round++) {
        uint64_t acknowledged = 0;
        int fds[2];
        pid_t child;

        close_log();
        ck_assert_int_eq(pipe(fds), 0);
        child = fork();
        if (child == 0) {
            run_until_killed(fds[1]);
        }
        (void)close(fds[1]);
        for (unsigned n = 0;
             read(fds[0], &acknowledged, sizeof acknowledged) > 0; n++) {
            if (n == 160 + 2 * round) { /* the redo log is full after 170 */
                ck_assert_int_eq(kill(child, SIGKILL), 0);
            }
        }
        (void)close(fds[0]);
        ck_assert_int_eq(waitpid(child, nullptr, 0), child);
        open_log();
        last_index = check_group(0);
        expect_last(last_index);
        ck_assert_uint_ge(last_index, acknowledged);
        ck_assert_uint_le(last_index, acknowledged + 1);
    }
}
END_TEST

/* The entry 2 of group 0 is the only one with these bytes. */
#define GREP_ENTRY "grep -rqP '\\x02{1000}' %s"

/* In a child, which ends without closing the log. */
static void purge_and_append(unsigned n_turns)
{
    const struct raft_purge purge = { RAFT_PURGE_FIRST + 1, 0, 3 };
    const struct raft_snapshot_ref snapshot = {
        3, 1, 1, { { { 11, 1, MEMBER_VOTER } }, 1 }
    };
    const struct raft_write trim = { .snapshot = &snapshot, .drop_to = 3 };

    open_log();
    ck_assert_int_eq(raft_log_purge(raft_log, &purge), -EAGAIN);
    ck_assert_int_eq(raft_log_begin(raft_log), 0);
    ck_assert_int_eq(raft_log_write(raft_log, 0, &trim), 0);
    ck_assert_int_eq(raft_log_commit(raft_log), 0);
    run_turns(1);
    file_damage_run(GREP_ENTRY, dir);
    ck_assert_int_eq(raft_log_purge(raft_log, &purge), 0);
    run_turns(n_turns);
    _exit(0);
}

START_TEST(a_purge_erases_dropped_entries_and_keeps_the_others)
{
    int status;
    pid_t child;

    run_turns(5);
    close_log();
    child = fork();
    if (child == 0) {
        purge_and_append((unsigned)_i);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
    file_damage_run("! " GREP_ENTRY, dir);
    file_damage_run("[ $(wc -c <%s-wal) -ge %u ]", path, WAL_VFS_SIZE);
    open_log();
    ck_assert_uint_eq(check_group(1), last_index + 1 + (unsigned)_i);
}
END_TEST

START_TEST(damage_to_the_last_record_is_refused)
{
    struct errmsg msg = { "" };

    run_turns(4);
    file_damage_keep(redo_path);
    run_turns(1);
    crash();
    file_damage(redo_path, _i, 4 * RECORD_SIZE + 4096);
    ck_assert_int_eq(raft_log_open(path, CLUSTER, &raft_log, &msg), -EBADMSG);
    ck_assert_ptr_nonnull(strstr(msg.text, path));

    ck_assert_int_eq(unlink(seal_path), 0);
    open_log();
    expect_last(_i == DAMAGE_DELETE ? 1 : 5);
}
END_TEST

/* After a power failure the seal may be older than the records. */
START_TEST(a_torn_record_is_dropped_but_a_gap_is_refused)
{
    file_damage_keep(seal_path);
    run_turns(5);
    crash();
    file_damage(seal_path, DAMAGE_OLDER, 0);
    file_damage(redo_path, DAMAGE_ZERO, 4 * RECORD_SIZE + 4096);
    open_log();
    expect_last(5);
    crash();
    file_damage(redo_path, DAMAGE_FLIP, RECORD_SIZE + 100);
    ck_assert_int_eq(raft_log_open(path, CLUSTER, &raft_log, nullptr),
                     -EBADMSG);
}
END_TEST

START_TEST(the_seal_of_the_database_shows_that_both_files_are_missing)
{
    int fd = page_seal_open(path, O_WRONLY | O_CREAT);

    run_turns(2);
    crash();
    ck_assert_int_eq(page_seal_write(fd, &(struct page_seal){ .page = 0 }), 0);
    ck_assert_int_eq(close(fd), 0);
    file_damage_run("rm %s %s", redo_path, seal_path);
    ck_assert_int_eq(raft_log_open(path, CLUSTER, &raft_log, nullptr),
                     -EBADMSG);
}
END_TEST

/* The block after the two records might have begun a third. */
START_TEST(a_bad_sector_counts_only_where_a_record_may_be)
{
    run_turns(2);
    crash();
    bad_offset = 2 * RECORD_SIZE + (int64_t)_i * 4096;
    ck_assert_int_eq(raft_log_open(path, CLUSTER, &raft_log, nullptr),
                     _i == 0 ? -EBADMSG : 0);
    if (_i > 0) {
        expect_last(3);
    }
}
END_TEST

START_TEST(a_flush_replaces_lost_files)
{
    run_turns(2);
    file_damage(_i == 0 ? seal_path : redo_path,
                _i == 1 ? DAMAGE_TRUNCATE : DAMAGE_DELETE, 0);
    ck_assert_int_eq(raft_log_flush(raft_log), 0);
    ck_assert(redo_log_is_in_place(raft_log->redo));
    run_turns(2);
    crash();
    open_log();
    expect_last(5);
}
END_TEST

START_TEST(turns_are_durable_if_the_redo_log_cannot_be_opened)
{
    close_log();
    file_damage_run("rm %s && ln -s missing/file %s", redo_path, redo_path);
    open_log();
    run_turns(3);
    crash();
    open_log();
    expect_last(4);
}
END_TEST

START_TEST(a_failed_write_stops_the_log_and_loses_only_its_turn)
{
    struct rlimit old;
    struct rlimit limit;
    int rc;

    run_turns(3);
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &old), 0);
    limit = (struct rlimit){ 3 * RECORD_SIZE + 4096, old.rlim_max };
    (void)signal(SIGXFSZ, SIG_IGN);
    ck_assert_int_eq(raft_log_begin(raft_log), 0);
    append(0, (size_t)2 * ENTRY_SIZE);
    rc = setrlimit(RLIMIT_FSIZE, &limit) == 0 ? raft_log_commit(raft_log) : 0;
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &old), 0);
    ck_assert_int_eq(rc, -EIO);
    ck_assert_int_eq(raft_log_begin(raft_log), -EIO);
    close_log();
    open_log();
    expect_last(4);
}
END_TEST

/* SQLite does that after an I/O error of a mere read. */
START_TEST(a_rollback_by_sqlite_stops_the_log)
{
    struct raft_saved saved = { 0 };

    run_turns(3);
    ck_assert_int_eq(meta_sql_exec(&raft_log->sql, "ROLLBACK"), 0);
    ck_assert_int_eq(raft_log_load(raft_log, 0, &saved, nullptr), -EIO);
    close_log();
    open_log();
    expect_last(4);
}
END_TEST

/* The log thread may begin a turn before it learns that a starting replica has
 * failed in one. */
START_TEST(a_turn_after_a_failed_one_is_refused)
{
    const struct raft_saved joining = { .replica = 12 };

    ck_assert_int_eq(raft_log_begin(raft_log), 0);
    ck_assert_int_eq(meta_sql_exec(&raft_log->sql, "PRAGMA query_only=1"), 0);
    ck_assert_int_eq(raft_log_add(raft_log, N_GROUPS, &joining), -EIO);
    ck_assert_int_eq(raft_log_begin(raft_log), -EIO);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("raft_log_redo");
    TCase *tcase = tcase_create("raft_log_redo");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 100);
    tcase_add_test(tcase, appends_leave_the_database_alone_and_survive_a_crash);
    tcase_add_test(tcase, a_full_redo_log_starts_over);
    tcase_add_test(tcase, dropped_entries_are_not_replayed);
    tcase_add_test(tcase, a_flush_makes_the_records_dispensable);
    tcase_add_loop_test(tcase, a_close_makes_the_file_dispensable, 0, 2);
    tcase_add_test(tcase, the_format_rises_only_when_it_is_allowed);
    tcase_add_test(tcase, a_kill_loses_no_turn_and_splits_none);
    tcase_add_loop_test(
        tcase, a_purge_erases_dropped_entries_and_keeps_the_others, 0, 2);
    tcase_add_loop_test(tcase, damage_to_the_last_record_is_refused, 0,
                        N_DAMAGES);
    tcase_add_test(tcase, a_torn_record_is_dropped_but_a_gap_is_refused);
    tcase_add_test(tcase,
                   the_seal_of_the_database_shows_that_both_files_are_missing);
    tcase_add_loop_test(tcase, a_bad_sector_counts_only_where_a_record_may_be,
                        0, 2);
    tcase_add_loop_test(tcase, a_flush_replaces_lost_files, 0, 3);
    tcase_add_test(tcase, turns_are_durable_if_the_redo_log_cannot_be_opened);
    tcase_add_test(tcase, a_failed_write_stops_the_log_and_loses_only_its_turn);
    tcase_add_test(tcase, a_rollback_by_sqlite_stops_the_log);
    tcase_add_test(tcase, a_turn_after_a_failed_one_is_refused);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

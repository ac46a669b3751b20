/* Invariant W5 of docs/design/write-back.md: a client that learns of a mount's
 * progress finds all its earlier work, whenever that mount stops. */
#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/file.h>

#include <check.h>

#include "common/clock.h"
#include "tests/run_suite.h"
#include "tests/sim/mount/pair_sim.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/thread_sim.h"

#include "client/file/file_impl.h"
#include "client/fs/client.h"
#include "client/meta/session_impl.h"

#define OK(call) ck_assert_int_eq((call), 0)

constexpr unsigned N_SHARDS = 3;
constexpr unsigned N_JOBS = 2;
constexpr unsigned PATH_SIZE = 32;
constexpr unsigned FILE_SIZE = 10;
constexpr unsigned EXPIRY_S = 20;

/* ------------------------------------------------------------- planted bugs */

static enum plant {
    PLANT_NONE,
    PLANT_ANY_SHARD,    /* promises are made in several shards at once */
    PLANT_EARLY_COMMIT, /* a write does not follow the promises before it */
    PLANT_NO_HAND_OVER, /* an unlock flushes only the locked file */
} plant;

#define WRAP(name) typeof(name) __real_##name, __wrap_##name

WRAP(file_order_change);
int __wrap_file_order_change(struct file *file)
{
    return plant == PLANT_EARLY_COMMIT ? 0 : __real_file_order_change(file);
}

WRAP(file_store_hand_over);
int __wrap_file_store_hand_over(struct file_store *store, uint64_t flushed)
{
    return plant == PLANT_NO_HAND_OVER
               ? 0
               : __real_file_store_hand_over(store, flushed);
}

WRAP(lock_scope_is_ended_by);
bool __wrap_lock_scope_is_ended_by(struct lock_scope *scope,
                                   const Gabion__LockFile *lock,
                                   struct file_writer *ret_writer)
{
    return plant != PLANT_NO_HAND_OVER &&
           __real_lock_scope_is_ended_by(scope, lock, ret_writer);
}

/* If no promise is counted, no shard is ever open. */
WRAP(session_order_hold);
bool __wrap_session_order_hold(struct session *session, uint32_t shard)
{
    return plant == PLANT_ANY_SHARD ||
           __real_session_order_hold(session, shard);
}

WRAP(session_order_hold_locked);
void __wrap_session_order_hold_locked(struct session *session, uint32_t shard)
{
    if (plant != PLANT_ANY_SHARD) {
        __real_session_order_hold_locked(session, shard);
    }
}

WRAP(session_order_release);
void __wrap_session_order_release(struct session *session)
{
    if (plant != PLANT_ANY_SHARD) {
        __real_session_order_release(session);
    }
}

WRAP(session_order_release_locked);
void __wrap_session_order_release_locked(struct session *session)
{
    if (plant != PLANT_ANY_SHARD) {
        __real_session_order_release_locked(session);
    }
}

/* -------------------------------------------------------------------- calls */

static unsigned n_messages;
static unsigned last_message; /* the writer is cut off after it; 0: never */
static bool is_cut_off;
static int64_t commit_ms; /* how long each message takes at least */

WRAP(meta_client_submit);
int __wrap_meta_client_submit(struct meta_client *client,
                              struct meta_submission *submission,
                              Gabion__SubmitReply **ret_reply)
{
    int rc = __real_meta_client_submit(client, submission, ret_reply);

    if (++n_messages == last_message) {
        is_cut_off = true;
        pair_set_paused(true);
    }
    thread_sim_sleep_ms(commit_ms);
    return rc;
}

struct fd {
    struct mount_sim *mount; /* borrowed */
    fuse_ino_t node;
    struct fuse_file_info fi;
};

static int open_fd(struct mount_sim *mount, const char *path, struct fd *ret_fd)
{
    int rc = mount_sim_open(mount, path, O_RDWR, &ret_fd->fi);

    ret_fd->mount = mount;
    if (rc == 0) {
        ret_fd->node = inode_number(ops_handle(&ret_fd->fi)->inode);
        ret_fd->fi.lock_owner = 1;
    }
    return rc;
}

static int close_fd(struct fd *fd)
{
    return mount_sim_close(fd->mount, &fd->fi);
}

static int write_byte(struct fd *fd, unsigned offset)
{
    struct fuse_req req = mount_sim_begin(fd->mount);

    ops_table.write(&req, fd->node, "x", 1, offset, &fd->fi);
    return mount_sim_end(&req);
}

/* From another process than the one that takes locks. */
static int write_as_stranger(struct fd *fd, unsigned offset, size_t size)
{
    static const uint8_t many[100000];
    const struct fs_caller caller = { .client = pair_client(fd->mount),
                                      .pid = INT32_MAX };

    return fs_write(&caller, ops_handle(&fd->fi), offset, many, size);
}

static int lock_fd(struct fd *fd, int how)
{
    struct fuse_req req = mount_sim_begin(fd->mount);

    ops_table.flock(&req, fd->node, &fd->fi, how | LOCK_NB);
    return mount_sim_end(&req);
}

/* As the other mount sees it; 0 if the file does not exist. */
static unsigned size_of(const char *path)
{
    struct stat stat;

    return mount_sim_stat(other, path, &stat) == 0 ? (unsigned)stat.st_size : 0;
}

static void begin(uint64_t seed, enum plant planted)
{
    plant = planted;
    last_message = 0;
    is_cut_off = false;
    commit_ms = 0;
    pair_begin(seed, N_SHARDS);
    OK(mount_sim_chdir(other, "/d"));
    pair_wait_s(1);
}

static void end(void)
{
    pair_set_paused(false);
    pair_wait_s(2);
    OK(pair_sync());
    pair_end();
}

/* ------------------------------------------------------------------ markers */

/* How a job reports that it has finished a step. */
enum marker {
    NEW_FILE,
    OPEN_LOG,
    REOPENED_LOG,
    N_MARKERS
};

struct job {
    pthread_t thread;
    char tag;
    enum marker marker;
    const char *marker_dir;
    unsigned run_length; /* of the outputs in one shard */
    unsigned pause_ms;
    unsigned n_steps; /* begun */
    struct fd log;
};

static void name_output(const struct job *job, unsigned i, char *path)
{
    (void)snprintf(path, PATH_SIZE, "%s%c%u",
                   i / job->run_length % 2 == 0 ? "" : "far/", job->tag, i);
}

static void name_marker(const struct job *job, unsigned i, char *path)
{
    (void)snprintf(path, PATH_SIZE, "%s%c-done%u", job->marker_dir, job->tag,
                   job->marker == NEW_FILE ? i : 0);
}

static int mark(struct job *job, unsigned i)
{
    char path[PATH_SIZE];
    int rc;

    name_marker(job, i, path);
    if (job->marker != REOPENED_LOG) {
        return job->marker == NEW_FILE ? pair_put(writer, path, 'm', 1)
                                       : write_byte(&job->log, i);
    }
    rc = open_fd(writer, path, &job->log);
    if (rc == 0) {
        rc = write_byte(&job->log, i);
        rc = close_fd(&job->log) != 0 ? -EIO : rc;
    }
    return rc;
}

static void *work(void *context)
{
    struct job *job = context;
    int rc = 0;

    while (rc == 0 && !is_cut_off) {
        unsigned i = job->n_steps++;
        char path[PATH_SIZE];

        name_output(job, i, path);
        rc = pair_put(writer, path, job->tag, FILE_SIZE);
        rc = rc != 0 ? rc : mark(job, i);
        thread_sim_sleep_ms((int64_t)thread_sim_random(job->pause_ms));
    }
    ck_assert(is_cut_off);
    return nullptr;
}

static void prepare(struct job *job, char tag)
{
    static const unsigned run_lengths[] = { 1, 7, 10000 };
    char path[PATH_SIZE];

    *job = (struct job){ .tag = tag };
    job->marker = (enum marker)thread_sim_random(N_MARKERS);
    job->marker_dir = thread_sim_random(2) == 0 ? "" : "far/";
    job->run_length = run_lengths[thread_sim_random(3)];
    job->pause_ms = thread_sim_random(2) == 0 ? 6 : 60;
    name_marker(job, 0, path);
    if (job->marker != NEW_FILE) {
        OK(pair_put(thread_sim_random(2) == 0 ? writer : other, path, 'm', 0));
    }
    if (job->marker == OPEN_LOG) {
        OK(open_fd(writer, path, &job->log));
    }
}

/* Whether the other mount finds the output of the last steps that are marked.
 */
static bool has_outputs(const struct job *job)
{
    char path[PATH_SIZE];
    unsigned n = job->n_steps;

    for (; n > 0; n--) {
        name_marker(job, n - 1, path);
        if (size_of(path) >= (job->marker == NEW_FILE ? 1 : n)) {
            break;
        }
    }
    for (unsigned i = n > 20 ? n - 20 : 0; i < n; i++) {
        name_output(job, i, path);
        if (!pair_has(path, job->tag, FILE_SIZE)) {
            return false;
        }
    }
    return true;
}

/* Defer more ops than one message takes. */
static void fill_queue(void)
{
    char path[PATH_SIZE];

    for (unsigned i = 0; i < SESSION_MESSAGE_OPS + 20; i++) {
        (void)snprintf(path, sizeof path, "older%u", i);
        OK(mount_sim_mkdir(writer, path));
    }
}

/* The check is repeated while the writer replays its changes. */
static bool markers_hold(uint64_t seed, enum plant planted)
{
    struct job jobs[N_JOBS];
    size_t n = 1 + seed % N_JOBS;
    bool has_backlog = seed % 3 == 2;
    bool holds = true;

    begin(seed, planted);
    for (size_t i = 0; i < n; i++) {
        prepare(&jobs[i], (char)('a' + i));
    }
    if (has_backlog) {
        fill_queue();
    }
    last_message =
        n_messages + 1 + (unsigned)thread_sim_random(has_backlog ? 3 : 14);
    for (size_t i = 0; i < n; i++) {
        OK(pthread_create(&jobs[i].thread, nullptr, work, &jobs[i]));
    }
    while (!is_cut_off) {
        pair_wait_s(1);
    }
    pair_wait_s(EXPIRY_S);
    for (unsigned round = 0; round < 4; round++) {
        for (size_t i = 0; i < n; i++) {
            holds = holds && has_outputs(&jobs[i]);
        }
        pair_set_paused(false);
        thread_sim_sleep_ms((int64_t)thread_sim_random(150));
    }
    for (size_t i = 0; i < n; i++) {
        OK(pthread_join(jobs[i].thread, nullptr));
        OK(jobs[i].marker == OPEN_LOG ? close_fd(&jobs[i].log) : 0);
    }
    end();
    return holds;
}

START_TEST(a_marker_never_precedes_the_work)
{
    ck_assert(markers_hold((uint64_t)_i, PLANT_NONE));
}
END_TEST

START_TEST(a_planted_bug_lets_a_marker_precede_the_work)
{
    for (uint64_t seed = 0; markers_hold(seed, (enum plant)_i); seed++) {
        ck_assert_uint_lt(seed, 100);
    }
}
END_TEST

/* -------------------------------------------------------------------- locks */

/* Bit 0 of `how`: the lock is leased; bit 1: it ends with a close; bit 2: the
 * writer stalls before the other mount asks for it. */
static bool lock_guards_all(int how, enum plant planted)
{
    struct fd lock;
    struct fd next;
    struct fd data;
    bool guards;

    begin((uint64_t)how, planted);
    OK(pair_put(other, "lock", 'l', 0));
    OK(pair_put(other, "far/data", 'd', 0));
    OK(open_fd(writer, "lock", &lock));
    OK(open_fd(other, "lock", &next));
    OK(open_fd(writer, "far/data", &data));
    for (int i = 0; i < how % 2 * 3; i++) {
        OK(lock_fd(&lock, LOCK_EX));
        OK(lock_fd(&lock, LOCK_UN));
    }
    OK(lock_fd(&lock, LOCK_EX));
    OK(mount_sim_mkdir(writer, "far/new"));
    OK(pair_put(writer, "far/new/closed", 'c', FILE_SIZE));
    OK((how & 4) == 0 ? write_as_stranger(&data, 0, 1) : write_byte(&data, 0));
    OK((how & 2) == 0 ? lock_fd(&lock, LOCK_UN) : close_fd(&lock));
    OK((how & 4) == 0 ? lock_fd(&next, LOCK_EX) : 0);
    pair_set_paused(true);
    pair_wait_s(EXPIRY_S);
    OK(lock_fd(&next, LOCK_EX));
    guards =
        size_of("far/data") == 1 && pair_has("far/new/closed", 'c', FILE_SIZE);
    pair_set_paused(false);
    OK((how & 2) == 0 ? close_fd(&lock) : 0);
    OK(close_fd(&next));
    OK(close_fd(&data));
    end();
    return guards;
}

START_TEST(a_lock_passes_on_with_the_work_in_all_shards)
{
    ck_assert(lock_guards_all(_i, PLANT_NONE));
    ck_assert(!lock_guards_all(_i, PLANT_NO_HAND_OVER));
}
END_TEST

/* The calls of SQLite. No other mount has asked for the lock. */
START_TEST(a_transaction_survives_its_mount)
{
    struct fd db;

    begin(1, PLANT_NONE);
    OK(pair_put(writer, "db", 'd', 0));
    OK(open_fd(writer, "db", &db));
    for (unsigned i = 0; i < 5; i++) {
        OK(lock_fd(&db, LOCK_EX));
        OK(pair_put(writer, "db-journal", 'j', FILE_SIZE));
        OK(write_byte(&db, i));
        OK(fs_fsync(ops_handle(&db.fi)));
        OK(mount_sim_remove(writer, "db-journal", false));
        OK(lock_fd(&db, LOCK_UN));
    }
    pair_set_paused(true);
    pair_wait_s(EXPIRY_S);
    ck_assert_uint_eq(size_of("db-journal"), 0);
    ck_assert_uint_eq(size_of("db"), 5);
    pair_set_paused(false);
    OK(close_fd(&db));
    end();
}
END_TEST

START_TEST(a_transaction_that_outlives_its_lock_leaves_the_journal_alone)
{
    struct fd journal;
    struct fd db;

    begin(1, PLANT_NONE);
    OK(pair_put(writer, "db", 'd', 0));
    OK(pair_put(writer, "db-journal", 'j', FILE_SIZE));
    OK(open_fd(writer, "db", &db));
    OK(open_fd(writer, "db-journal", &journal));
    OK(lock_fd(&db, LOCK_EX));
    OK(fs_fsync(ops_handle(&db.fi)));
    pair_set_paused(true);
    pair_wait_s(EXPIRY_S);
    pair_set_paused(false);
    pair_wait_s((unsigned)_i * 5);
    ck_assert_int_eq(mount_sim_remove(writer, "db-journal", false), -EIO);
    ck_assert_int_eq(write_byte(&journal, 0), -EIO);
    ck_assert_int_eq(lock_fd(&db, LOCK_SH), -EIO);
    OK(close_fd(&journal));
    ck_assert(pair_has("db-journal", 'j', FILE_SIZE));
    OK(lock_fd(&db, LOCK_UN));
    OK(mount_sim_remove(writer, "db-journal", false));
    OK(close_fd(&db));
    end();
}
END_TEST

/* ------------------------------------------------------------ how W4 meets it
 */

START_TEST(another_programs_stuck_data_holds_up_no_lock)
{
    struct fd lock;
    struct fd stuck;
    struct fd data;
    int64_t since_ms;

    plant = PLANT_NONE;
    last_message = 0;
    pair_begin(1, 1);
    OK(pair_put(other, "/d/lock", 'l', 0));
    OK(pair_put(other, "/d/stuck", 's', 0));
    OK(pair_put(other, "/d/data", 'd', _i == 0 ? 100000 : 0));
    OK(open_fd(writer, "lock", &lock));
    OK(open_fd(writer, "stuck", &stuck));
    OK(open_fd(writer, "data", &data));
    OK(lock_fd(&lock, LOCK_EX));
    pair_set_nodes(2, FAKE_GONE);
    OK(write_as_stranger(&stuck, 1, 100000));
    OK(write_byte(&data, 100000));
    since_ms = clock_mono_ms(); /* simulated */
    OK(lock_fd(&lock, LOCK_UN));
    ck_assert_int_lt(clock_mono_ms() - since_ms, 6000);
    ck_assert_uint_eq(size_of("/d/data"), 100001);
    pair_set_nodes(2, FAKE_OK);
    OK(close_fd(&lock));
    OK(close_fd(&stuck));
    OK(close_fd(&data));
    ck_assert_uint_eq(size_of("/d/stuck"), 100001);
    end();
}
END_TEST

static void *restart_nodes(void *context)
{
    thread_sim_sleep_ms(20000);
    pair_set_nodes(2, FAKE_OK);
    return context;
}

/* Bit 0: the lock is leased; bit 1: it ends with a close; bit 2: writeback has
 * stalled before; bit 3: the data is too large to go inline. */
START_TEST(a_lock_never_passes_on_without_its_holders_data)
{
    static const char many[600000];
    unsigned n = (_i & 8) != 0 ? 8 : 1;
    pthread_t thread;
    struct fd lock;
    struct fd next;
    struct fd data;

    plant = PLANT_NONE;
    last_message = 0;
    pair_begin(1, 1);
    OK(pair_put(other, "/d/lock", 'l', 0));
    OK(pair_put(other, "/d/data", 'd', 0));
    OK(open_fd(writer, "lock", &lock));
    OK(open_fd(other, "/d/lock", &next));
    OK(open_fd(writer, "data", &data));
    for (int i = 0; i < _i % 2 * 3; i++) {
        OK(lock_fd(&lock, LOCK_EX));
        OK(lock_fd(&lock, LOCK_UN));
    }
    OK(lock_fd(&lock, LOCK_EX));
    pair_set_nodes(2, FAKE_GONE);
    OK(pthread_create(&thread, nullptr, restart_nodes, nullptr));
    OK(write_byte(&lock, 0)); /* or even a leased unlock would commit */
    for (unsigned i = 0; i < n; i++) {
        struct fuse_req req = mount_sim_begin(writer);

        ops_table.write(&req, data.node, many, sizeof many,
                        (off_t)(i * sizeof many), &data.fi);
        OK(mount_sim_end(&req));
    }
    pair_wait_s((_i & 4) != 0 ? 8 : 0);
    OK((_i & 2) == 0 ? lock_fd(&lock, LOCK_UN) : close_fd(&lock));
    OK(lock_fd(&next, LOCK_EX));
    ck_assert_uint_eq(size_of("/d/data"), n * sizeof many);
    OK(pthread_join(thread, nullptr));
    OK((_i & 2) == 0 ? close_fd(&lock) : 0);
    OK(close_fd(&next));
    OK(close_fd(&data));
    end();
}
END_TEST

START_TEST(a_shard_that_is_down_holds_up_no_other)
{
    uint64_t ino;

    begin(1, PLANT_NONE);
    OK(mount_sim_find(writer, "far", &ino));
    for (char path[] = "far/0"; path[4] < '5'; path[4]++) {
        OK(pair_put(writer, path, 'f', FILE_SIZE));
    }
    ck_assert_uint_gt(session_n_deferred(pair_client(writer)->session), 0);
    shards_sim_kill(meta_client_shard(pair_client(writer)->meta, ino), 60000);
    OK(pair_put(writer, "near", 'n', FILE_SIZE));
    ck_assert(!shards_sim_serves(ino) && size_of("near") == FILE_SIZE);
    thread_sim_sleep_ms(62000);
    ck_assert(pair_has("far/4", 'f', FILE_SIZE));
    end();
}
END_TEST

/* -------------------------------------------------------------------- turns */

constexpr unsigned N_FILES = 600;

static void *create_files(void *context)
{
    for (unsigned i = 0; i < N_FILES; i++) {
        char path[PATH_SIZE];

        (void)snprintf(path, sizeof path, "%s%u", (const char *)context, i);
        OK(pair_put(writer, path, 'f', FILE_SIZE));
        thread_sim_sleep_ms(i % 2);
    }
    return nullptr;
}

/* Without deferring, each file takes two messages. */
START_TEST(programs_in_two_shards_keep_deferring)
{
    char prefixes[2][8] = { "f", "far/f" };
    pthread_t thread;

    begin((uint64_t)_i, PLANT_NONE);
    n_messages = 0;
    commit_ms = 2;
    OK(pthread_create(&thread, nullptr, create_files, prefixes[0]));
    (void)create_files(prefixes[1]);
    OK(pthread_join(thread, nullptr));
    ck_assert_uint_lt(n_messages, N_FILES / 3);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mount_progress");
    TCase *tcase = tcase_create("progress");

    tcase_add_loop_test(tcase, a_marker_never_precedes_the_work, 0,
                        (int)test_sized(16, 600));
    tcase_add_loop_test(tcase, a_planted_bug_lets_a_marker_precede_the_work,
                        PLANT_ANY_SHARD, PLANT_EARLY_COMMIT + 1);
    tcase_add_loop_test(tcase, a_lock_passes_on_with_the_work_in_all_shards, 0,
                        8);
    tcase_add_test(tcase, a_transaction_survives_its_mount);
    tcase_add_loop_test(tcase, another_programs_stuck_data_holds_up_no_lock, 0,
                        2);
    tcase_add_loop_test(tcase, a_lock_never_passes_on_without_its_holders_data,
                        0, 16);
    tcase_add_loop_test(
        tcase, a_transaction_that_outlives_its_lock_leaves_the_journal_alone, 0,
        2);
    tcase_add_test(tcase, a_shard_that_is_down_holds_up_no_other);
    tcase_add_loop_test(tcase, programs_in_two_shards_keep_deferring, 0, 3);
    tcase_set_timeout(tcase, 120);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

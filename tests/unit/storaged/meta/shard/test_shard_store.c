/* The shard's database and log: checkpoints, snapshots, failures, kill -9. */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>
#include <sqlite3.h>

#include "common/buf.h"
#include "common/clock.h"
#include "storaged/meta/check/meta_check.h"
#include "storaged/meta/shard/shard_internal.h"
#include "tests/lib/shard_world.h"
#include "tests/run_suite.h"

#define PATIENCE_MS 60000

static struct shard_world world;

static void setup(void)
{
    shard_world_init(&world);
}

static void teardown(void)
{
    shard_world_close(&world);
}

static struct shard_stats stats(void)
{
    struct shard_stats figures;

    shard_get_stats(world.shard, &figures);
    return figures;
}

/* --------------------------------------------------- checkpoints, snapshots */

START_TEST(a_long_wal_is_checkpointed)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;
    struct meta_db *db;
    uint64_t session;

    world.wal_pages_max = 50;
    shard_world_start(&world);
    session = shard_world_session(&world);
    for (unsigned i = 0; i < 200; i++) { /* each read forces a commit */
        (void)shard_world_reserve(&world, session, 2 + i, 1);
        ck_assert_uint_eq(shard_world_lookup(&world, "missing"), 0);
    }
    while (stats().checkpoints == 0) {
        look_again(deadline_ms);
    }
    db = shard_hold(world.shard);
    ck_assert_uint_le(meta_db_wal_pages(db), 50 + 400);
    shard_release(world.shard);
}
END_TEST

static uint64_t little_room(void *context)
{
    (void)context;
    return 1;
}

START_TEST(a_busy_wal_returns_its_space_if_the_reserve_allows)
{
    const off_t grown_size = 8 << 20;
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;
    char path[sizeof world.path + 4];
    struct stat file;
    uint64_t session;

    world.log_room = little_room;
    world.reserve = (_i == 0 ? 16u : 2u) << 20;
    shard_world_start(&world);
    session = shard_world_session(&world);
    (void)snprintf(path, sizeof path, "%s-wal", world.path);
    ck_assert_int_eq(truncate(path, grown_size), 0);
    for (uint64_t i = 0, first = stats().checkpoints;
         stats().checkpoints < first + 3; i++) {
        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
        (void)shard_world_reserve(&world, session, 2 + i, 1);
        ck_assert_uint_eq(shard_world_lookup(&world, "missing"), 0);
    }
    ck_assert_int_eq(stat(path, &file), 0);
    ck_assert_int_eq(file.st_size < grown_size, _i == 0);
}
END_TEST

START_TEST(applied_entries_stay_in_the_backlog_until_a_checkpoint)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;
    uint64_t session;

    shard_world_start(&world);
    session = shard_world_session(&world);
    for (unsigned i = 0; i < 100; i++) {
        (void)shard_world_reserve(&world, session, 2 + i, 1);
    }
    ck_assert_uint_eq(stats().checkpoints, 0);
    ck_assert_uint_ge(shard_backlog_size(world.shard), 1000);
    shard_store_backlog(world.shard);
    while (shard_backlog_size(world.shard) > 0) {
        look_again(deadline_ms);
    }
    ck_assert_uint_eq(stats().checkpoints, 1);
}
END_TEST

START_TEST(snapshots_are_taken_and_the_log_shrinks)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;
    uint64_t session, first, last;
    uint64_t next = 0;

    world.snapshot_entries = 50;
    world.trailing = 10;
    shard_world_start(&world);
    session = shard_world_session(&world);
    for (unsigned i = 0; i < 300; i++) {
        next = shard_world_reserve(&world, session, 2 + i, 1);
    }
    /* The last of them may be 49 entries old, and leaves 10. */
    do {
        shard_world_log(&world, &first, &last);
        look_again(deadline_ms);
    } while (last - first > 10 + 50 + 50);
    ck_assert_uint_ge(stats().snapshots, 2);
    ck_assert_uint_le(stats().snapshots, 300 / 50 + 1);

    shard_world_stop(&world);
    shard_world_start(&world);
    shard_world_log(&world, &first, &last);
    ck_assert_uint_gt(first, 1);
    ck_assert_uint_gt(shard_world_reserve(&world, session, 302, 1), next);
}
END_TEST

/* ----------------------------------------------------------------- failures */

static void set_limit(rlim_t bytes)
{
    struct rlimit limit;

    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = bytes;
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
}

/* Create files until it fails; how many there are. */
static unsigned create_until_refused(uint64_t session, uint64_t ino)
{
    struct sent sent;
    char name[32];
    unsigned n = 0;

    for (;;) {
        int rc;

        (void)snprintf(name, sizeof name, "n%u", n);
        op_create(&sent.box, session, 3 + n, name, ino + n);
        rc = sent_run(&sent, world.shard);
        if (rc != 0) {
            ck_assert_int_eq(rc, -EREMCHG);
            return n;
        }
        n++;
    }
}

/* Submit sent->box until the shard answers, as a client does. */
static int run_until_answered(struct sent *sent)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;
    int rc;

    while ((rc = sent_run(sent, world.shard)) == -EREMCHG) {
        look_again(deadline_ms);
    }
    return rc;
}

/* No file can grow any more: RLIMIT_FSIZE. */
START_TEST(a_full_disk_takes_the_replica_out_until_there_is_room)
{
    uint64_t session, ino;
    struct sent sent;
    char name[32];
    unsigned n;

    (void)signal(SIGXFSZ, SIG_IGN);
    shard_world_start(&world);
    session = shard_world_session(&world);
    ino = shard_world_reserve(&world, session, 2, 100000);
    set_limit(1 << 20);
    n = create_until_refused(session, ino);
    ck_assert_uint_gt(n, 10);
    ck_assert_int_eq(shard_world_read(&world), -EREMCHG);
    (void)usleep(3 * SHARD_WORLD_RESTART_MS * 1000); /* some attempts */

    set_limit(RLIM_INFINITY);
    (void)snprintf(name, sizeof name, "n%u", n); /* as a client asks again */
    op_create(&sent.box, session, 3 + n, name, ino + n);
    ck_assert_int_eq(run_until_answered(&sent), 0);
    for (unsigned i = 0; i <= n; i++) {
        (void)snprintf(name, sizeof name, "n%u", i);
        ck_assert_uint_eq(shard_world_lookup(&world, name), ino + i);
    }
}
END_TEST

static void execute(const char *sql)
{
    sqlite3 *sqlite;
    char *why = NULL;

    ck_assert_int_eq(sqlite3_open(world.path, &sqlite), SQLITE_OK);
    (void)sqlite3_busy_timeout(sqlite, 10000);
    ck_assert_msg(sqlite3_exec(sqlite, sql, NULL, NULL, &why) == SQLITE_OK,
                  "%s", why);
    (void)sqlite3_close(sqlite);
}

/* What has been committed is applied when the database can be used again. */
START_TEST(a_failing_database_takes_the_replica_out_and_loses_nothing)
{
    uint64_t session, ino;
    struct sent sent;

    shard_world_start(&world);
    session = shard_world_session(&world);
    ino = shard_world_reserve(&world, session, 2, 10);
    execute("CREATE TRIGGER broken BEFORE INSERT ON dentry "
            "BEGIN SELECT RAISE(ABORT, 'broken'); END");
    op_create(&sent.box, session, 3, "a", ino);
    ck_assert_int_eq(sent_run(&sent, world.shard), -EREMCHG);
    ck_assert_uint_eq(sent.n_done, 1);
    ck_assert_int_eq(shard_world_read(&world), -EREMCHG);
    execute("DROP TRIGGER broken");
    ck_assert_int_eq(run_until_answered(&sent), 0);
    ck_assert_uint_eq(shard_world_lookup(&world, "a"), ino);
}
END_TEST

/* ------------------------------------------------- an entry that is no entry
 */

struct raw {
    struct raft_submission submission;
    sem_t done;
};

static void raw_done(struct raft_submission *submission)
{
    (void)sem_post(&((struct raw *)submission)->done);
}

/* Put bytes into the log. */
static void raw_start(struct raw *raw, const void *bytes, size_t size)
{
    raw->submission = (struct raft_submission){ .done = raw_done };
    raw->submission.data = buf_new(size);
    memcpy(raw->submission.data->data, bytes, size);
    (void)sem_init(&raw->done, 0, 0);
    raft_node_submit(world.raft, &raw->submission);
}

static void raw_finish(struct raw *raw)
{
    ck_assert(sem_wait_ms(&raw->done, PATIENCE_MS));
    ck_assert_int_eq(raw->submission.rc, 0);
    buf_unref(raw->submission.data);
}

/* The raft thread, stopped in the midst of a turn. */
struct halt {
    pthread_t thread;
    sem_t entered;
    sem_t go;
};

static int halt_turn(struct raft_group *group, uint64_t now_ms, void *context)
{
    struct halt *halt = context;

    (void)group;
    (void)now_ms;
    (void)sem_post(&halt->entered);
    (void)sem_wait(&halt->go);
    return 0;
}

static void *run_halt(void *context)
{
    int rc = raft_node_call(world.raft, 0, halt_turn, context);

    (void)rc; /* -ENOENT: the replica is out by now */
    return NULL;
}

static void halt_start(struct halt *halt)
{
    (void)sem_init(&halt->entered, 0, 0);
    (void)sem_init(&halt->go, 0, 0);
    ck_assert_int_eq(pthread_create(&halt->thread, NULL, run_halt, halt), 0);
}

static void halt_end(struct halt *halt)
{
    (void)sem_post(&halt->go);
    (void)pthread_join(halt->thread, NULL);
}

/* Let others get as far as they can: what cannot be waited for here is that a
 * message has been queued. Too short it spoils the trap, not the test. */
static void breathe(void)
{
    (void)usleep(100000);
}

static const uint8_t good[] = { 8, 1 }; /* version: 1 */
static const uint8_t bad[] = { 0xff, 0xff, 0xff };

/* What follows it must not be applied: the replica would differ from others.
 * The raft thread is made to hand over the next entry when it has not heard yet
 * that the replica has failed: it is in a turn that began with the news that
 * this entry is on the disk. */
START_TEST(nothing_is_applied_beyond_an_entry_that_cannot_be)
{
    struct halt halts[4]; /* submitted in the second turn, written in the
                             third, known to be written in the fourth */
    struct raw raws[2];
    struct sent sent;
    uint64_t first, last;

    shard_world_start(&world);
    (void)shard_world_session(&world); /* the first entry has been applied */
    __atomic_store_n(&world.holds, true, __ATOMIC_SEQ_CST);
    op_open(&sent.box);
    sent_start(&sent, world.shard);
    ck_assert(sem_wait_ms(&world.entered, PATIENCE_MS));
    raw_start(&raws[0], bad, sizeof bad); /* waits for the apply thread */
    raw_finish(&raws[0]);
    breathe();
    shard_world_log(&world, &first, &last);
    for (unsigned i = 0; i < 4; i++) {
        halt_start(&halts[i]);
        if (i > 0) {
            breathe();
            halt_end(&halts[i - 1]); /* to the next one */
        }
        ck_assert(sem_wait_ms(&halts[i].entered, PATIENCE_MS));
        if (i == 0) {
            raw_start(&raws[1], good, sizeof good);
        }
        breathe();
    }
    __atomic_store_n(&world.holds, false, __ATOMIC_SEQ_CST);
    (void)sem_post(&world.go);
    ck_assert_int_eq(sent_finish(&sent), 0);
    breathe();
    halt_end(&halts[3]);
    raw_finish(&raws[1]);
    for (unsigned i = 0; i < 5; i++) { /* over some restarts */
        ck_assert_uint_lt(shard_applied(world.shard), raws[0].submission.index);
        (void)usleep(SHARD_WORLD_RESTART_MS * 1000);
    }
}
END_TEST

/* --------------------------------------------------------- background tasks */

/* A task on the thread of the shard's checkpoints. */
struct blocker {
    struct pool_task task; /* must be first */
    sem_t entered;
    sem_t go;
};

static void block(struct pool_task *task)
{
    struct blocker *blocker = (struct blocker *)task;

    (void)sem_post(&blocker->entered);
    (void)sem_wait(&blocker->go);
}

/* Returns when the tasks that were due have run. */
static void blocker_start(struct blocker *blocker)
{
    (void)sem_init(&blocker->entered, 0, 0);
    (void)sem_init(&blocker->go, 0, 0);
    pool_task_init(&blocker->task, world.checkpointers, 0, block);
    pool_task_post(&blocker->task);
    ck_assert(sem_wait_ms(&blocker->entered, PATIENCE_MS));
}

static void blocker_end(struct blocker *blocker)
{
    (void)sem_post(&blocker->go);
    pool_task_cancel(&blocker->task);
}

static void *run_stop(void *shard)
{
    shard_stop(shard);
    return NULL;
}

/* The last transaction asks for a checkpoint while the shard stops. */
START_TEST(a_stopped_shard_leaves_no_task_behind)
{
    struct blocker blocker;
    struct sent sent;
    pthread_t thread;

    world.wal_pages_max = 1;
    shard_world_start(&world);
    (void)shard_world_session(&world);
    blocker_start(&blocker);
    __atomic_store_n(&world.holds, true, __ATOMIC_SEQ_CST);
    op_open(&sent.box);
    sent_start(&sent, world.shard);
    ck_assert(sem_wait_ms(&world.entered, PATIENCE_MS));
    ck_assert_int_eq(pthread_create(&thread, NULL, run_stop, world.shard), 0);
    breathe();
    __atomic_store_n(&world.holds, false, __ATOMIC_SEQ_CST);
    (void)sem_post(&world.go);
    (void)pthread_join(thread, NULL);
    (void)sent_finish(&sent);
    ck_assert(!world.shard->checkpoint_task.is_posted);
    blocker_end(&blocker);
}
END_TEST

static _Atomic unsigned n_refused_writes;

/* Only the shard's database is affected. */
static ssize_t refuse_write(int fd, const void *bytes, size_t n, off_t offset)
{
    struct stat written;
    struct stat database;

    if (fstat(fd, &written) != 0 || stat(world.path, &database) != 0 ||
        written.st_ino != database.st_ino) {
        return pwrite(fd, bytes, n, offset);
    }
    n_refused_writes++;
    errno = ENOSPC;
    return -1;
}

/* NULL restores SQLite's own function. */
static void replace_write(sqlite3_syscall_ptr function)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find("unix");

    (void)vfs->xSetSystemCall(vfs, "pwrite", function);
    (void)vfs->xSetSystemCall(vfs, "pwrite64", function);
}

static off_t wal_size(void)
{
    char path[sizeof world.path + 4];
    struct stat status;

    (void)snprintf(path, sizeof path, "%s-wal", world.path);
    ck_assert_int_eq(stat(path, &status), 0);
    return status.st_size;
}

START_TEST(a_quiet_shard_on_a_full_disk_stays_in_service)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;
    uint64_t session, term;

    shard_world_start(&world);
    session = shard_world_session(&world);
    for (unsigned i = 0; wal_size() < 300 << 10; i++) {
        (void)shard_world_reserve(&world, session, 2 + i, 1);
    }
    term = __atomic_load_n(&world.term, __ATOMIC_SEQ_CST);
    n_refused_writes = 0;
    replace_write((sqlite3_syscall_ptr)refuse_write);
    while (n_refused_writes < 3) {
        shard_note_quiet(world.shard, 0);
        look_again(deadline_ms);
        ck_assert_int_eq(shard_world_read(&world), 0);
    }
    replace_write(NULL);
    while (wal_size() > 0) {
        shard_note_quiet(world.shard, 0);
        look_again(deadline_ms);
    }
    ck_assert_uint_eq(__atomic_load_n(&world.term, __ATOMIC_SEQ_CST), term);
}
END_TEST

/* ----------------------------------------------------------------- kill -9 */

struct answered {
    uint64_t ino;
    char name[24];
};

struct victim {
    unsigned number;
    unsigned round;
    int fd; /* of the pipe to the parent */
};

static void *create_until_killed(void *context)
{
    const struct victim *victim = context;
    uint64_t session = shard_world_session(&world);
    uint64_t ino = shard_world_reserve(&world, session, 2, 1u << 20);
    struct answered answered = { 0 };
    struct sent sent;

    for (unsigned i = 0;; i++) {
        answered.ino = ino + i;
        (void)snprintf(answered.name, sizeof answered.name, "k%u-%u-%u",
                       victim->round, victim->number, i);
        op_create(&sent.box, session, 3 + i, answered.name, ino + i);
        if (sent_run(&sent, world.shard) != 0 ||
            write(victim->fd, &answered, sizeof answered) < 0) {
            _exit(1);
        }
    }
    return NULL;
}

/* Checkpoints and snapshots are killed, too. */
static void live_until_killed(unsigned round, int fd)
{
    struct victim victims[4];
    pthread_t threads[4];

    shard_world_start(&world);
    for (unsigned i = 0; i < 4; i++) {
        victims[i] = (struct victim){ i, round, fd };
        (void)pthread_create(&threads[i], NULL, create_until_killed,
                             &victims[i]);
    }
    (void)pthread_join(threads[0], NULL);
    _exit(1);
}

/* Numerical Recipes' generator: enough to choose moments. */
static uint32_t random_number(void)
{
    static uint32_t state = 1;

    state = state * 1664525u + 1013904223u;
    return state >> 8;
}

/* Answers that are written to the pipe, at most `n`, after those that there
 * are. */
static void take_answers(int fd,
                         unsigned n,
                         struct answered **all,
                         size_t *n_all)
{
    struct answered answered;

    while (n > 0 &&
           read(fd, &answered, sizeof answered) == (ssize_t)sizeof answered) {
        *all = reallocarray(*all, *n_all + 1, sizeof **all);
        (*all)[(*n_all)++] = answered;
        n--;
    }
}

/* Kill it at a random moment after its first answer. */
static void live_one_round(unsigned round, struct answered **all, size_t *n)
{
    int fds[2];
    pid_t pid;

    ck_assert_int_eq(pipe(fds), 0);
    pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        (void)close(fds[0]);
        live_until_killed(round, fds[1]);
    }
    (void)close(fds[1]);
    take_answers(fds[0], 1 + random_number() % 200, all, n);
    (void)kill(pid, SIGKILL);
    (void)waitpid(pid, NULL, 0);
    take_answers(fds[0], UINT32_MAX, all, n);
    (void)close(fds[0]);
}

START_TEST(answered_ops_survive_kill)
{
    struct answered *all = NULL;
    struct meta_findings findings = { 0 };
    size_t n = 0;

    world.wal_pages_max = 100;
    world.snapshot_entries = 40;
    world.trailing = 5;
    for (unsigned round = 0; round < 10; round++) {
        size_t n_before = n;

        live_one_round(round, &all, &n);
        ck_assert_uint_gt(n, n_before);
        shard_world_start(&world);
        for (size_t i = n_before; i < n; i++) {
            ck_assert_uint_eq(shard_world_lookup(&world, all[i].name),
                              all[i].ino);
        }
        shard_world_stop(&world);
    }
    shard_world_start(&world);
    for (size_t i = 0; i < n; i++) {
        ck_assert_uint_eq(shard_world_lookup(&world, all[i].name), all[i].ino);
    }
    ck_assert_int_eq(
        shard_run_op(world.shard, GABION__OP__BODY_MIGRATE,
                     &(Gabion__Migrate){
                         PROTOBUF_C_MESSAGE_INIT(&gabion__migrate__descriptor),
                         FEATURE_LEVEL_FLOOR }),
        0);
    ck_assert_int_eq(meta_db_flush(shard_hold(world.shard)), 0);
    shard_release(world.shard);
    ck_assert_int_eq(meta_check(shard_hold(world.shard), NULL, NULL, &findings),
                     0);
    shard_release(world.shard);
    ck_assert_uint_eq(findings.n, 0);
    meta_findings_clear(&findings);
    free(all);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("shard_store");
    TCase *tcase = tcase_create("shard_store");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 100);
    tcase_add_test(tcase, a_long_wal_is_checkpointed);
    tcase_add_loop_test(
        tcase, a_busy_wal_returns_its_space_if_the_reserve_allows, 0, 2);
    tcase_add_test(tcase,
                   applied_entries_stay_in_the_backlog_until_a_checkpoint);
    tcase_add_test(tcase, snapshots_are_taken_and_the_log_shrinks);
    tcase_add_test(tcase,
                   a_full_disk_takes_the_replica_out_until_there_is_room);
    tcase_add_test(tcase,
                   a_failing_database_takes_the_replica_out_and_loses_nothing);
    tcase_add_test(tcase, nothing_is_applied_beyond_an_entry_that_cannot_be);
    tcase_add_test(tcase, a_stopped_shard_leaves_no_task_behind);
    tcase_add_test(tcase, a_quiet_shard_on_a_full_disk_stays_in_service);
    tcase_add_test(tcase, answered_ops_survive_kill);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

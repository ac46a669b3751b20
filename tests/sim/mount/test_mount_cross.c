/* Renames, links and removals between leased directories of different shards.
 * They are deferred, share messages, and reach each shard in call order and
 * after the data that was written before them. */
#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/op.h"
#include "tests/lib/mount_sim_request.h"
#include "tests/run_suite.h"
#include "tests/sim/mount/calls_sim.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/thread_sim.h"

#include "client/fs/client.h"

constexpr unsigned N_SHARDS = 3;
constexpr unsigned FILES = 300;
constexpr unsigned FILE_SIZE = 100;
constexpr unsigned PATH_SIZE = 48;

static char folder[64];
static char dirs[N_SHARDS][16]; /* by shard */
static struct mount_sim *mover;
static struct mount_sim *other;

/* What has been sent to the shards. */
static struct {
    size_t n_messages;
    size_t n_crossing;             /* ops */
    size_t n_versioned;            /* those that require a data version */
    size_t n_crossing_at_commit;   /* before the last commit of data */
    int64_t last_ns[N_SHARDS];     /* time of the latest change of a name */
    size_t n_reordered;            /* changes that were sent after later ones */
    uint64_t unwritten[4 * FILES]; /* files that have a name and no data */
    size_t n_unwritten;
    size_t n_exposed; /* messages that named such a file in another shard */
} seen;

/* ---------------------------------------------------------------- messages */

static uint32_t shard_of(uint64_t ino)
{
    return ino_slot(ino) % N_SHARDS;
}

static uint64_t *find_unwritten(uint64_t ino)
{
    for (size_t i = 0; i < seen.n_unwritten; i++) {
        if (seen.unwritten[i] == ino) {
            return &seen.unwritten[i];
        }
    }
    return nullptr;
}

static void see_data(uint64_t ino)
{
    uint64_t *file = find_unwritten(ino);

    if (file != nullptr) {
        *file = seen.unwritten[--seen.n_unwritten];
    }
}

static void see_name(const Gabion__Op *op, uint64_t directory)
{
    int64_t *last_ns = &seen.last_ns[shard_of(directory)];

    seen.n_reordered += op->now_ns < *last_ns;
    *last_ns = op->now_ns;
}

/* Returns the file that the op gives a name in another shard, or 0. */
static uint64_t see(const Gabion__Op *op)
{
    seen.n_crossing += op->cross_shard != nullptr;
    seen.n_versioned +=
        op->cross_shard != nullptr && op_required_version(op) != 0;
    switch (op->body_case) {
    case GABION__OP__BODY_CREATE:
        see_name(op, op->create->parent);
        seen.unwritten[seen.n_unwritten] = op->create->ino;
        seen.n_unwritten += S_ISREG(op->create->mode);
        return 0;
    case GABION__OP__BODY_LINK:
        see_name(op, op->link->parent);
        return op->cross_shard != nullptr ? op->link->ino : 0;
    case GABION__OP__BODY_UNLINK:
        see_name(op, op->unlink->parent);
        see_data(op->unlink->ino);
        return 0;
    case GABION__OP__BODY_RENAME:
        see_name(op, op->rename->parent);
        see_name(op, op->rename->new_parent);
        return op->cross_shard != nullptr ? op->rename->ino : 0;
    case GABION__OP__BODY_COMMIT_WRITES:
        seen.n_crossing_at_commit = seen.n_crossing;
        for (size_t i = 0; i < op->commit_writes->n_file; i++) {
            see_data(op->commit_writes->file[i]->ino);
        }
        return 0;
    default:
        return 0;
    }
}

typeof(meta_client_submit) __real_meta_client_submit;
typeof(meta_client_submit) __wrap_meta_client_submit;

int __wrap_meta_client_submit(struct meta_client *client,
                              struct meta_submission *submission,
                              Gabion__SubmitReply **ret_reply)
{
    uint64_t named[TXN_BATCH_OPS_MAX] = { 0 };

    ck_assert_uint_le(submission->n_ops, TXN_BATCH_OPS_MAX);
    for (size_t i = 0; i < submission->n_ops; i++) {
        named[i] = see(submission->ops[i]);
    }
    for (size_t i = 0; i < submission->n_ops; i++) {
        seen.n_exposed += named[i] != 0 && find_unwritten(named[i]) != nullptr;
    }
    seen.n_messages++;
    return __real_meta_client_submit(client, submission, ret_reply);
}

/* ------------------------------------------------------------- the program */

/* The path of file `i` in the directory of a shard; valid for a few calls. */
static const char *path(uint32_t shard, size_t i)
{
    static char paths[8][PATH_SIZE];
    static unsigned next;
    char *text = paths[next++ % 8];

    (void)snprintf(text, PATH_SIZE, "%s/%zu", dirs[shard], i);
    return text;
}

static struct client *client_of(struct mount_sim *mount)
{
    return mount_sim_begin(mount).context->client;
}

static void sync_mover(void)
{
    struct errmsg msg;

    ck_assert_int_eq(fs_syncfs(client_of(mover), &msg), 0);
}

static void put(uint32_t shard, size_t i)
{
    uint8_t data[FILE_SIZE];

    memset(data, (int)(i % 251), sizeof data);
    ck_assert_int_eq(
        mount_sim_write(mover, path(shard, i), true, false, data, sizeof data),
        0);
}

/* The name refers to the file that put() has made as number `i`. */
static void check(struct mount_sim *mount,
                  const char *name,
                  size_t i,
                  unsigned n_links)
{
    uint8_t data[FILE_SIZE + 1];
    size_t n = sizeof data;
    struct stat stat;

    ck_assert_int_eq(mount_sim_read(mount, name, data, &n, &stat), 0);
    ck_assert_uint_eq(n, FILE_SIZE);
    ck_assert_uint_eq(data[0], i % 251);
    ck_assert_uint_eq(stat.st_nlink, n_links);
}

static void check_gone(struct mount_sim *mount, const char *name)
{
    struct stat stat;

    ck_assert_int_eq(mount_sim_stat(mount, name, &stat), -ENOENT);
}

static void move(uint32_t from, uint32_t to, size_t i)
{
    ck_assert_int_eq(mount_sim_rename(mover, path(from, i), path(to, i)), 0);
}

static void make_dirs(void)
{
    unsigned n_found = 0;

    memset(dirs, 0, sizeof dirs);
    for (unsigned i = 0; n_found < N_SHARDS; i++) {
        char name[sizeof dirs[0]];
        uint64_t ino;

        ck_assert_uint_lt(i, 100);
        (void)snprintf(name, sizeof name, "/d%u", i);
        ck_assert_int_eq(mount_sim_mkdir(mover, name), 0);
        ck_assert_int_eq(mount_sim_find(mover, name, &ino), 0);
        n_found += dirs[shard_of(ino)][0] == '\0';
        memcpy(dirs[shard_of(ino)], name, sizeof name);
    }
}

static void begin(uint64_t seed)
{
    (void)snprintf(folder, sizeof folder, "%s/gabion-cross-XXXXXX",
                   access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(folder));
    thread_sim_begin(seed, seed > 1 ? 1u << seed % 10 : 0);
    shards_sim_open(folder, N_SHARDS);
    mover = mount_sim_new(true, N_SHARDS);
    other = mount_sim_new(true, N_SHARDS);
    make_dirs();
    thread_sim_sleep_ms(2000); /* the first heartbeat brings a grant */
    memset(&seen, 0, sizeof seen);
}

static void end(void)
{
    sync_mover();
    ck_assert_int_eq(mount_sim_free(mover), 0);
    ck_assert_int_eq(mount_sim_free(other), 0);
    shards_sim_close();
    thread_sim_end();
    ck_assert_int_eq(rmdir(folder), 0);
    ck_assert_uint_eq(seen.n_exposed, 0);
}

/* ------------------------------------------------------------------- tests */

START_TEST(new_files_move_with_their_data_in_few_messages)
{
    begin(1);
    for (size_t i = 0; i < FILES; i++) {
        put(0, i);
        move(0, 1, i);
    }
    sync_mover();
    ck_assert_uint_eq(seen.n_crossing, FILES);
    ck_assert_uint_le(seen.n_messages, FILES / 20);
    for (size_t i = 0; i < FILES; i++) {
        check(other, path(1, i), i, 1);
        check_gone(other, path(0, i));
    }
    end();
}
END_TEST

/* In the order of the listing, and in another. */
START_TEST(existing_files_move_in_few_messages)
{
    size_t step = _i == 0 ? 1 : 127;

    begin(1);
    for (size_t i = 0; i < FILES; i++) {
        put(0, i);
    }
    sync_mover();
    ck_assert_int_eq(mount_sim_free(mover), 0);
    mover = mount_sim_new(true, N_SHARDS);
    seen.n_messages = 0;
    for (size_t i = 0; i < FILES; i++) {
        uint64_t ino; /* a real kernel looks the name up first */

        ck_assert_int_eq(mount_sim_find(mover, path(0, i * step % FILES), &ino),
                         0);
        move(0, 1, i * step % FILES);
        thread_sim_sleep_ms(1);
    }
    sync_mover();
    ck_assert_uint_le(seen.n_messages, FILES / 7);
    for (size_t i = 0; i < FILES; i++) {
        check(other, path(1, i), i, 1);
    }
    end();
}
END_TEST

START_TEST(a_replacing_rename_awaits_the_commit_of_its_file)
{
    uint8_t data[FILE_SIZE];

    memset(data, 7, sizeof data);
    begin(1);
    for (size_t i = 0; i < 7; i++) { /* so that both directories are leased */
        put(0, i);
        put(1, i);
    }
    sync_mover();
    put(1, 7); /* no other shard has the turn, so it is owned */
    sync_mover();
    ck_assert_int_eq(mount_sim_write(mover, path(0, 7), true, false, data, 0),
                     0);
    sync_mover();
    ck_assert_int_eq(
        mount_sim_write(mover, path(0, 7), false, false, data, sizeof data), 0);
    ck_assert_int_eq(mount_sim_rename(mover, path(0, 7), path(1, 7)), 0);
    ck_assert_uint_eq(seen.n_unwritten, 1);
    check(other, path(1, 7), 7, 1);
    ck_assert_uint_eq(seen.n_crossing, 1);
    ck_assert_uint_eq(seen.n_versioned, 1);
    end();
}
END_TEST

START_TEST(data_follows_a_move_into_its_shard)
{
    uint8_t data[FILE_SIZE];

    memset(data, 2, sizeof data);
    begin(1);
    ck_assert_int_eq(mount_sim_write(mover, path(1, 2), true, false, data, 0),
                     0);
    put(0, 7);
    sync_mover();
    move(0, 1, 7);
    ck_assert_uint_eq(seen.n_crossing, 0);
    ck_assert_int_eq(
        mount_sim_write(mover, path(1, 2), false, false, data, sizeof data), 0);
    sync_mover();
    ck_assert_uint_eq(seen.n_crossing_at_commit, 1);
    end();
}
END_TEST

/* Each side is flushed by the recall of its own lease. */
START_TEST(another_mount_sees_a_deferred_move_from_either_side)
{
    begin(1);
    put(0, 7);
    move(0, 1, 7);
    ck_assert_uint_eq(seen.n_crossing, 0);
    if (_i == 0) {
        check_gone(other, path(0, 7));
    }
    check(other, path(1, 7), 7, 1);
    check_gone(other, path(0, 7));
    ck_assert_uint_eq(seen.n_crossing, 1);
    end();
}
END_TEST

START_TEST(a_change_after_the_move_is_seen_through_the_new_name)
{
    struct stat stat;

    begin(1);
    put(0, 7);
    move(0, 1, 7);
    sync_mover();
    ck_assert_int_eq(mount_sim_chmod(mover, path(1, 7), 0600), 0);
    ck_assert_int_eq(mount_sim_stat(other, path(1, 7), &stat), 0);
    ck_assert_uint_eq(stat.st_mode, S_IFREG | 0600);
    end();
}
END_TEST

/* Move a saved file, and link the next. Whether the mount owns them, and so
 * defers both ops, depends on the schedule. Returns the first one's number. */
static size_t defer_move_and_link(void)
{
    for (size_t i = 100; i < 120; i += 2) {
        put(0, i);
        put(0, i + 1);
        sync_mover();
        seen.n_messages = seen.n_crossing = 0;
        move(0, 1, i);
        ck_assert_int_eq(mount_sim_link(mover, path(0, i + 1), path(2, i + 1)),
                         0);
        if (seen.n_messages == 0) {
            return i;
        }
    }
    ck_abort_msg("the ops are never deferred");
}

/* The replay finds the ops applied in the first case, and applies them in the
 * second. */
START_TEST(a_lost_session_neither_loses_nor_repeats_ops)
{
    static const enum calls_sim_fault faults[] = { CALLS_SIM_LOSE_RESULTS,
                                                   CALLS_SIM_PARTITION };
    size_t file;

    begin(1);
    for (uint32_t i = 0; i < 3 * N_SHARDS; i++) { /* lease all directories */
        put(i / 3, 10 + i);
    }
    sync_mover();
    thread_sim_sleep_ms(5000); /* for a heartbeat of each shard */
    file = defer_move_and_link();
    calls_sim_set_fault(client_of(mover)->meta, faults[_i]);
    thread_sim_sleep_ms(2000);
    calls_sim_set_fault(client_of(mover)->meta, CALLS_SIM_PARTITION);
    thread_sim_sleep_ms(20000);
    shards_sim_keep();
    calls_sim_set_fault(nullptr, CALLS_SIM_NONE);
    thread_sim_sleep_ms(40000);
    ck_assert(_i == 0 ? seen.n_crossing == 2 : seen.n_crossing >= 4);
    check(other, path(1, file), file, 1);
    check_gone(other, path(0, file));
    check(other, path(2, file + 1), file + 1, 2);
    end();
}
END_TEST

/* Files go back and forth, between changes within each shard. */
START_TEST(each_shard_gets_its_changes_in_call_order)
{
    uint32_t places[FILES];

    begin((uint64_t)_i + 2);
    for (size_t i = 0; i < FILES; i++) {
        size_t moved = i - thread_sim_random(i < 10 ? i + 1 : 10);
        uint32_t to = (uint32_t)thread_sim_random(N_SHARDS);

        places[i] =
            (uint32_t)(i / 30 + (thread_sim_random(20) == 0)) % N_SHARDS;
        put(places[i], i);
        thread_sim_sleep_ms(1 + (int64_t)thread_sim_random(60));
        if (to != places[moved]) {
            move(places[moved], to, moved);
            places[moved] = to;
        }
        thread_sim_sleep_ms(1);
    }
    for (size_t i = 0; i < FILES; i++) {
        check(i % 2 == 0 ? other : mover, path(places[i], i), i, 1);
    }
    ck_assert_uint_gt(seen.n_crossing, FILES / 10);
    ck_assert_uint_eq(seen.n_reordered, 0);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mount_cross");
    TCase *tcase = tcase_create("across shards");

    /* No session_marker: all simulations have the same cluster and sessions. */
    /* NOLINTBEGIN(concurrency-mt-unsafe) */
    (void)setenv("XDG_STATE_HOME", "/dev/null", 1);
    (void)setenv("XDG_RUNTIME_DIR", "/dev/null", 1);
    /* NOLINTEND(concurrency-mt-unsafe) */
    tcase_add_test(tcase, new_files_move_with_their_data_in_few_messages);
    tcase_add_loop_test(tcase, existing_files_move_in_few_messages, 0, 2);
    tcase_add_test(tcase, a_replacing_rename_awaits_the_commit_of_its_file);
    tcase_add_loop_test(
        tcase, another_mount_sees_a_deferred_move_from_either_side, 0, 2);
    tcase_add_test(tcase, data_follows_a_move_into_its_shard);
    tcase_add_test(tcase, a_change_after_the_move_is_seen_through_the_new_name);
    tcase_add_loop_test(tcase, a_lost_session_neither_loses_nor_repeats_ops, 0,
                        2);
    tcase_add_loop_test(tcase, each_shard_gets_its_changes_in_call_order, 0, 4);
    tcase_set_timeout(tcase, 300);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

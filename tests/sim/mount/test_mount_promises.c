/* The invariants of write-back (docs/design/write-back.md), one case at a time.
 */
#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>

#include <check.h>

#include "common/clock.h"
#include "tests/lib/fs_calls.h"
#include "tests/run_suite.h"
#include "tests/sim/mount/pair_sim.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/space_sim.h"
#include "tests/sim/mount/thread_sim.h"

#include "client/data/stripe_log.h"
#include "client/fs/client.h"
#include "client/meta/session_promise.h"

constexpr unsigned SMALL = 300;    /* inline */
constexpr unsigned LARGE = 100000; /* in an object */
constexpr size_t MIB = (size_t)1 << 20;

#define OK(call)      ck_assert_int_eq(call, 0)
#define CALLER(mount) (&(struct fs_caller){ .client = pair_client(mount) })

static const enum file_fake_mode failures[] = { FAKE_NOSPC, FAKE_GONE };

/* The writer owns the durable file "old". */
static void begin(void)
{
    pair_begin(4, 1);
    mount_sim_forget_oldest(writer);
    OK(pair_put(writer, "old", 'o', LARGE));
    OK(pair_sync());
}

static uint64_t ino_of(struct mount_sim *mount, const char *path)
{
    uint64_t ino;

    OK(mount_sim_find(mount, path, &ino));
    return ino;
}

static void set_mtime(struct mount_sim *mount, const char *path)
{
    const struct fs_setattr set = { .valid = FS_SET_MTIME, .mtime.tv_sec = 7 };
    struct fs_attr attr;

    OK(fs_setattr(CALLER(mount), ino_of(mount, path), &set, &attr));
}

static void expire_session(void)
{
    pair_set_paused(true);
    pair_wait_s(20);
}

static int resume(void)
{
    pair_set_paused(false);
    return pair_sync();
}

/* Write to a new file while two nodes have failed, and leave it open. */
static struct fs_file *begin_stuck_write(const char *path,
                                         enum file_fake_mode failure)
{
    static const uint8_t data[LARGE];
    struct fs_file *file;

    pair_set_nodes(2, failure);
    OK(pair_put(writer, path, 'n', 0));
    pair_wait_s(4);
    OK(fs_open(CALLER(writer), ino_of(writer, path), O_RDWR, &file));
    OK(fs_write(CALLER(writer), file, 0, data, sizeof data));
    return file;
}

/* --------------------------------------------------------------------- W1 */

START_TEST(without_a_grant_calls_return_the_real_error)
{
    begin();
    space_sim_set(SPACE_SIM_FULL);
    pair_wait_s(4);
    ck_assert_int_eq(pair_put(writer, "new", 'n', SMALL), -ENOSPC);
    ck_assert_int_eq(mount_sim_link(writer, "old", "new"), -ENOSPC);
    OK(mount_sim_remove(writer, "old", false));
    pair_end();
}
END_TEST

/* The open file's data has no grant, and shares the message of the rename. */
START_TEST(a_promised_replacement_survives_a_shard_that_fills_up)
{
    static const uint8_t data[SMALL] = { 1 };
    struct fs_file *file;

    begin();
    OK(pair_put(writer, "open", 'n', 0));
    OK(fs_open(CALLER(writer), ino_of(writer, "open"), O_RDWR, &file));
    OK(pair_put(writer, "tmp", 'n', _i == 0 ? SMALL : LARGE));
    OK(mount_sim_rename(writer, "tmp", "old"));
    OK(fs_write(CALLER(writer), file, 0, data, sizeof data));
    space_sim_set(SPACE_SIM_FULL);
    OK(pair_sync());
    OK(fs_close(file, nullptr, nullptr));
    ck_assert(pair_has("old", 'n', _i == 0 ? SMALL : LARGE));
    pair_end();
}
END_TEST

START_TEST(a_removal_that_needs_space_is_not_refused_later)
{
    begin();
    OK(pair_put(writer, "new", 'n', SMALL));
    OK(pair_sync());
    OK(mount_sim_remove(writer, "old", false));
    space_sim_set(SPACE_SIM_NO_HISTORY);
    OK(pair_sync());
    ck_assert_int_eq(mount_sim_remove(writer, "new", false), -ENOSPC);
    pair_end();
}
END_TEST

START_TEST(a_close_fails_while_nodes_cannot_store_its_data)
{
    int rc;

    begin();
    pair_set_nodes(2, failures[_i]);
    pair_wait_s(4);
    rc = pair_put(writer, "new", 'n', LARGE);
    ck_assert(_i == 0 ? rc == -ENOSPC : file_error_is_transient(rc));
    pair_set_nodes(2, FAKE_OK);
    pair_end();
}
END_TEST

START_TEST(closed_data_is_saved_although_nodes_fail_afterwards)
{
    begin();
    OK(pair_put(writer, "new", 'n', 3 * MIB + 1));
    ck_assert(file_store_has_closed(pair_client(writer)->files));
    pair_set_nodes(FAKE_FILE_NODES, failures[_i]);
    ck_assert(pair_has("new", 'n', 3 * MIB + 1));
    pair_end();
}
END_TEST

/* By ftruncate(2) and close(2), or by truncate(2). */
START_TEST(a_truncation_is_saved_although_a_later_write_is_stuck)
{
    static const uint8_t data[LARGE];
    struct fs_setattr set = { .valid = FS_SET_SIZE, .size = 10 };
    struct fs_attr attr;
    struct fs_file *file;
    uint64_t ino;

    begin();
    OK(pair_put(writer, "new", 'n', 0));
    ino = ino_of(writer, "new");
    OK(fs_open(CALLER(writer), ino, O_RDWR, &file));
    set.file = _i == 0 ? file : nullptr;
    OK(fs_setattr(CALLER(writer), ino, &set, &attr));
    if (_i == 0) {
        OK(fs_flush(file, 0));
    }
    pair_set_nodes(FAKE_FILE_NODES, failures[0]);
    OK(fs_write(CALLER(writer), file, 10, data, sizeof data));
    OK(mount_sim_stat(other, "/d/new", &attr.stat));
    ck_assert_int_ge(attr.stat.st_size, 10);
    pair_set_nodes(FAKE_FILE_NODES, FAKE_OK);
    OK(fs_close(file, nullptr, nullptr));
    pair_end();
}
END_TEST

START_TEST(a_close_commits_what_the_mount_no_longer_has)
{
    begin();
    OK(pair_put(writer, "new", 'n', LOG_KEPT_MAX + MIB));
    ck_assert(!file_store_has_closed(pair_client(writer)->files));
    pair_end();
}
END_TEST

START_TEST(bytes_of_refused_objects_are_stored_again)
{
    begin();
    OK(pair_put(writer, "new", 'n', 2 * MIB));
    thread_sim_sleep_ms(10);
    pair_refuse_objects();
    file_nodes_restart(mount_sim_nodes(), true); /* the blocks are deleted */
    OK(mount_sim_remove(writer, "old", false));
    OK(pair_sync());
    ck_assert(pair_has("new", 'n', 2 * MIB));
    pair_end();
}
END_TEST

/* --------------------------------------------------------------------- W2 */

START_TEST(a_file_whose_creation_was_lost_fails_every_call)
{
    struct fs_file *file;

    begin();
    OK(pair_put(writer, "new", 'n', 0));
    OK(fs_open(CALLER(writer), ino_of(writer, "new"), O_RDWR, &file));
    expire_session();
    OK(pair_put(other, "/d/new", 'x', SMALL));
    ck_assert_int_eq(resume(), -EIO);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(fs_write(CALLER(writer), file, 0, "a", 1), -EIO);
        ck_assert_int_eq(fs_fsync(file), -EIO);
    }
    ck_assert_int_eq(fs_close(file, nullptr, nullptr), -EIO);
    pair_end();
}
END_TEST

START_TEST(calls_that_destroy_data_fail_for_a_while_after_a_loss)
{
    begin();
    OK(pair_put(writer, "far/copy", 'o', LARGE));
    expire_session();
    OK(mount_sim_remove(other, "/d/far", true));
    OK(pair_put(other, "/d/copy", 'x', SMALL));
    ck_assert_int_eq(resume(), -EIO);
    ck_assert_int_eq(mount_sim_remove(writer, "old", false), -EIO);
    ck_assert_int_eq(mount_sim_rename(writer, "copy", "old"), -EIO);
    ck_assert_int_eq(pair_overwrite(writer, "old", 'e', SMALL), -EIO);
    ck_assert(pair_has("old", 'o', LARGE));
    if (_i == 1) { /* the time of an outage does not count */
        expire_session();
        (void)resume();
        pair_wait_s(SESSION_PROTECT_MS / 2000);
        ck_assert_int_eq(mount_sim_remove(writer, "old", false), -EIO);
    }
    pair_wait_s(SESSION_PROTECT_MS / 1000);
    OK(mount_sim_remove(writer, "old", false));
    pair_end();
}
END_TEST

static void write_at(struct mount_sim *mount, const char *path, uint64_t offset)
{
    struct fs_file *file;

    OK(fs_open(CALLER(mount), ino_of(mount, path), O_RDWR, &file));
    OK(fs_write(CALLER(mount), file, offset, "!", 1));
    OK(fs_close(file, nullptr, nullptr));
}

/* A log that is being written is appended to an archive, and then truncated,
 * overwritten or removed. The other mount extends or removes the archive, and
 * removes its directory, so that the append cannot be kept there. */
START_TEST(the_source_of_a_lost_append_is_kept)
{
    begin();
    OK(pair_put(writer, "far/archive", 'a', SMALL));
    OK(pair_sync());
    if (_i % 3 < 2) {
        write_at(writer, "old", LARGE);
    }
    write_at(writer, "far/archive", SMALL);
    if (_i % 3 == 0) {
        OK(pair_overwrite(writer, "old", 'e', 0));
    } else if (_i % 3 == 1) {
        write_at(writer, "old", 0);
    } else {
        OK(mount_sim_remove(writer, "old", false));
    }
    expire_session();
    OK(mount_sim_rename(other, "/d/far/archive", "/d/archive"));
    OK(mount_sim_remove(other, "/d/far", true));
    if (_i / 3 == 0) {
        write_at(other, "/d/archive", SMALL);
    } else {
        OK(mount_sim_remove(other, "/d/archive", false));
    }
    ck_assert_int_eq(resume(), -EIO);
    ck_assert(pair_has("old", 'o', LARGE));
    pair_end();
}
END_TEST

START_TEST(closed_data_whose_name_is_taken_gets_another)
{
    char path[64];

    begin();
    if (_i == 1) {
        OK(mount_sim_mkdir(writer, "far/new"));
    }
    OK(pair_put(writer, _i == 1 ? "far/new/f" : "far/new", 'n', LARGE));
    (void)snprintf(path, sizeof path, "far/new.conflict-%" PRIx64 "%s",
                   ino_of(writer, "far/new"), _i == 1 ? "/f" : "");
    expire_session();
    OK(mount_sim_mkdir(other, "/d/far/new"));
    ck_assert_int_eq(resume(), -EIO);
    ck_assert(pair_has(path, 'n', LARGE));
    pair_end();
}
END_TEST

/* --------------------------------------------------------------------- W3 */

START_TEST(late_data_yields_to_a_write_that_has_restored_the_mtime)
{
    begin();
    set_mtime(writer, "old");
    OK(pair_sync());
    OK(pair_overwrite(writer, "old", 'w', SMALL));
    expire_session();
    OK(pair_overwrite(other, "/d/old", 'x', LARGE));
    set_mtime(other, "/d/old");
    ck_assert_int_eq(resume(), -EIO);
    ck_assert(pair_has("old", 'x', LARGE));
    pair_end();
}
END_TEST

START_TEST(late_data_does_not_yield_to_new_attributes)
{
    begin();
    OK(pair_overwrite(writer, "old", 'w', SMALL));
    expire_session();
    set_mtime(other, "/d/old");
    OK(resume());
    ck_assert(pair_has("old", 'w', SMALL));
    pair_end();
}
END_TEST

START_TEST(late_attributes_yield_to_newer_ones)
{
    struct stat stat;
    size_t size;
    char value;

    begin();
    OK(mount_sim_chmod(writer, "old", 0666));
    OK(fs_setxattr(CALLER(writer), ino_of(writer, "old"), "user.a", "w", 1, 0));
    expire_session();
    if (_i == 1) {
        OK(mount_sim_chmod(other, "/d/old", 0600));
        OK(fs_setxattr(CALLER(other), ino_of(other, "/d/old"), "user.a", "x", 1,
                       0));
    }
    ck_assert_int_eq(resume(), _i == 1 ? -EIO : 0);
    OK(mount_sim_stat(other, "/d/old", &stat));
    ck_assert_uint_eq(stat.st_mode & 0777, _i == 1 ? 0600 : 0666);
    OK(fs_getxattr(CALLER(other), ino_of(other, "/d/old"), "user.a", &value, 1,
                   &size));
    ck_assert_int_eq(value, _i == 1 ? 'x' : 'w');
    pair_end();
}
END_TEST

/* The other mount opens the file after the writer has removed or replaced it.
 * With an append in progress it keeps the file; otherwise it gets an error. */
START_TEST(a_late_removal_takes_no_synced_write_along)
{
    const bool appends = _i >= 2;
    const struct fs_io io = { .size = 1, .is_append = appends };
    struct fs_file *file;
    struct stat stat;

    begin();
    OK(pair_put(writer, "new", 'n', SMALL));
    OK(_i % 2 == 0 ? mount_sim_remove(writer, "old", false)
                   : mount_sim_rename(writer, "new", "old"));
    expire_session();
    OK(fs_open(CALLER(other), ino_of(other, "/d/old"), O_RDWR, &file));
    if (appends) {
        OK(fs_write_io(
            CALLER(other), file,
            &(struct fs_io){ .is_append = true, .may_continue = true }, ""));
    }
    ck_assert_int_eq(resume(), appends ? -EIO : 0);
    OK(fs_write_io(CALLER(other), file, &io, "x"));
    ck_assert_int_eq(fs_fsync(file), appends ? 0 : -EIO);
    OK(fs_close(file, nullptr, nullptr));
    if (appends) {
        OK(mount_sim_stat(other, "/d/old", &stat));
        ck_assert_int_eq(stat.st_size, LARGE + 1);
    }
    pair_end();
}
END_TEST

/* The file is closed with an error, or is still open when its lease ends. */
START_TEST(data_that_was_stuck_yields_to_a_later_write)
{
    struct fs_file *file;

    begin();
    file = begin_stuck_write("new", failures[_i % 2]);
    if (_i / 2 == 0) {
        ck_assert_int_ne(fs_flush(file, 0), 0);
    }
    pair_wait_s(7); /* so that the nodes time out before the other mount does */
    OK(pair_overwrite(other, "/d/new", 'x', SMALL));
    pair_set_nodes(2, FAKE_OK);
    ck_assert_int_eq(fs_close(file, nullptr, nullptr), -EIO);
    ck_assert(pair_has("new", 'x', SMALL));
    pair_end();
}
END_TEST

/* The file stays open, and is not leased. An fsync fails, or only write-back.
 */
START_TEST(data_that_has_failed_yields_to_a_later_write)
{
    static const uint8_t data[LARGE];
    struct fs_file *file;

    begin();
    OK(pair_put(other, "/d/new", 'n', SMALL));
    pair_set_nodes(2, failures[_i % 2]);
    OK(fs_open(CALLER(other), ino_of(other, "/d/new"), O_RDWR, &file));
    OK(fs_write(CALLER(other), file, 0, data, sizeof data));
    if (_i / 2 == 0) {
        ck_assert_int_ne(fs_fsync(file), 0);
    } else {
        pair_wait_s(70);
    }
    OK(pair_overwrite(writer, "new", 'x', SMALL));
    OK(pair_sync());
    pair_set_nodes(2, FAKE_OK);
    ck_assert_int_eq(fs_close(file, nullptr, nullptr), -EIO);
    ck_assert(pair_has("new", 'x', SMALL));
    pair_end();
}
END_TEST

/* An empty commit checks whether the stuck data is still valid. */
START_TEST(the_check_of_stuck_data_follows_a_moved_slot)
{
    struct fs_file *file;
    struct stat stat;

    begin();
    file = begin_stuck_write("new", FAKE_NOSPC);
    ck_assert_int_ne(fs_flush(file, 0), 0);
    OK(pair_overwrite(other, "/d/new", 'x', SMALL));
    shards_sim_move_next_commit();
    OK(mount_sim_stat(writer, "new", &stat));
    ck_assert_int_eq(stat.st_size, SMALL);
    pair_set_nodes(2, FAKE_OK);
    ck_assert_int_eq(fs_close(file, nullptr, nullptr), -EIO);
    pair_end();
}
END_TEST

/* The file is empty at the shard. It is truncated directly, or under a lease.
 */
START_TEST(data_that_was_stuck_yields_to_a_later_truncation)
{
    struct stat stat;

    begin();
    pair_set_nodes(2, FAKE_NOSPC);
    ck_assert_int_eq(pair_put(other, "/d/new", 'n', LARGE), -ENOSPC);
    pair_wait_s(30);
    for (int i = 0; i < 8 * _i; i++) {
        set_mtime(writer, "new");
    }
    OK(pair_overwrite(writer, "new", 'x', 0));
    ck_assert_int_eq(file_store_has_closed(pair_client(writer)->files), _i);
    pair_set_nodes(2, FAKE_OK);
    pair_wait_s(5);
    OK(mount_sim_stat(other, "/d/new", &stat));
    ck_assert_int_eq(stat.st_size, 0);
    pair_end();
}
END_TEST

static void lock_done(void *, int rc)
{
    OK(rc);
}

static void set_flock(struct fs_file *file, int type)
{
    const struct fs_lock lock = { .type = type, .is_flock = true, .owner = 1 };

    fs_setlk(CALLER(writer), file, &lock, false, lock_done);
}

static void lease_locks(struct fs_file *file)
{
    for (unsigned i = 0; i < 10; i++) {
        set_flock(file, F_WRLCK);
        set_flock(file, F_UNLCK);
    }
}

/* The writer has only the lease of the file's locks, so it unlocks without a
 * commit. The data is another program's, so the unlock does not guard it. */
START_TEST(data_that_outlives_its_lock_yields_to_a_later_write)
{
    static const uint8_t data[LARGE];
    struct fs_file *theirs;
    struct fs_file *file;

    begin();
    OK(pair_put(other, "/d/new", 'n', SMALL));
    pair_wait_s(10);
    OK(fs_open(CALLER(writer), ino_of(writer, "new"), O_RDWR, &file));
    lease_locks(file);
    pair_set_nodes(2, FAKE_NOSPC);
    set_flock(file, F_WRLCK);
    OK(fs_write(
        &(struct fs_caller){ .client = pair_client(writer), .pid = INT32_MAX },
        file, 0, data, sizeof data));
    set_flock(file, F_UNLCK);
    OK(fs_open(CALLER(other), ino_of(other, "/d/new"), O_RDWR, &theirs));
    fs_setlk(CALLER(other), theirs,
             &(struct fs_lock){ .type = F_WRLCK, .is_flock = true }, false,
             lock_done);
    OK(pair_overwrite(other, "/d/new", 'x', SMALL));
    OK(fs_close(theirs, nullptr, nullptr));
    pair_set_nodes(2, FAKE_OK);
    ck_assert_int_eq(fs_close(file, nullptr, nullptr), -EIO);
    ck_assert(pair_has("new", 'x', SMALL));
    pair_end();
}
END_TEST

/* The lock is shared, exclusive, or exclusive and leased. */
START_TEST(late_data_yields_to_an_exclusive_lock)
{
    struct fs_file *file;

    begin();
    OK(pair_put(other, "/d/new", 'n', SMALL));
    pair_set_nodes(2, FAKE_NOSPC);
    ck_assert_int_eq(pair_overwrite(other, "/d/new", 'x', LARGE), -ENOSPC);
    pair_wait_s(10);
    OK(fs_open(CALLER(writer), ino_of(writer, "new"), O_RDWR, &file));
    if (_i == 2) {
        lease_locks(file);
    }
    set_flock(file, _i == 0 ? F_RDLCK : F_WRLCK);
    pair_set_nodes(2, FAKE_OK);
    pair_wait_s(5);
    OK(fs_close(file, nullptr, nullptr));
    ck_assert(pair_has("new", 'x', _i == 0 ? LARGE : 0));
    pair_end();
}
END_TEST

/* The writer reads through its old handle, or opens the file again. */
START_TEST(data_that_is_stuck_does_not_hide_a_later_write)
{
    static uint8_t data[LARGE];
    struct fs_file *file;
    struct fs_file *again;
    struct stat stat;
    size_t size;

    begin();
    file = begin_stuck_write("new", FAKE_NOSPC);
    ck_assert_int_eq(fs_flush(file, 0), -ENOSPC);
    OK(fs_read(file, 0, data, sizeof data, &size));
    ck_assert_uint_eq(size, LARGE);
    OK(pair_overwrite(other, "/d/new", 'x', SMALL));
    if (_i == 0) {
        OK(fs_read(file, 0, data, sizeof data, &size));
        ck_assert_uint_eq(size, SMALL);
    } else {
        OK(fs_open(CALLER(writer), ino_of(writer, "new"), O_RDONLY, &again));
        OK(fs_close(again, nullptr, nullptr));
    }
    OK(mount_sim_stat(writer, "new", &stat));
    ck_assert_int_eq(stat.st_size, SMALL);
    pair_set_nodes(2, FAKE_OK);
    ck_assert_int_eq(fs_close(file, nullptr, nullptr), -EIO);
    ck_assert(pair_has("new", 'x', SMALL));
    pair_end();
}
END_TEST

/* --------------------------------------------------------------------- W4 */

START_TEST(other_work_does_not_wait_for_a_stuck_write)
{
    struct fs_file *file;
    int64_t start_ms;

    begin();
    file = begin_stuck_write("new", failures[_i]);
    start_ms = clock_mono_ms(); /* which is simulated */
    OK(mount_sim_write(writer, "synced", true, true, (const uint8_t *)"s", 1));
    OK(mount_sim_mkdir(writer, "/elsewhere"));
    ck_assert(pair_has("old", 'o', LARGE));
    OK(mount_sim_remove(writer, "old", false));
    ck_assert_int_lt(clock_mono_ms() - start_ms, 3000);
    pair_set_nodes(2, FAKE_OK);
    OK(fs_fsync(file));
    OK(fs_close(file, nullptr, nullptr));
    pair_end();
}
END_TEST

START_TEST(a_lease_of_locks_is_returned_on_a_full_cluster)
{
    const struct fs_lock lock = { .type = F_WRLCK, .is_flock = true };
    struct fs_lock conflict;
    struct fs_file *theirs;
    struct fs_file *file;

    begin();
    OK(fs_open(CALLER(writer), ino_of(writer, "old"), O_RDWR, &file));
    lease_locks(file);
    set_flock(file, F_WRLCK);
    space_sim_set(SPACE_SIM_FULL);
    OK(fs_open(CALLER(other), ino_of(other, "/d/old"), O_RDWR, &theirs));
    OK(fs_getlk(theirs, &lock, &conflict));
    ck_assert_int_eq(conflict.type, F_WRLCK);
    OK(fs_close(theirs, nullptr, nullptr));
    OK(fs_close(file, nullptr, nullptr));
    pair_end();
}
END_TEST

static void *truncate_old(void *context)
{
    (void)pair_overwrite(writer, "old", 'e', 0);
    return context;
}

/* The truncation must first commit the write that precedes the mkdir. */
START_TEST(a_recall_does_not_wait_for_a_call_that_is_stuck)
{
    struct fs_file *file;
    struct stat stat;
    pthread_t program;
    int64_t start_ms;

    begin();
    pair_set_nodes(2, FAKE_GONE);
    OK(fs_open(CALLER(writer), ino_of(writer, "old"), O_RDWR, &file));
    OK(fs_write(CALLER(writer), file, LARGE, "!", 1));
    OK(mount_sim_mkdir(writer, "new"));
    OK(pthread_create(&program, nullptr, truncate_old, nullptr));
    thread_sim_sleep_ms(500);
    start_ms = clock_mono_ms();
    OK(mount_sim_stat(other, "/d/new", &stat));
    ck_assert_int_lt(clock_mono_ms() - start_ms, 3000);
    pair_set_nodes(2, FAKE_OK);
    OK(pthread_join(program, nullptr));
    OK(fs_close(file, nullptr, nullptr));
    pair_end();
}
END_TEST

START_TEST(a_file_can_be_emptied_after_a_failed_overwrite)
{
    begin();
    pair_set_nodes(2, FAKE_NOSPC);
    pair_wait_s(4);
    ck_assert_int_eq(pair_overwrite(writer, "old", 'w', LARGE), -ENOSPC);
    ck_assert(pair_has("old", 'o', LARGE)); /* which ends the lease */
    pair_wait_s(2);                         /* a write-back fails too */
    OK(pair_overwrite(writer, "old", 'e', SMALL));
    ck_assert(pair_has("old", 'e', SMALL));
    pair_set_nodes(2, FAKE_OK);
    pair_end();
}
END_TEST

static uint64_t next_object(void)
{
    struct object_id id;

    session_new_object(pair_client(writer)->session, 0, &id);
    return id.serial;
}

START_TEST(retries_store_no_new_objects)
{
    struct fs_file *files[2];
    uint64_t serial;

    begin();
    files[0] = begin_stuck_write("a", FAKE_NOSPC);
    files[1] = begin_stuck_write("b", FAKE_NOSPC);
    pair_wait_s(3);
    serial = next_object();
    pair_wait_s(20);
    ck_assert_uint_eq(next_object(), serial + 1);
    pair_set_nodes(2, FAKE_OK);
    OK(fs_close(files[0], nullptr, nullptr));
    OK(fs_close(files[1], nullptr, nullptr));
    pair_end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mount_promises");
    TCase *tcase = tcase_create("promises");

    tcase_add_test(tcase, without_a_grant_calls_return_the_real_error);
    tcase_add_loop_test(
        tcase, a_promised_replacement_survives_a_shard_that_fills_up, 0, 2);
    tcase_add_test(tcase, a_removal_that_needs_space_is_not_refused_later);
    tcase_add_loop_test(tcase, a_close_fails_while_nodes_cannot_store_its_data,
                        0, 2);
    tcase_add_loop_test(
        tcase, closed_data_is_saved_although_nodes_fail_afterwards, 0, 2);
    tcase_add_loop_test(
        tcase, a_truncation_is_saved_although_a_later_write_is_stuck, 0, 2);
    tcase_add_test(tcase, a_close_commits_what_the_mount_no_longer_has);
    tcase_add_test(tcase, bytes_of_refused_objects_are_stored_again);
    tcase_add_test(tcase, a_file_whose_creation_was_lost_fails_every_call);
    tcase_add_loop_test(
        tcase, calls_that_destroy_data_fail_for_a_while_after_a_loss, 0, 2);
    tcase_add_test(tcase,
                   late_data_yields_to_a_write_that_has_restored_the_mtime);
    tcase_add_test(tcase, late_data_does_not_yield_to_new_attributes);
    tcase_add_loop_test(tcase, a_late_removal_takes_no_synced_write_along, 0,
                        4);
    tcase_add_loop_test(tcase, late_attributes_yield_to_newer_ones, 0, 2);
    tcase_add_loop_test(tcase, data_that_was_stuck_yields_to_a_later_write, 0,
                        4);
    tcase_add_loop_test(tcase, data_that_is_stuck_does_not_hide_a_later_write,
                        0, 2);
    tcase_add_loop_test(tcase, other_work_does_not_wait_for_a_stuck_write, 0,
                        2);
    tcase_add_loop_test(tcase, data_that_has_failed_yields_to_a_later_write, 0,
                        4);
    tcase_add_test(tcase, retries_store_no_new_objects);
    tcase_add_loop_test(tcase, the_source_of_a_lost_append_is_kept, 0, 6);
    tcase_add_loop_test(tcase, closed_data_whose_name_is_taken_gets_another, 0,
                        2);
    tcase_add_test(tcase, a_recall_does_not_wait_for_a_call_that_is_stuck);
    tcase_add_test(tcase, data_that_outlives_its_lock_yields_to_a_later_write);
    tcase_add_test(tcase, a_file_can_be_emptied_after_a_failed_overwrite);
    tcase_add_test(tcase, the_check_of_stuck_data_follows_a_moved_slot);
    tcase_add_loop_test(tcase, data_that_was_stuck_yields_to_a_later_truncation,
                        0, 2);
    tcase_add_loop_test(tcase, late_data_yields_to_an_exclusive_lock, 0, 3);
    tcase_add_test(tcase, a_lease_of_locks_is_returned_on_a_full_cluster);
    tcase_set_timeout(tcase, 120);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

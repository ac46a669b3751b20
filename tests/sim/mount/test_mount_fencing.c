/* Two simulated mounts change one file while the network of the first fails:
 * commits are applied once, and nothing lands after its lock has expired. */
#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include <check.h>

#include "tests/lib/mount_sim_request.h"
#include "tests/run_suite.h"
#include "tests/sim/mount/calls_sim.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/thread_sim.h"

constexpr unsigned SMALL = 300;    /* inline */
constexpr unsigned LARGE = 270000; /* in an object, and worth a clone */

#define COUNT(array) ((int)(sizeof(array) / sizeof((array)[0])))

/* An open file. */
struct fd {
    struct mount_sim *mount; /* borrowed */
    fuse_ino_t node;
    struct fuse_file_info fi;
};

static char folder[64];
static struct mount_sim *first;  /* whose network fails */
static struct mount_sim *second; /* whose changes must survive */
static struct fd a;              /* the file on the first mount */
static struct fd b;              /* the file on the second */
static uint8_t data[LARGE + 1];

/* ------------------------------------------------------------ system calls */

static int open_path(struct mount_sim *mount,
                     const char *path,
                     int flags,
                     struct fd *ret_fd)
{
    int rc = mount_sim_open(mount, path, flags, &ret_fd->fi);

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

static int fill(struct fd *fd, char byte, size_t offset, size_t size)
{
    struct fuse_req req = mount_sim_begin(fd->mount);

    memset(data, byte, size);
    ops_table.write(&req, fd->node, (const char *)data, size, (off_t)offset,
                    &fd->fi);
    return mount_sim_end(&req);
}

static int sync_fd(struct fd *fd)
{
    struct fuse_req req = mount_sim_begin(fd->mount);

    ops_table.fsync(&req, fd->node, 0, &fd->fi);
    return mount_sim_end(&req);
}

static int set_attr(struct fd *fd, struct stat stat, int to_set, bool by_fd)
{
    struct fuse_req req = mount_sim_begin(fd->mount);

    ops_table.setattr(&req, fd->node, &stat, to_set, by_fd ? &fd->fi : nullptr);
    return mount_sim_end(&req);
}

static int truncate_fd(struct fd *fd, off_t size)
{
    return set_attr(fd, (struct stat){ .st_size = size }, FUSE_SET_ATTR_SIZE,
                    true);
}

static void lock(struct fd *fd, bool by_flock)
{
    struct fuse_req req = mount_sim_begin(fd->mount);
    struct flock all = { .l_type = F_WRLCK };

    if (by_flock) {
        ops_table.flock(&req, fd->node, &fd->fi, LOCK_EX | LOCK_NB);
    } else {
        ops_table.setlk(&req, fd->node, &fd->fi, &all, 0);
    }
    ck_assert_int_eq(mount_sim_end(&req), 0);
}

/* ---------------------------------------------------------------- the world */

static void begin(bool leases, size_t size)
{
    (void)snprintf(folder, sizeof folder, "%s/gabion-fencing-XXXXXX",
                   access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(folder));
    thread_sim_begin(1, 0);
    shards_sim_open(folder, 1);
    first = mount_sim_new(leases, 1);
    second = mount_sim_new(leases, 1);
    memset(data, 's', LARGE);
    ck_assert_int_eq(mount_sim_write(second, "source", true, true, data, LARGE),
                     0);
    memset(data, 'o', size);
    ck_assert_int_eq(mount_sim_write(second, "f", true, true, data, size), 0);
    ck_assert_int_eq(open_path(first, "f", O_RDWR, &a), 0);
    ck_assert_int_eq(open_path(second, "f", O_RDWR, &b), 0);
}

/* `a` has been closed. */
static void end(void)
{
    ck_assert_int_eq(close_fd(&b), 0);
    ck_assert_int_eq(mount_sim_free(first), 0);
    ck_assert_int_eq(mount_sim_free(second), 0);
    shards_sim_close();
    thread_sim_end();
    ck_assert_int_eq(rmdir(folder), 0);
}

static void set_fault(enum calls_sim_fault fault)
{
    calls_sim_set_fault(mount_sim_begin(first).context->client->meta, fault);
}

/* Leaves the first mount cut off. */
static void expire_session(void)
{
    set_fault(CALLS_SIM_PARTITION);
    thread_sim_sleep_ms(16000);
    shards_sim_keep();
}

/* The file consists of equal parts, one for each byte of `parts`. */
static struct stat check_file(struct mount_sim *mount,
                              const char *parts,
                              size_t size)
{
    size_t found = sizeof data;
    size_t n_right = 0;
    struct stat stat;

    ck_assert_int_eq(mount_sim_read(mount, "f", data, &found, &stat), 0);
    ck_assert_uint_eq(found, size);
    while (n_right < size &&
           data[n_right] == (uint8_t)parts[n_right * strlen(parts) / size]) {
        n_right++;
    }
    ck_assert_uint_eq(n_right, size);
    return stat;
}

/* ------------------------------------------------------------ exactly once */

/* Leave data pending on the first mount without a lease, as a write does that
 * gets none. A lease would keep the second mount out until the commit has a
 * result. */
static void fill_unleased(char byte, size_t offset, size_t size)
{
    memset(data, byte, size);
    ck_assert_int_eq(
        file_write(ops_handle(&a.fi)->file, offset, size, data, false), 0);
}

/* Bits of `variant`: leases, an object instead of inline data. The first mount
 * overwrites two thirds of the file, and the commit times out. */
static size_t begin_in_doubt(int variant, enum calls_sim_fault fault)
{
    size_t size = (variant & 2) != 0 ? LARGE : SMALL;

    begin((variant & 1) != 0, size);
    fill_unleased('a', 0, size / 3 * 2);
    set_fault(fault);
    ck_assert_int_eq(file_flush(ops_handle(&a.fi)->file), -ETIMEDOUT);
    return size;
}

static void overwrite_first_third(size_t size)
{
    ck_assert_int_eq(fill(&b, 'b', 0, size / 3), 0);
    ck_assert_int_eq(sync_fd(&b), 0);
}

static void end_with(const char *parts, size_t size)
{
    ck_assert_int_eq(close_fd(&a), 0);
    (void)check_file(second, parts, size);
    (void)check_file(first, parts, size);
    end();
}

START_TEST(a_commit_whose_reply_was_lost_is_not_applied_again)
{
    size_t size = begin_in_doubt(_i, CALLS_SIM_LOSE_RESULTS);

    overwrite_first_third(size);
    if ((_i & 4) != 0) {
        shards_sim_kill(0, 1000);
    }
    set_fault(CALLS_SIM_NONE);
    ck_assert_int_eq(sync_fd(&a), 0);
    end_with("bao", size);
}
END_TEST

START_TEST(a_commit_that_never_arrived_is_sent_again)
{
    size_t size = begin_in_doubt(_i, CALLS_SIM_LOSE_COMMITS);

    ck_assert_int_eq(fill(&b, 'b', size / 3 * 2, size / 3), 0);
    ck_assert_int_eq(sync_fd(&b), 0);
    set_fault(CALLS_SIM_NONE);
    ck_assert_int_eq(sync_fd(&a), 0);
    end_with("aab", size);
}
END_TEST

/* Later ops acknowledge results, and report the commit as abandoned. */
START_TEST(the_outcome_outlives_later_ops)
{
    bool is_applied = (_i & 4) != 0;
    size_t size = begin_in_doubt(_i, is_applied ? CALLS_SIM_LOSE_RESULTS
                                                : CALLS_SIM_LOSE_COMMITS);

    overwrite_first_third(size);
    set_fault(CALLS_SIM_NONE);
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(mount_sim_chmod(first, "source", 0600), 0);
    }
    ck_assert_int_eq(sync_fd(&a), 0);
    end_with(is_applied ? "bao" : "aao", size);
}
END_TEST

START_TEST(a_truncation_comes_after_the_commit_in_doubt)
{
    size_t size = begin_in_doubt(_i, (_i & 4) != 0 ? CALLS_SIM_LOSE_RESULTS
                                                   : CALLS_SIM_LOSE_COMMITS);

    set_fault(CALLS_SIM_NONE);
    ck_assert_int_eq(truncate_fd(&a, (off_t)size / 3), 0);
    end_with("a", size / 3);
}
END_TEST

START_TEST(an_expired_session_loses_no_commit_if_no_other_mount_writes)
{
    size_t size = begin_in_doubt(_i, (_i & 4) != 0 ? CALLS_SIM_LOSE_RESULTS
                                                   : CALLS_SIM_LOSE_COMMITS);

    fill_unleased('c', size / 3 * 2, size / 3);
    expire_session();
    set_fault(CALLS_SIM_NONE);
    ck_assert_int_eq(sync_fd(&a), 0);
    end_with("aac", size);
}
END_TEST

/* The second mount restores the mtime, as some editors do. */
START_TEST(an_expired_session_does_not_repeat_its_commit)
{
    size_t size = begin_in_doubt(_i, CALLS_SIM_LOSE_RESULTS);
    struct stat before = { 0 };

    ck_assert_int_eq(mount_sim_stat(second, "f", &before), 0);
    expire_session();
    overwrite_first_third(size);
    ck_assert_int_eq(set_attr(&b, before, FUSE_SET_ATTR_MTIME, false), 0);
    set_fault(CALLS_SIM_NONE);
    ck_assert_int_eq(sync_fd(&a), 0);
    end_with("bao", size);
}
END_TEST

START_TEST(a_commit_of_unknown_outcome_is_reported)
{
    size_t size = begin_in_doubt(_i, CALLS_SIM_LOSE_RESULTS);
    struct fd other;

    ck_assert_int_eq(open_path(first, "f", O_RDWR, &other), 0);
    expire_session();
    overwrite_first_third(size);
    shards_sim_forget_receipts();
    set_fault(CALLS_SIM_NONE);
    /* The close of another descriptor does not take the error from fsync. */
    ck_assert_int_eq(close_fd(&other), -EIO);
    ck_assert_int_eq(sync_fd(&a), -EIO);
    ck_assert_int_eq(sync_fd(&a), 0);
    end_with("bao", size);
}
END_TEST

/* The first mount reads before a heartbeat has found its session expired. */
START_TEST(data_of_an_expired_session_hides_no_later_write)
{
    bool is_sent = (_i & 4) != 0; /* by writeback, without a reply */
    size_t size = (_i & 2) != 0 ? LARGE : SMALL;

    begin((_i & 1) != 0, size);
    (void)check_file(first, "o", size);
    if (is_sent) {
        ck_assert_int_eq(fill(&a, 'a', 0, size / 3 * 2), 0);
    }
    expire_session();
    overwrite_first_third(size);
    fill_unleased('a', 0, 1);
    set_fault(CALLS_SIM_NONE);
    (void)check_file(first, "boo", size);
    ck_assert_int_eq(sync_fd(&a), -EIO);
    end_with("boo", size);
}
END_TEST

/* The close fails, and ends the lock nevertheless. */
START_TEST(a_commit_does_not_outlive_the_close_that_released_its_lock)
{
    struct file *file;

    begin(false, SMALL);
    lock(&a, _i != 0);
    file = file_find(mount_sim_begin(first).context->client->files, a.node);
    fill_unleased('a', 0, SMALL);
    set_fault(CALLS_SIM_LOSE_COMMITS);
    ck_assert_int_eq(close_fd(&a), -ETIMEDOUT);
    lock(&b, _i != 0);
    overwrite_first_third(SMALL);
    set_fault(CALLS_SIM_NONE);
    ck_assert_int_eq(file_flush(file), -EIO);
    file_put(file);
    (void)check_file(second, "boo", SMALL);
    end();
}
END_TEST

/* ------------------------------------------------------------------ fencing */

static struct fd unlocked; /* a second descriptor of the first mount */
static struct fd source;

static int by_write(void)
{
    return fill(&a, 'a', 0, 10);
}

static int by_other_descriptor(void)
{
    int rc = fill(&unlocked, 'a', 0, 10);

    return rc != 0 ? rc : sync_fd(&unlocked);
}

static int by_dirty_page(void)
{
    int rc;

    unlocked.fi.writepage = 1;
    rc = by_other_descriptor();
    unlocked.fi.writepage = 0;
    return rc;
}

static int by_ftruncate(void)
{
    return truncate_fd(&a, 10);
}

static int by_truncate(void)
{
    return set_attr(&a, (struct stat){ 0 }, FUSE_SET_ATTR_SIZE, false);
}

static int by_open(void)
{
    struct fd fd;

    return open_path(first, "f", O_WRONLY | O_TRUNC, &fd);
}

static int allocate(int mode)
{
    struct fuse_req req = mount_sim_begin(first);

    ops_table.fallocate(&req, a.node, mode, 0, (off_t)2 * LARGE, &a.fi);
    return mount_sim_end(&req);
}

static int by_fallocate(void)
{
    return allocate(0);
}

static int by_punching(void)
{
    return allocate(FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE);
}

static int by_copy(void)
{
    struct fuse_req req = mount_sim_begin(first);

    ops_table.copy_file_range(&req, source.node, 0, &source.fi, a.node, LARGE,
                              &a.fi, LARGE, 0);
    return mount_sim_end(&req);
}

static int by_fchmod(void)
{
    return set_attr(&a, (struct stat){ .st_mode = 0600 }, FUSE_SET_ATTR_MODE,
                    false);
}

static int by_fsetxattr(void)
{
    struct fuse_req req = mount_sim_begin(first);

    ops_table.setxattr(&req, a.node, "user.a", "a", 1, 0);
    return mount_sim_end(&req);
}

static int (*const changes[])(void) = {
    by_write,     by_other_descriptor, by_dirty_page, by_ftruncate, by_truncate,
    by_open,      by_fallocate,        by_punching,   by_copy,      by_fchmod,
    by_fsetxattr,
};

/* Bits of `_i`: leases, flock(2), whether the mount has noticed the expiry. If
 * it has not, it finds out when the shard refuses the change. */
START_TEST(an_expired_lock_fences_every_change)
{
    bool by_flock = (_i & 2) != 0;

    begin((_i & 1) != 0, SMALL);
    ck_assert_int_eq(open_path(first, "f", O_RDWR, &unlocked), 0);
    ck_assert_int_eq(open_path(first, "source", O_RDONLY, &source), 0);
    lock(&a, by_flock);
    expire_session();
    lock(&b, by_flock);
    overwrite_first_third(SMALL);
    set_fault(CALLS_SIM_NONE);
    if ((_i & 4) != 0) {
        thread_sim_sleep_ms(5000);
    }
    ck_assert_int_eq(changes[_i / 8](), -EIO);
    ck_assert_int_eq(sync_fd(&a), -EIO);
    (void)close_fd(&unlocked);
    ck_assert_int_eq(close_fd(&source), 0);
    ck_assert_uint_eq(check_file(second, "boo", SMALL).st_mode, S_IFREG | 0644);
    end_with("boo", SMALL);
}
END_TEST

/* The next holder only reads, so the file's version stays the same. */
START_TEST(writes_that_were_buffered_under_an_expired_lock_are_discarded)
{
    size_t size = (_i & 2) != 0 ? LARGE : SMALL;

    begin((_i & 1) != 0, size);
    lock(&a, false);
    ck_assert_int_eq(fill(&a, 'a', 0, size), 0);
    expire_session();
    lock(&b, false);
    set_fault(CALLS_SIM_NONE);
    thread_sim_sleep_ms(5000);
    (void)check_file(second, "o", size);
    ck_assert_int_eq(close_fd(&a), -EIO);
    (void)check_file(first, "o", size);
    end();
}
END_TEST

START_TEST(a_new_lock_or_a_close_ends_the_fence)
{
    bool by_flock = (_i & 2) != 0;

    begin((_i & 1) != 0, SMALL);
    lock(&a, by_flock);
    expire_session();
    set_fault(CALLS_SIM_NONE);
    thread_sim_sleep_ms(5000);
    ck_assert_int_eq(open_path(first, "f", O_RDWR, &unlocked), 0);
    unlocked.fi.lock_owner = 2;
    ck_assert_int_eq(by_other_descriptor(), -EIO);
    lock(&unlocked, by_flock);
    ck_assert_int_eq(truncate_fd(&unlocked, 0), 0);
    ck_assert_int_eq(by_other_descriptor(), 0);
    ck_assert_int_eq(by_dirty_page(), -EIO);
    ck_assert_int_eq(by_ftruncate(), -EIO);
    ck_assert_int_eq(close_fd(&unlocked), 0);
    ck_assert_int_eq(close_fd(&a), 0);
    ck_assert_int_eq(open_path(first, "f", O_RDWR | O_TRUNC, &a), 0);
    ck_assert_int_eq(fill(&a, 'c', 0, SMALL), 0);
    ck_assert_int_eq(sync_fd(&a), 0);
    end_with("c", SMALL);
}
END_TEST

START_TEST(a_change_without_a_lock_outlives_the_session)
{
    begin(_i != 0, SMALL);
    expire_session();
    set_fault(CALLS_SIM_NONE);
    ck_assert_int_eq(by_ftruncate(), 0);
    end_with("o", 10);
}
END_TEST

static void add_exactly_once(Suite *suite)
{
    TCase *tcase = tcase_create("exactly once");

    tcase_add_loop_test(
        tcase, a_commit_whose_reply_was_lost_is_not_applied_again, 0, 8);
    tcase_add_loop_test(tcase, a_commit_that_never_arrived_is_sent_again, 0, 4);
    tcase_add_loop_test(tcase, the_outcome_outlives_later_ops, 0, 8);
    tcase_add_loop_test(tcase, a_truncation_comes_after_the_commit_in_doubt, 0,
                        8);
    tcase_add_loop_test(
        tcase, an_expired_session_loses_no_commit_if_no_other_mount_writes, 0,
        8);
    tcase_add_loop_test(tcase, an_expired_session_does_not_repeat_its_commit, 0,
                        4);
    tcase_add_loop_test(tcase, a_commit_of_unknown_outcome_is_reported, 0, 4);
    tcase_add_loop_test(tcase, data_of_an_expired_session_hides_no_later_write,
                        0, 8);
    tcase_set_timeout(tcase, 60);
    suite_add_tcase(suite, tcase);
}

static void add_fencing(Suite *suite)
{
    TCase *tcase = tcase_create("fencing");

    tcase_add_loop_test(tcase, an_expired_lock_fences_every_change, 0,
                        8 * COUNT(changes));
    tcase_add_loop_test(
        tcase, writes_that_were_buffered_under_an_expired_lock_are_discarded, 0,
        4);
    tcase_add_loop_test(
        tcase, a_commit_does_not_outlive_the_close_that_released_its_lock, 0,
        2);
    tcase_add_loop_test(tcase, a_new_lock_or_a_close_ends_the_fence, 0, 4);
    tcase_add_loop_test(tcase, a_change_without_a_lock_outlives_the_session, 0,
                        2);
    tcase_set_timeout(tcase, 60);
    suite_add_tcase(suite, tcase);
}

int main(void)
{
    Suite *suite = suite_create("mount_fencing");

    /* No session_marker: all simulations have the same cluster and sessions. */
    /* NOLINTBEGIN(concurrency-mt-unsafe): there is one thread. */
    (void)setenv("XDG_STATE_HOME", "/dev/null", 1);
    (void)setenv("XDG_RUNTIME_DIR", "/dev/null", 1);
    /* NOLINTEND(concurrency-mt-unsafe) */
    add_exactly_once(suite);
    add_fencing(suite);
    return run_suite(suite);
}

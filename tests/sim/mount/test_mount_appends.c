/* One mount changes the size of a file while another has uncommitted appends.
 */
#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include <fcntl.h>
#include <linux/falloc.h>
#include <pthread.h>
#include <unistd.h>

#include <check.h>

#include "tests/lib/fs_calls.h"
#include "tests/run_suite.h"
#include "tests/sim/mount/pair_sim.h"

#define OK(call)      ck_assert_int_eq(call, 0)
#define CALLER(mount) (&(struct fs_caller){ .client = pair_client(mount) })

static uint64_t ino;
static struct fs_file *ours;   /* of the writer, which appends */
static struct fs_file *theirs; /* of the other mount */

static void begin(void)
{
    pair_begin(4, 1);
    OK(pair_put(other, "/d/log", 'n', 0));
    pair_wait_s(10);
    OK(mount_sim_find(writer, "log", &ino));
    OK(fs_open(CALLER(writer), ino, O_WRONLY | O_APPEND, &ours));
    OK(fs_open(CALLER(other), ino, O_RDWR, &theirs));
}

/* Append "!", and check the content. A dot stands for a zero. */
static void end(const char *expected)
{
    char found[64] = "";
    size_t size;

    OK(fs_append(CALLER(writer), ours, "!", 1));
    OK(fs_close(ours, nullptr, nullptr));
    OK(fs_read(theirs, 0, found, sizeof found - 1, &size));
    for (size_t i = 0; i < size; i++) {
        found[i] = (char)(found[i] != '\0' ? found[i] : '.');
    }
    ck_assert_str_eq(found, expected);
    OK(fs_close(theirs, nullptr, nullptr));
    pair_end();
}

static void truncate_to(uint64_t size)
{
    const struct fs_setattr set = { .valid = FS_SET_SIZE, .size = size };
    struct fs_attr attr;

    OK(fs_setattr(CALLER(other), ino, &set, &attr));
}

static void replace_with(uint64_t size)
{
    OK(pair_overwrite(other, "/d/log", 'x', size));
}

static void zero_up_to(uint64_t end)
{
    OK(fs_fallocate(CALLER(other), theirs, FALLOC_FL_ZERO_RANGE, 0, end));
}

static void write_at(uint64_t offset)
{
    OK(fs_write(CALLER(other), theirs, offset, "XYZ", 3));
    OK(fs_fsync(theirs));
}

static const struct {
    void (*make)(uint64_t argument);
    uint64_t argument;
    const char *expected;
} changes[] = {
    { truncate_to, 0, "!" },     { truncate_to, 4, "abcd!" },
    { replace_with, 0, "!" },    { zero_up_to, 7, ".......!" },
    { write_at, 4, "abcdXYZ!" },
};

START_TEST(a_change_follows_the_appends_under_a_lease_of_locks)
{
    begin();
    for (const char *next = "abcdef"; *next != '\0'; next++) {
        OK(fs_append(CALLER(writer), ours, next, 1));
    }
    ck_assert(!inode_info(ours->inode).is_owned);
    ck_assert(file_store_has_unsaved(pair_client(writer)->files));
    changes[_i].make(changes[_i].argument);
    end(changes[_i].expected);
}
END_TEST

/* The shard grants the first lock, which the writer then retains. */
static void begin_in_mid_append(void)
{
    const struct fs_io io = { .size = 3,
                              .is_append = true,
                              .may_continue = true };

    begin();
    OK(fs_write_io(CALLER(writer), ours, &io, "abc"));
}

START_TEST(a_truncation_follows_the_append_that_holds_the_lock)
{
    begin_in_mid_append();
    ck_assert(fs_append_begin_reply(ours));
    fs_append_end_reply(ours->client->appends);
    truncate_to(0);
    end("!");
}
END_TEST

static void *empty_file(void *context)
{
    truncate_to(0);
    return context;
}

START_TEST(a_slow_reply_splits_no_append)
{
    pthread_t thread;

    begin_in_mid_append();
    ck_assert(fs_append_begin_reply(ours));
    OK(pthread_create(&thread, nullptr, empty_file, nullptr));
    pair_wait_s(4);
    fs_append_end_reply(ours->client->appends);
    OK(fs_append(CALLER(writer), ours, "def", 3));
    OK(pthread_join(thread, nullptr));
    end("!");
}
END_TEST

static void *continue_append(void *context)
{
    (void)usleep(200000); /* simulated time */
    OK(fs_append(CALLER(writer), ours, "def", 3));
    return context;
}

/* The append needs the range lease of the mount that waits for its lock. */
START_TEST(a_cut_with_buffered_writes_lets_the_append_finish)
{
    pthread_t thread;

    begin_in_mid_append();
    OK(fs_write(CALLER(other), theirs, 0, "X", 1));
    ck_assert(file_store_has_buffered(pair_client(other)->files, ino));
    OK(pthread_create(&thread, nullptr, continue_append, nullptr));
    (_i == 0 ? truncate_to : zero_up_to)(4);
    OK(pthread_join(thread, nullptr));
    end(_i == 0 ? "Xbcd!" : "....ef!");
}
END_TEST

static void lock_done(void *, int rc)
{
    OK(rc);
}

START_TEST(a_truncation_does_not_wait_for_the_lock_of_a_program)
{
    const struct fs_lock lock = { .type = F_WRLCK, .is_flock = _i == 1 };

    begin();
    fs_setlk(CALLER(writer), ours, &lock, false, lock_done);
    truncate_to(1);
    end(".!");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mount_appends");
    TCase *tcase = tcase_create("appends");

    tcase_add_loop_test(tcase,
                        a_change_follows_the_appends_under_a_lease_of_locks, 0,
                        sizeof changes / sizeof changes[0]);
    tcase_add_test(tcase, a_slow_reply_splits_no_append);
    tcase_add_test(tcase, a_truncation_follows_the_append_that_holds_the_lock);
    tcase_add_loop_test(
        tcase, a_truncation_does_not_wait_for_the_lock_of_a_program, 0, 2);
    tcase_add_loop_test(
        tcase, a_cut_with_buffered_writes_lets_the_append_finish, 0, 2);
    tcase_set_timeout(tcase, 120);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

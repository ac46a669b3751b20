/* A program replaces a file again and again by renaming the same temporary name
 * over it, in a leased directory. Whatever fails, the name has the complete
 * data of one version. */
#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "tests/lib/file_nodes.h"
#include "tests/lib/mount_sim_request.h"
#include "tests/run_suite.h"
#include "tests/sim/mount/calls_sim.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/thread_sim.h"

#include "client/fs/client.h"

constexpr unsigned LARGE = 100000;

/* Inline; in an object, but small enough for a deferred commit; larger. */
static const size_t sizes[] = { 300, 40000, LARGE };

static char folder[64];
static struct mount_sim *writer; /* works in "/d" */
static struct mount_sim *other;
static size_t size;
static size_t n_messages;
static bool spoils_commits;
static size_t
    n_messages_max; /* the writer is cut off after so many; 0: never */

typeof(meta_client_submit) __real_meta_client_submit;
typeof(meta_client_submit) __wrap_meta_client_submit;

int __wrap_meta_client_submit(struct meta_client *client,
                              struct meta_submission *submission,
                              Gabion__SubmitReply **ret_reply)
{
    for (size_t i = 0; i < submission->n_ops && spoils_commits; i++) {
        const Gabion__Op *op = submission->ops[i];

        if (op->body_case == GABION__OP__BODY_COMMIT_WRITES) {
            op->commit_writes->file[0]->end = UINT64_MAX; /* EFBIG */
        }
    }
    if (n_messages_max != 0 && n_messages >= n_messages_max) {
        calls_sim_set_fault(client, CALLS_SIM_PARTITION);
        n_messages_max = 0;
    }
    n_messages++;
    return __real_meta_client_submit(client, submission, ret_reply);
}

static struct client *client_of(struct mount_sim *mount)
{
    return mount_sim_begin(mount).context->client;
}

static void put(struct mount_sim *mount, const char *path, char version)
{
    static uint8_t data[LARGE];

    memset(data, version, size);
    ck_assert_int_eq(mount_sim_write(mount, path, true, false, data, size), 0);
}

static void replace(char version)
{
    put(writer, "tmp", version);
    ck_assert_int_eq(mount_sim_rename(writer, "tmp", "f"), 0);
}

static void check(struct mount_sim *mount, const char *path, char version)
{
    static uint8_t data[LARGE + 1];
    size_t n = sizeof data;
    struct stat stat;

    ck_assert_int_eq(mount_sim_read(mount, path, data, &n, &stat), 0);
    ck_assert_uint_eq(n, size);
    ck_assert_uint_eq(stat.st_nlink, 1);
    ck_assert_int_eq(data[0], version);
    ck_assert_int_eq(data[size - 1], version);
}

static int sync_writer(void)
{
    struct errmsg msg;

    return fs_syncfs(client_of(writer), &msg);
}

static void begin(size_t file_size)
{
    (void)snprintf(folder, sizeof folder, "%s/gabion-replace-XXXXXX",
                   access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(folder));
    size = file_size;
    spoils_commits = false;
    n_messages_max = 0;
    thread_sim_begin(1, 0);
    shards_sim_open(folder, 1);
    writer = mount_sim_new(true, 1);
    mount_sim_forget_oldest(writer);
    other = mount_sim_new(false, 1);
    ck_assert_int_eq(mount_sim_mkdir(writer, "d"), 0);
    ck_assert_int_eq(mount_sim_chdir(writer, "d"), 0);
    put(writer, "f", '0');
    ck_assert_int_eq(sync_writer(), 0);
    thread_sim_sleep_ms(2000); /* the first heartbeat brings a grant */
    n_messages = 0;
}

static void end(void)
{
    ck_assert_int_eq(mount_sim_free(writer), 0);
    ck_assert_int_eq(mount_sim_free(other), 0);
    shards_sim_close();
    thread_sim_end();
    ck_assert_int_eq(rmdir(folder), 0);
}

static void set_fault(enum calls_sim_fault fault)
{
    calls_sim_set_fault(client_of(writer)->meta, fault);
}

/* Leaves the writer cut off. */
static void expire_session(void)
{
    set_fault(CALLS_SIM_PARTITION);
    for (unsigned i = 0; i < 20; i++) {
        thread_sim_sleep_ms(1000);
        shards_sim_keep();
    }
}

static uint64_t count_block_syncs(void)
{
    struct file_fake_counts counts = { 0 };

    file_nodes_count(mount_sim_nodes(), &counts);
    return counts.n_block_syncs / FAKE_FILE_NODES;
}

START_TEST(many_replacements_share_a_message)
{
    begin(sizes[_i]);
    for (unsigned i = 0; i < 200; i++) {
        replace((char)('a' + i % 26));
        check(writer, "f", (char)('a' + i % 26));
    }
    check(other, "/d/f", 'a' + 199 % 26);
    ck_assert_uint_le(n_messages, 20);
    ck_assert_uint_le(count_block_syncs(), 20);
    end();
}
END_TEST

START_TEST(the_new_blocks_survive_a_power_failure)
{
    begin(LARGE);
    replace('1');
    file_nodes_restart(mount_sim_nodes(), true);
    check(other, "/d/f", '1');
    end();
}
END_TEST

START_TEST(the_old_file_survives_a_rejected_commit)
{
    begin(sizes[_i]);
    replace('1');
    spoils_commits = true;
    ck_assert_int_eq(sync_writer(), -EFBIG);
    spoils_commits = false;
    check(writer, "f", '0');
    check(other, "/d/f", '0');
    end();
}
END_TEST

/* The first message is refused, because its objects have become orphans. The
 * mount then gets no further than one of its next messages. */
START_TEST(no_message_leaves_the_name_without_data)
{
    static uint8_t data[LARGE];
    size_t n = sizeof data;
    struct object_id id;
    struct stat stat;

    begin(LARGE);
    replace('1');
    replace('2');
    session_new_object(client_of(writer)->session, 0, &id);
    id.serial += 1; /* that of the pack */
    shards_sim_refuse_objects(&id);
    n_messages_max = (size_t)_i;
    thread_sim_sleep_ms(2000);
    expire_session();
    ck_assert_int_eq(mount_sim_read(other, "/d/f", data, &n, &stat), 0);
    ck_assert_uint_eq(n, LARGE);
    n_messages_max = 0;
    set_fault(CALLS_SIM_NONE);
    ck_assert_int_eq(sync_writer(), 0);
    check(other, "/d/f", '2');
    end();
}
END_TEST

/* The renames keep their sequence numbers, so the next commit follows them. */
START_TEST(a_rename_waits_for_a_commit_that_has_timed_out)
{
    begin(LARGE);
    replace('1');
    replace('2');
    set_fault(_i == 0 ? CALLS_SIM_LOSE_COMMITS : CALLS_SIM_LOSE_COMMIT_RESULTS);
    ck_assert_int_eq(sync_writer(), -ETIMEDOUT);
    set_fault(CALLS_SIM_NONE);
    ck_assert_int_eq(sync_writer(), 0);
    check(other, "/d/f", '2');
    end();
}
END_TEST

/* In a pack, the first file's removal would make it garbage before the second
 * commit, which the shard would refuse. That takes a mount that is alone. */
START_TEST(a_removal_takes_no_other_file_of_its_pack)
{
    begin(LARGE);
    ck_assert_int_eq(mount_sim_free(other), 0);
    put(writer, "g", '0');
    ck_assert_int_eq(sync_writer(), 0);
    replace('1');
    ck_assert_int_eq(mount_sim_remove(writer, "f", false), 0);
    put(writer, "tmp", '2');
    ck_assert_int_eq(mount_sim_rename(writer, "tmp", "g"), 0);
    for (unsigned i = 0; i < 100;
         i++) { /* until the kernel forgets that file */
        char name[16];

        (void)snprintf(name, sizeof name, "%u", i);
        ck_assert_int_eq(mount_sim_write(writer, name, true, false, nullptr, 0),
                         0);
    }
    n_messages = 0;
    ck_assert_int_eq(sync_writer(), 0);
    ck_assert_uint_eq(n_messages, 1);
    other = mount_sim_new(false, 1);
    check(other, "/d/g", '2');
    end();
}
END_TEST

START_TEST(a_replacement_can_be_emptied_before_its_commit)
{
    struct stat stat;

    begin(LARGE);
    replace('1');
    ck_assert_int_eq(mount_sim_write(writer, "f", false, false, nullptr, 0), 0);
    ck_assert_int_eq(sync_writer(), 0);
    ck_assert_int_eq(mount_sim_stat(other, "/d/f", &stat), 0);
    ck_assert_int_eq(stat.st_size, 0);
    ck_assert_int_eq(mount_sim_stat(other, "/d/tmp", &stat), -ENOENT);
    end();
}
END_TEST

/* The lost session has applied the ops, or has never received them. */
START_TEST(a_replay_leaves_the_last_version)
{
    struct stat stat;

    begin(sizes[_i % 3]);
    set_fault(_i / 3 ? CALLS_SIM_LOSE_RESULTS : CALLS_SIM_PARTITION);
    replace('1');
    replace('2');
    replace('3');
    ck_assert_int_eq(mount_sim_write(writer, "tmp", true, false, nullptr, 0),
                     0);
    thread_sim_sleep_ms(2000);
    expire_session();
    set_fault(CALLS_SIM_NONE);
    ck_assert_int_eq(sync_writer(), 0);
    check(other, "/d/f", '3');
    check(writer, "f", '3');
    ck_assert_int_eq(mount_sim_stat(other, "/d/tmp", &stat), 0);
    ck_assert_int_eq(stat.st_size, 0);
    end();
}
END_TEST

START_TEST(a_replay_does_not_undo_a_later_replacement_by_another_mount)
{
    struct stat stat;

    begin(sizes[_i]);
    set_fault(CALLS_SIM_LOSE_RESULTS);
    replace('1');
    replace('2');
    thread_sim_sleep_ms(2000);
    expire_session();
    put(other, "/d/theirs", 'x');
    ck_assert_int_eq(mount_sim_rename(other, "/d/theirs", "/d/f"), 0);
    for (unsigned i = 0; i < 10; i++) { /* until the replaced files are freed */
        thread_sim_sleep_ms(1000);
        shards_sim_keep();
    }
    set_fault(CALLS_SIM_NONE);
    ck_assert_int_eq(sync_writer(), 0);
    check(other, "/d/f", 'x');
    ck_assert_int_eq(mount_sim_stat(other, "/d/tmp", &stat), -ENOENT);
    end();
}
END_TEST

/* The file was durable before the rename, which never arrives. */
START_TEST(a_replay_does_not_remove_an_existing_file)
{
    begin(sizes[0]);
    put(writer, "kept", '1');
    ck_assert_int_eq(sync_writer(), 0);
    set_fault(CALLS_SIM_PARTITION);
    ck_assert_int_eq(mount_sim_rename(writer, "kept", "f"), 0);
    thread_sim_sleep_ms(2000);
    expire_session();
    put(other, "/d/theirs", 'x');
    ck_assert_int_eq(mount_sim_rename(other, "/d/theirs", "/d/f"), 0);
    set_fault(CALLS_SIM_NONE);
    ck_assert_int_eq(sync_writer(), -EIO);
    check(other, "/d/f", 'x');
    check(other, "/d/kept", '1');
    end();
}
END_TEST

START_TEST(a_replay_does_not_remove_a_file_that_was_moved_back)
{
    begin(sizes[0]);
    set_fault(CALLS_SIM_LOSE_RESULTS);
    replace('1');
    ck_assert_int_eq(mount_sim_rename(writer, "f", "tmp"), 0);
    ck_assert_int_eq(mount_sim_write(writer, "f", true, false, nullptr, 0), 0);
    thread_sim_sleep_ms(2000);
    expire_session();
    set_fault(CALLS_SIM_NONE);
    (void)sync_writer(); /* it cannot tell that nothing is lost */
    check(other, "/d/tmp", '1');
    end();
}
END_TEST

START_TEST(a_replay_does_not_bring_back_a_file_without_its_data)
{
    struct stat stat;

    begin(LARGE);
    set_fault(CALLS_SIM_LOSE_RESULTS);
    replace('1');
    thread_sim_sleep_ms(2000);
    expire_session();
    ck_assert_int_eq(mount_sim_remove(other, "/d/f", false), 0);
    for (unsigned i = 0; i < 10; i++) { /* until the file is freed */
        thread_sim_sleep_ms(1000);
        shards_sim_keep();
    }
    set_fault(CALLS_SIM_NONE);
    ck_assert_int_eq(sync_writer(), 0);
    ck_assert_int_eq(mount_sim_stat(other, "/d/f", &stat), -ENOENT);
    ck_assert_int_eq(mount_sim_stat(other, "/d/tmp", &stat), -ENOENT);
    end();
}
END_TEST

/* As sed -i does in a directory with a default ACL. */
START_TEST(a_replacement_with_deferred_attributes_is_deferred)
{
    struct stat stat;

    begin(sizes[_i]);
    put(writer, "tmp", '1');
    ck_assert_int_eq(mount_sim_chmod(writer, "tmp", 02750), 0);
    ck_assert_int_eq(mount_sim_rename(writer, "tmp", "f"), 0);
    ck_assert_uint_eq(n_messages, 0);
    check(other, "/d/f", '1');
    ck_assert_int_eq(mount_sim_stat(other, "/d/f", &stat), 0);
    ck_assert_uint_eq(stat.st_mode, S_IFREG | 02750);
    end();
}
END_TEST

/* O_TMPFILE, write(2), linkat(2) as "new" and close(2). The kernel then forgets
 * the file. */
static void link_draft(char version)
{
    static uint8_t data[LARGE];
    const struct fs_caller caller = { .client = client_of(writer) };
    struct fs_created made;
    uint64_t directory;

    memset(data, version, size);
    ck_assert_int_eq(mount_sim_find(writer, "/d", &directory), 0);
    ck_assert_int_eq(
        fs_create(&caller, directory, nullptr, 0600, O_WRONLY, &made), 0);
    ck_assert_int_eq(fs_write(&caller, made.file, 0, data, size), 0);
    ck_assert_int_eq(
        fs_link(caller.client, made.entry.ino, directory, "new", &made.entry),
        0);
    ck_assert_int_eq(fs_close(made.file, nullptr, nullptr), 0);
    fs_forget(caller.client, made.entry.ino, 2);
    ck_assert_uint_eq(n_messages, 0);
    ck_assert(inode_orphaned(caller.client->inodes, made.entry.ino));
}

START_TEST(a_draft_gets_no_name_without_its_data)
{
    struct stat stat;

    begin(sizes[_i]);
    link_draft('1');
    spoils_commits = true;
    ck_assert_int_eq(sync_writer(), -EIO);
    spoils_commits = false;
    ck_assert_int_eq(mount_sim_stat(other, "/d/new", &stat), -ENOENT);
    ck_assert_int_eq(mount_sim_stat(writer, "new", &stat), -ENOENT);
    end();
}
END_TEST

START_TEST(a_linked_draft_survives_a_lost_session)
{
    begin(sizes[_i % 2]);
    link_draft('1');
    set_fault(_i / 2 ? CALLS_SIM_LOSE_RESULTS : CALLS_SIM_PARTITION);
    thread_sim_sleep_ms(2000);
    expire_session();
    set_fault(CALLS_SIM_NONE);
    ck_assert_int_eq(sync_writer(), 0);
    check(other, "/d/new", '1');
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mount_replace");
    TCase *tcase = tcase_create("replace");

    /* No session_marker: all simulations have the same cluster and sessions. */
    /* NOLINTBEGIN(concurrency-mt-unsafe): there is one thread. */
    (void)setenv("XDG_STATE_HOME", "/dev/null", 1);
    (void)setenv("XDG_RUNTIME_DIR", "/dev/null", 1);
    /* NOLINTEND(concurrency-mt-unsafe) */
    tcase_add_loop_test(tcase, many_replacements_share_a_message, 0, 3);
    tcase_add_loop_test(tcase, no_message_leaves_the_name_without_data, 1, 7);
    tcase_add_loop_test(tcase, a_rename_waits_for_a_commit_that_has_timed_out,
                        0, 2);
    tcase_add_test(tcase, a_removal_takes_no_other_file_of_its_pack);
    tcase_add_test(tcase, a_replacement_can_be_emptied_before_its_commit);
    tcase_add_test(tcase, the_new_blocks_survive_a_power_failure);
    tcase_add_loop_test(tcase, the_old_file_survives_a_rejected_commit, 0, 3);
    tcase_add_loop_test(tcase, a_replay_leaves_the_last_version, 0, 6);
    tcase_add_loop_test(
        tcase, a_replay_does_not_undo_a_later_replacement_by_another_mount, 0,
        3);
    tcase_add_test(tcase, a_replay_does_not_remove_an_existing_file);
    tcase_add_test(tcase, a_replay_does_not_remove_a_file_that_was_moved_back);
    tcase_add_test(tcase, a_replay_does_not_bring_back_a_file_without_its_data);
    tcase_add_loop_test(
        tcase, a_replacement_with_deferred_attributes_is_deferred, 0, 3);
    tcase_add_loop_test(tcase, a_draft_gets_no_name_without_its_data, 0, 2);
    tcase_add_loop_test(tcase, a_linked_draft_survives_a_lost_session, 0, 4);
    tcase_set_timeout(tcase, 300);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

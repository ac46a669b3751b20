/* A program copies many files into a leased directory, and does not wait for
 * their write-back. */
#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include <fcntl.h>
#include <stdio.h>
#include <sys/param.h>

#include <check.h>

#include "tests/run_suite.h"
#include "tests/sim/mount/pair_sim.h"
#include "tests/sim/mount/thread_sim.h"

#include "client/file/flush_batch.h"
#include "client/fs/client.h"

#define OK(call) ck_assert_int_eq(call, 0)

constexpr unsigned SMALL = 6000;
constexpr unsigned DOCUMENT = 100000;
constexpr size_t PHOTO = (size_t)7 << 19;
constexpr unsigned N_FILES = 600;

static const enum file_fake_mode failures[] = { FAKE_NOSPC, FAKE_GONE,
                                                FAKE_NOSYNC };

/* What the writer has sent. */
static struct {
    size_t n_messages;
    size_t inline_size;
    size_t inline_size_max; /* of one message */
    unsigned n_directories;
    unsigned n_files;   /* with both of their writes */
    bool has_overtaken; /* a file has arrived before its directory */
} sent;

typeof(meta_client_submit) __real_meta_client_submit;
typeof(meta_client_submit) __wrap_meta_client_submit;

static size_t see_commit(const Gabion__CommitWrites *commit)
{
    size_t size = 0;

    for (size_t i = 0; i < commit->n_file; i++) {
        sent.n_files += commit->file[i]->end == 2;
        for (size_t j = 0; j < commit->file[i]->n_extent; j++) {
            size += commit->file[i]->extent[j]->data.len;
        }
    }
    return size;
}

int __wrap_meta_client_submit(struct meta_client *client,
                              struct meta_submission *submission,
                              Gabion__SubmitReply **ret_reply)
{
    size_t size = 0;

    for (size_t i = 0; i < submission->n_ops; i++) {
        const Gabion__Op *op = submission->ops[i];

        if (op->body_case == GABION__OP__BODY_COMMIT_WRITES) {
            size += see_commit(op->commit_writes);
        }
        sent.n_directories += op->body_case == GABION__OP__BODY_CREATE &&
                              S_ISDIR(op->create->mode);
    }
    sent.n_messages++;
    sent.inline_size += size;
    sent.inline_size_max = MAX(sent.inline_size_max, size);
    sent.has_overtaken |= sent.n_files > sent.n_directories;
    return __real_meta_client_submit(client, submission, ret_reply);
}

/* The writer has just stored a stripe, so it may promise more. */
static void begin(uint64_t seed)
{
    pair_begin(seed, 1);
    mount_sim_forget_oldest(writer);
    pair_wait_s(1);
    OK(pair_put(writer, "old", 'o', DOCUMENT));
    OK(pair_sync());
    memset(&sent, 0, sizeof sent);
}

START_TEST(a_closed_photo_is_saved_although_nodes_fail_afterwards)
{
    begin(4);
    OK(pair_put(writer, "new", 'n', PHOTO));
    OK(mount_sim_rename(writer, "new", "old"));
    ck_assert_uint_eq(sent.n_messages, 0);
    file_nodes_restart(mount_sim_nodes(), true);
    pair_set_nodes(FAKE_FILE_NODES, failures[_i]);
    ck_assert(pair_has("old", 'n', PHOTO));
    ck_assert(!pair_has("new", 'n', PHOTO));
    ck_assert_uint_eq(sent.inline_size_max, PHOTO);
    OK(pair_sync());
    pair_end();
}
END_TEST

START_TEST(a_closed_photo_is_kept_after_a_conflict)
{
    begin(4);
    OK(pair_put(writer, "new", 'n', 0));
    OK(pair_sync());
    OK(pair_overwrite(writer, "new", 'n', PHOTO));
    pair_set_paused(true);
    pair_wait_s(20);
    OK(pair_overwrite(other, "/d/new", 'x', SMALL));
    pair_set_paused(false);
    ck_assert_int_eq(pair_sync(), -EIO);
    ck_assert(pair_has("new", 'x', SMALL));
    ck_assert(pair_has_conflict("new", 'n', PHOTO));
    ck_assert_uint_eq(sent.inline_size_max, PHOTO);
    pair_end();
}
END_TEST

/* It would not fit one commit if the nodes failed. */
START_TEST(a_long_overwrite_is_committed_by_its_close)
{
    begin(4);
    OK(pair_overwrite(writer, "old", 'n', 2 * PHOTO));
    ck_assert(!file_store_has_closed(pair_client(writer)->files));
    pair_end();
}
END_TEST

START_TEST(small_files_join_the_pack_of_larger_ones)
{
    begin(4);
    OK(pair_put(writer, "a", 'a', SMALL));
    OK(pair_put(writer, "b", 'b', DOCUMENT));
    OK(pair_put(writer, "c", 'c', SMALL));
    if (_i > 0) {
        pair_set_nodes(FAKE_FILE_NODES, failures[_i - 1]);
    }
    OK(pair_sync());
    ck_assert_uint_eq(sent.inline_size, _i > 0 ? 2 * SMALL + DOCUMENT : 0);
    file_nodes_restart(mount_sim_nodes(), true);
    ck_assert(pair_has("a", 'a', SMALL) && pair_has("b", 'b', DOCUMENT) &&
              pair_has("c", 'c', SMALL));
    pair_end();
}
END_TEST

START_TEST(a_write_to_a_small_file_in_a_pack_is_inline)
{
    const struct fs_caller *caller;
    struct fs_file *file;
    uint64_t ino;

    begin(4);
    caller = &(struct fs_caller){ .client = pair_client(writer) };
    OK(pair_put(writer, "a", 'a', SMALL));
    OK(pair_put(writer, "b", 'b', DOCUMENT));
    OK(pair_sync());
    OK(mount_sim_find(writer, "a", &ino));
    OK(fs_open(caller, ino, O_WRONLY, &file));
    OK(fs_write(caller, file, SMALL, "more", 4));
    OK(fs_close(file, nullptr, nullptr));
    OK(pair_sync());
    ck_assert_uint_eq(sent.inline_size, 4);
    pair_end();
}
END_TEST

/* As with rsync, another process makes a directory while the file is written.
 * Returns the number of messages that the second write has waited for. */
static size_t write_around_mkdir(uint64_t parent, unsigned number)
{
    const struct fs_caller caller = { .client = pair_client(writer) };
    struct fs_created made;
    char name[16];
    size_t n;

    (void)snprintf(name, sizeof name, "f%u", number);
    OK(fs_create(&caller, parent, name, 0600, O_WRONLY, &made));
    OK(fs_write(&caller, made.file, 0, "1", 1));
    name[0] = 'd';
    OK(mount_sim_mkdir(writer, name));
    n = sent.n_messages;
    OK(fs_write(&caller, made.file, 1, "2", 1));
    n = sent.n_messages - n;
    OK(fs_close(made.file, nullptr, nullptr));
    fs_forget(caller.client, made.entry.ino, 1);
    return n;
}

START_TEST(a_backlog_does_not_hold_up_a_file_that_is_interleaved)
{
    size_t n_waits = 0;
    uint64_t parent;
    char name[16];

    begin(UINT64_C(4) * (uint64_t)_i);
    OK(mount_sim_find(writer, "/d", &parent));
    for (unsigned i = 0; i < N_FILES; i++) {
        n_waits += write_around_mkdir(parent, i) > 0;
        (void)snprintf(name, sizeof name, "g%u", i);
        if (thread_sim_random(2) == 0) {
            OK(pair_put(writer, name, 'g', 10));
        }
    }
    OK(pair_sync());
    ck_assert_uint_eq(sent.n_files, N_FILES);
    ck_assert(!sent.has_overtaken); /* W5 */
    ck_assert_uint_le(n_waits, 1);
    pair_end();
}
END_TEST

START_TEST(many_closed_files_are_committed_before_they_are_old)
{
    char name[16];

    begin(4);
    for (unsigned i = 0; i < 400; i++) {
        (void)snprintf(name, sizeof name, "%u", i);
        OK(pair_put(writer, name, 'n', 2));
    }
    thread_sim_sleep_ms(300);
    ck_assert_uint_ge(sent.n_files, 200);
    pair_end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mount_copies");
    TCase *tcase = tcase_create("copies");

    tcase_add_loop_test(
        tcase, a_closed_photo_is_saved_although_nodes_fail_afterwards, 0, 3);
    tcase_add_test(tcase, a_closed_photo_is_kept_after_a_conflict);
    tcase_add_test(tcase, a_long_overwrite_is_committed_by_its_close);
    tcase_add_loop_test(tcase, small_files_join_the_pack_of_larger_ones, 0, 4);
    tcase_add_test(tcase, a_write_to_a_small_file_in_a_pack_is_inline);
    tcase_add_loop_test(
        tcase, a_backlog_does_not_hold_up_a_file_that_is_interleaved, 1, 5);
    tcase_add_test(tcase, many_closed_files_are_committed_before_they_are_old);
    tcase_set_timeout(tcase, 120);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

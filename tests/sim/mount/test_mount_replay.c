/* What a mount sends after its session has expired: nothing twice, in call
 * order, and whatever else has conflicted. */
#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/param.h>

#include <check.h>

#include "common/file_flags.h"
#include "tests/lib/fs_calls.h"
#include "tests/run_suite.h"
#include "tests/sim/mount/calls_sim.h"
#include "tests/sim/mount/pair_sim.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/thread_sim.h"

#include "client/fs/client.h"

constexpr unsigned SMALL = 300;    /* inline */
constexpr unsigned LARGE = 100000; /* in an object */

#define OK(call)      ck_assert_int_eq(call, 0)
#define CALLER(mount) (&(struct fs_caller){ .client = pair_client(mount) })

/* No write-back is due during the calls that follow. */
static void become_idle(void)
{
    OK(pair_sync());
    pair_wait_s(1);
}

static void expire_session(void)
{
    pair_set_paused(true);
    pair_wait_s(20);
}

/* Write-back or the sync finds the session expired. */
static int resume(void)
{
    pair_set_paused(false);
    thread_sim_sleep_ms((int64_t)thread_sim_random(2) * 2000);
    return pair_sync();
}

static bool exists(const char *path)
{
    struct stat stat;

    return mount_sim_stat(other, path, &stat) == 0;
}

static uint64_t ino_of(struct mount_sim *mount, const char *path)
{
    uint64_t ino;

    OK(mount_sim_find(mount, path, &ino));
    return ino;
}

/* The simulated kernel forgets other files at random, after which a change of
 * them needs the shard. */
static struct fs_file *held[16];
static size_t n_held;

static void put_and_hold(const char *path, char tag)
{
    OK(pair_put(writer, path, tag, SMALL));
    OK(fs_open(CALLER(writer), ino_of(writer, path), O_RDONLY,
               &held[n_held++]));
}

static void end(void)
{
    while (n_held > 0) {
        OK(fs_close(held[--n_held], nullptr, nullptr));
    }
    pair_end();
}

/* Write the bytes of pair_put() after the first SMALL. */
static void append(const char *path, char tag)
{
    uint8_t data[SMALL];
    struct fs_file *file;

    for (size_t i = 0; i < SMALL; i++) {
        data[i] = (uint8_t)((size_t)tag + i % 251);
    }
    OK(fs_open(CALLER(writer), ino_of(writer, path), O_RDWR, &file));
    OK(fs_write(CALLER(writer), file, SMALL, data, SMALL));
    OK(fs_close(file, nullptr, nullptr));
}

/* ------------------------------------------------------------ lost replies */

/* With receipts, and after the shard has dropped them. */
START_TEST(what_another_mount_has_removed_does_not_return)
{
    static const char *const names[] = { "/d/directory", "/d/empty", "/d/text",
                                         "/d/renamed", "/d/linked" };

    pair_begin((uint64_t)_i, 1);
    put_and_hold("old", 'o');
    become_idle();
    calls_sim_set_fault(pair_client(writer)->meta, CALLS_SIM_LOSE_RESULTS);
    OK(mount_sim_mkdir(writer, "directory"));
    OK(pair_put(writer, "empty", 'e', 0));
    OK(pair_put(writer, "text", 't', SMALL));
    OK(pair_put(writer, "tmp", 't', SMALL));
    OK(mount_sim_rename(writer, "tmp", "renamed"));
    OK(mount_sim_link(writer, "old", "linked"));
    pair_wait_s(2);
    expire_session();
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        OK(mount_sim_remove(other, names[i], i == 0));
    }
    pair_wait_s(70);
    if (_i % 2 == 1) {
        shards_sim_forget_receipts();
    }
    ck_assert_int_eq(resume(), _i % 2 == 1 ? -EIO : 0);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        ck_assert_msg(!exists(names[i]), "%s is back", names[i]);
    }
    end();
}
END_TEST

/* --------------------------------------------------------------- conflicts */

enum conflict {
    BOTH_APPEND,
    BOTH_REWRITE,
    READ_FIRST, /* a read finds the conflict, not a commit */
    FILE_REMOVED,
    NAME_TAKEN,
    LINK_TAKEN,
    TEMPORARY_TAKEN,
    /* The others leave nothing to keep. */
    EMPTY_TAKEN,
    TRUNCATION,
    MODE,
    REMOVAL,
    RENAME,
    N_CONFLICTS
};

static void change_shared(enum conflict conflict)
{
    switch (conflict) {
    case BOTH_APPEND:
    case READ_FIRST:
    case FILE_REMOVED:
        append("shared", 'w');
        break;
    case BOTH_REWRITE:
    case TRUNCATION:
        OK(pair_overwrite(writer, "shared", 'w',
                          conflict == TRUNCATION ? 0 : LARGE));
        break;
    case NAME_TAKEN:
    case EMPTY_TAKEN:
        OK(pair_put(writer, "new", 'w', conflict == EMPTY_TAKEN ? 0 : SMALL));
        break;
    case LINK_TAKEN:
        OK(mount_sim_link(writer, "removed", "new"));
        break;
    case TEMPORARY_TAKEN:
        OK(pair_put(writer, "new", 'w', SMALL));
        OK(mount_sim_rename(writer, "new", "shared"));
        break;
    case MODE:
        OK(mount_sim_chmod(writer, "shared", 0600));
        break;
    case REMOVAL:
        OK(mount_sim_remove(writer, "shared", false));
        break;
    default:
        OK(mount_sim_rename(writer, "shared", "new"));
    }
}

START_TEST(a_conflict_reverts_nothing_else)
{
    static const char *const names[] = { "shared", "rewritten", "removed",
                                         "replaced" };
    enum conflict conflict = (enum conflict)(_i % N_CONFLICTS);
    struct stat stat;

    pair_begin((uint64_t)_i, 1);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        put_and_hold(names[i], 'w');
    }
    OK(pair_put(writer, "later", 'l', LARGE));
    become_idle();
    pair_set_paused(true);
    change_shared(conflict);
    OK(pair_overwrite(writer, "rewritten", 'n', SMALL));
    OK(mount_sim_remove(writer, "removed", false));
    OK(pair_put(writer, "tmp", 'n', SMALL));
    OK(mount_sim_rename(writer, "tmp", "replaced"));
    expire_session();
    OK(pair_put(other, "/d/new", 'x', SMALL));
    OK(conflict == FILE_REMOVED
           ? mount_sim_remove(other, "/d/shared", false)
           : pair_overwrite(other, "/d/shared", 'x', SMALL));
    if (conflict == READ_FIRST) {
        pair_set_paused(false);
        OK(mount_sim_stat(writer, "shared", &stat));
    }
    ck_assert_int_eq(resume(), -EIO);
    ck_assert(pair_has("rewritten", 'n', SMALL));
    ck_assert(pair_has("replaced", 'n', SMALL));
    ck_assert(!exists("/d/removed"));
    OK(mount_sim_remove(writer, "later", false));
    ck_assert(conflict == FILE_REMOVED || pair_has("shared", 'x', SMALL));
    ck_assert(pair_has("new", 'x', SMALL));
    ck_assert_int_eq(
        pair_has_conflict(conflict < NAME_TAKEN ? "shared" : "new", 'w',
                          conflict == BOTH_REWRITE ? LARGE : SMALL),
        conflict < EMPTY_TAKEN);
    end();
}
END_TEST

static void make_immutable(const char *path)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = session_op(&body.base);
    struct session_result result;

    body.ino = ino_of(other, path);
    body.flags_mask = body.file_flags = FILE_FLAG_IMMUTABLE;
    OK(session_submit(pair_client(other)->session, body.ino, &op, &result));
    session_result_clear(&result);
}

/* As pair_put() of one byte, with O_TMPFILE. */
static void put_draft(uint64_t directory, const char *name, char tag)
{
    struct fs_created draft;
    struct fs_entry entry;

    OK(fs_create(CALLER(writer), directory, nullptr, 0644, O_WRONLY, &draft));
    OK(fs_write(CALLER(writer), draft.file, 0, &tag, 1));
    OK(fs_link(pair_client(writer), draft.entry.ino, directory, name, &entry));
    OK(fs_close(draft.file, nullptr, nullptr));
    fs_forget(pair_client(writer), entry.ino, 2);
}

START_TEST(an_immutable_directory_takes_conflict_files)
{
    uint64_t directory;

    pair_begin((uint64_t)_i, 1);
    directory = ino_of(writer, "/d");
    put_and_hold("shared", 'o');
    put_and_hold("replaced", 'o');
    become_idle();
    pair_set_paused(true);
    append("shared", 'w');
    OK(pair_put(writer, "new", 'n', SMALL));
    OK(pair_put(writer, "taken", 't', SMALL));
    OK(pair_put(writer, "tmp", 'r', SMALL));
    OK(mount_sim_rename(writer, "tmp", "replaced"));
    put_draft(directory, "draft", 'd');
    OK(mount_sim_link(writer, "shared", "link"));
    expire_session();
    OK(pair_put(other, "/d/taken", 'x', SMALL));
    make_immutable("/d/shared");
    make_immutable("/d");
    ck_assert_int_eq(resume(), -EIO);
    ck_assert(pair_has("shared", 'o', SMALL));
    ck_assert(pair_has("replaced", 'o', SMALL));
    ck_assert(!exists("/d/new") && !exists("/d/draft") && !exists("/d/link"));
    ck_assert(pair_has_conflict("shared", 'w', SMALL));
    ck_assert(pair_has_conflict("new", 'n', SMALL));
    ck_assert(pair_has_conflict("taken", 't', SMALL));
    ck_assert(pair_has_conflict("tmp", 'r', SMALL));
    ck_assert(pair_has_conflict("draft", 'd', 1));
    ck_assert(!pair_has_conflict("link", 'o', SMALL));
    end();
}
END_TEST

/* The directory above is in another shard than the refused object. */
START_TEST(a_squashed_client_keeps_its_writes_above_an_immutable_directory)
{
    static uint8_t data[LARGE];
    const size_t size = _i % 2 == 0 ? SMALL : LARGE;
    struct fs_entry far;
    struct fs_file *file;

    for (size_t i = 0; i < size; i++) {
        data[i] = (uint8_t)('w' + i % 251);
    }
    pair_begin((uint64_t)_i, 2);
    OK(fs_lookup(pair_client(writer), ino_of(writer, "/d"), "far", &far));
    for (char name[] = "far/a"; name[4] < 'i'; name[4]++) { /* for a lease */
        OK(pair_put(writer, name, 'o', 0));
    }
    OK(pair_put(writer, "far/large", 'o', LARGE)); /* the nodes are up */
    put_and_hold("far/file", 'o');
    become_idle();
    OK(fs_open(CALLER(writer), ino_of(writer, "far/file"), O_RDWR, &file));
    pair_set_paused(true);
    OK(fs_write(CALLER(writer), file, SMALL, data, size));
    OK(fs_close(file, nullptr, nullptr));
    expire_session();
    make_immutable("/d/far/file");
    make_immutable("/d/far");
    calls_sim_set_fault(pair_client(writer)->meta, CALLS_SIM_SQUASH);
    ck_assert_int_eq(pair_sync(), -EIO);
    ck_assert(pair_has("far/file", 'o', SMALL));
    ck_assert(pair_has_conflict("file", 'w', size));
    fs_forget(pair_client(writer), far.ino, 1);
    pair_set_paused(false);
    end();
}
END_TEST

/* The last run has more refused ops than fit in a message. */
START_TEST(a_squashed_client_keeps_new_files_above_an_immutable_directory)
{
    const int n_files = _i < 4 ? 1 : 270;
    struct fs_entry far;
    char path[64];

    pair_begin((uint64_t)_i, 1 + (uint32_t)_i % 2);
    OK(fs_lookup(pair_client(writer), ino_of(writer, "/d"), "far", &far));
    for (char name[] = "far/a"; name[4] < 'i'; name[4]++) { /* for a lease */
        OK(pair_put(writer, name, 'o', 0));
    }
    OK(pair_put(writer, "far/old", 'o', LARGE)); /* the nodes are up */
    become_idle();
    pair_set_paused(true);
    for (int i = 0; i < n_files; i++) {
        (void)snprintf(path, sizeof path, "far/%d", n_files - i);
        OK(pair_put(writer, path, 's', SMALL));
    }
    OK(pair_put(writer, "far/large", 'l', LARGE));
    OK(pair_put(writer, "far/tmp", 't', SMALL));
    OK(mount_sim_rename(writer, "far/tmp", "far/renamed"));
    put_draft(far.ino, "draft", 'd');
    OK(mount_sim_mkdir(writer, "far/tree"));
    OK(pair_put(writer, "far/tree/leaf", 'f', SMALL));
    (void)snprintf(path, sizeof path, "tree.conflict-%llx/leaf",
                   (unsigned long long)ino_of(writer, "far/tree"));
    expire_session();
    make_immutable("/d/far");
    if (_i == 2 || _i == 3) { /* the directory above is unreachable at first */
        calls_sim_set_fault(pair_client(writer)->meta,
                            CALLS_SIM_SQUASH_LOSE_LINKS);
        ck_assert_int_ne(pair_sync(), 0);
    }
    calls_sim_set_fault(pair_client(writer)->meta, CALLS_SIM_SQUASH);
    ck_assert_int_eq(pair_sync(), -EIO);
    ck_assert(!exists("/d/far/1") && !pair_has_conflict("far/1", 's', SMALL));
    ck_assert(pair_has_conflict("1", 's', SMALL));
    ck_assert(pair_has_conflict("large", 'l', LARGE));
    ck_assert(pair_has_conflict("tmp", 't', SMALL));
    ck_assert(pair_has_conflict("draft", 'd', 1));
    ck_assert(pair_has(path, 'f', SMALL));
    fs_forget(pair_client(writer), far.ino, 1);
    pair_set_paused(false);
    end();
}
END_TEST

START_TEST(a_commit_in_doubt_to_a_removed_file_is_kept)
{
    pair_begin((uint64_t)_i, 1);
    put_and_hold("shared", 'w');
    become_idle();
    pair_set_paused(true);
    append("shared", 'w');
    expire_session();
    OK(mount_sim_remove(other, "/d/shared", false));
    calls_sim_set_fault(pair_client(writer)->meta,
                        CALLS_SIM_LOSE_COMMIT_RESULTS);
    ck_assert_int_eq(pair_sync(), -ETIMEDOUT);
    ck_assert_int_eq(resume(), -EIO);
    ck_assert(pair_has_conflict("shared", 'w', SMALL));
    end();
}
END_TEST

/* The removal keeps the sequence number of its lost message, so the next commit
 * of the file follows it. By then the data is late. */
START_TEST(a_file_that_the_mount_has_removed_leaves_no_conflict_file)
{
    bool is_replaced = _i % 2 == 0;
    size_t size = _i / 2 % 2 == 0 ? SMALL : LARGE;

    pair_begin((uint64_t)_i, 1);
    put_and_hold("tmp", 'n');
    OK(pair_put(writer, "stripe", 's', LARGE)); /* W1 */
    become_idle();
    OK(pair_put(writer, "f", 'o', size));
    OK(fs_open(CALLER(writer), ino_of(writer, "f"), O_RDONLY, &held[n_held++]));
    OK(is_replaced ? mount_sim_rename(writer, "tmp", "f")
                   : mount_sim_remove(writer, "f", false));
    calls_sim_set_fault(pair_client(writer)->meta, CALLS_SIM_LOSE_COMMITS);
    ck_assert_int_eq(pair_sync(), -ETIMEDOUT);
    if (_i >= 4) {
        expire_session();
    }
    OK(resume());
    ck_assert(!pair_has_conflict("f", 'o', size));
    ck_assert(pair_has(is_replaced ? "f" : "tmp", 'n', SMALL));
    end();
}
END_TEST

START_TEST(a_commit_that_the_shard_has_forgotten_is_kept)
{
    pair_begin((uint64_t)_i, 1);
    put_and_hold("shared", 'w');
    become_idle();
    calls_sim_set_fault(pair_client(writer)->meta, CALLS_SIM_LOSE_COMMITS);
    append("shared", 'w');
    pair_wait_s(2);
    expire_session();
    OK(pair_overwrite(other, "/d/shared", 'x', SMALL));
    pair_wait_s(70);
    shards_sim_forget_receipts();
    ck_assert_int_eq(resume(), -EIO);
    ck_assert(pair_has_conflict("shared", 'w', SMALL));
    end();
}
END_TEST

START_TEST(a_temporary_name_is_reused_after_a_conflict)
{
    pair_begin((uint64_t)_i, 1);
    put_and_hold("a", 'o');
    put_and_hold("b", 'o');
    become_idle();
    pair_set_paused(true);
    OK(pair_put(writer, "tmp", 'a', SMALL));
    OK(mount_sim_rename(writer, "tmp", "a"));
    OK(pair_put(writer, "tmp", 'b', SMALL));
    OK(mount_sim_rename(writer, "tmp", "b"));
    expire_session();
    OK(pair_overwrite(other, "/d/a", 'x', SMALL));
    ck_assert_int_eq(resume(), -EIO);
    ck_assert(pair_has("a", 'x', SMALL) && pair_has("tmp", 'a', SMALL));
    ck_assert(pair_has("b", 'b', SMALL));
    end();
}
END_TEST

START_TEST(the_source_of_a_removed_temporary_copy_stays)
{
    pair_begin((uint64_t)_i, 1);
    put_and_hold("source", 's');
    put_and_hold("tmp", 's');
    become_idle();
    pair_set_paused(true);
    OK(mount_sim_rename(writer, "tmp", "copy"));
    OK(mount_sim_remove(writer, "source", false));
    expire_session();
    if (_i == 2) {
        OK(pair_overwrite(other, "/d/tmp", 'x', SMALL));
        OK(mount_sim_rename(other, "/d/tmp", "/d/theirs"));
    } else {
        OK(mount_sim_remove(other, "/d/tmp", false));
        OK(_i == 1 ? pair_put(other, "/d/tmp", 'x', SMALL) : 0);
    }
    ck_assert_int_eq(resume(), -EIO);
    ck_assert(pair_has("source", 's', SMALL));
    end();
}
END_TEST

START_TEST(the_source_of_a_lost_open_copy_stays)
{
    struct fs_created copy;
    uint64_t directory;

    pair_begin((uint64_t)_i, 1);
    directory = ino_of(writer, "/d");
    put_and_hold("source", 's');
    become_idle();
    pair_set_paused(true);
    OK(fs_create(CALLER(writer), directory, "copy", 0644, O_WRONLY, &copy));
    OK(fs_write(CALLER(writer), copy.file, 0, "s", 1));
    OK(mount_sim_remove(writer, "source", false));
    expire_session();
    OK(pair_put(other, "/d/copy", 'x', SMALL));
    ck_assert_int_eq(resume(), -EIO);
    ck_assert(pair_has("source", 's', SMALL));
    ck_assert_int_eq(fs_close(copy.file, nullptr, nullptr), -EIO);
    fs_forget(pair_client(writer), copy.entry.ino, 1);
    end();
}
END_TEST

/* ------------------------------------------------------------------- order */

constexpr unsigned N_STEPS = 12;

/* Each step of the program changes an inode of its own. */
static struct step {
    uint64_t ino;
    bool has_data;
    bool is_done;
} steps[N_STEPS];

static bool is_replaying;
static size_t n_files_max; /* in a commit that was applied */

static void note_applied(uint64_t ino, bool is_data)
{
    bool are_earlier_done = true;

    for (struct step *step = steps; step < steps + N_STEPS; step++) {
        if (step->ino == ino) {
            ck_assert_msg(are_earlier_done || !is_replaying,
                          "step %td has overtaken another", step - steps);
            step->is_done = is_data || !step->has_data;
        }
        are_earlier_done = are_earlier_done && step->is_done;
    }
}

typeof(meta_client_submit) __real_meta_client_submit, __wrap_meta_client_submit;

int __wrap_meta_client_submit(struct meta_client *client,
                              struct meta_submission *submission,
                              Gabion__SubmitReply **ret_reply)
{
    int rc = __real_meta_client_submit(client, submission, ret_reply);

    for (size_t i = 0; rc == 0 && i < submission->n_ops &&
                       (*ret_reply)->result[i]->error == 0;
         i++) {
        const Gabion__Op *op = submission->ops[i];

        if (op->body_case == GABION__OP__BODY_CREATE) {
            note_applied(op->create->ino, false);
        } else if (op->body_case == GABION__OP__BODY_COMMIT_WRITES) {
            n_files_max = MAX(n_files_max, op->commit_writes->n_file);
            for (size_t j = 0; j < op->commit_writes->n_file; j++) {
                if (op->commit_writes->file[j]->n_extent > 0) {
                    note_applied(op->commit_writes->file[j]->ino, true);
                }
            }
        }
    }
    return rc;
}

/* A step creates an empty file or one with data, appends to an old one, or
 * rewrites it. One file may have been rewritten before the first step too. */
START_TEST(the_replay_keeps_the_order_of_calls)
{
    char paths[N_STEPS][16];
    uint64_t kinds[N_STEPS];
    struct stat stat;

    pair_begin((uint64_t)_i, 1);
    for (unsigned i = 0; i < N_STEPS; i++) {
        (void)snprintf(paths[i], sizeof paths[i], "%u", i);
        kinds[i] = i < 2 ? 2 + i : thread_sim_random(4);
        if (kinds[i] >= 2) {
            put_and_hold(paths[i], 'o');
        }
    }
    become_idle();
    pair_set_paused(true);
    OK(_i % 2 == 0 ? 0 : pair_overwrite(writer, paths[1], 'm', SMALL));
    for (unsigned i = 0; i < N_STEPS; i++) {
        if (kinds[i] == 2) {
            append(paths[i], 'n');
        } else if (kinds[i] == 3) {
            OK(pair_overwrite(writer, paths[i], 'n', SMALL));
        } else {
            OK(pair_put(writer, paths[i], 'n', kinds[i] * SMALL));
        }
        steps[i] = (struct step){ .ino = ino_of(writer, paths[i]),
                                  .has_data = kinds[i] > 0 };
    }
    expire_session();
    is_replaying = true;
    pair_set_paused(false);
    if (_i % 3 == 0) {
        OK(mount_sim_stat(writer, paths[N_STEPS - 1], &stat));
    }
    OK(resume());
    ck_assert(steps[N_STEPS - 1].is_done);
    is_replaying = false;
    end();
}
END_TEST

/* The log's last line may announce the files, so all need the same commit. */
START_TEST(a_log_does_not_precede_the_files_between_its_lines)
{
    pair_begin((uint64_t)_i, 1);
    put_and_hold("log", 'o');
    become_idle();
    pair_set_paused(true);
    append("log", 'm');
    OK(pair_put(writer, "a", 'n', SMALL));
    OK(pair_put(writer, "b", 'n', SMALL));
    append("log", 'n');
    expire_session();
    n_files_max = 0;
    OK(resume());
    ck_assert_uint_eq(n_files_max, 3);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mount_replay");
    TCase *tcase = tcase_create("replay");

    tcase_add_loop_test(
        tcase, a_file_that_the_mount_has_removed_leaves_no_conflict_file, 0, 8);
    tcase_add_loop_test(tcase, what_another_mount_has_removed_does_not_return,
                        0, 4);
    tcase_add_loop_test(tcase, a_conflict_reverts_nothing_else, 0,
                        2 * N_CONFLICTS);
    tcase_add_loop_test(tcase, an_immutable_directory_takes_conflict_files, 0,
                        4);
    tcase_add_loop_test(
        tcase, a_squashed_client_keeps_its_writes_above_an_immutable_directory,
        0, 4);
    tcase_add_loop_test(
        tcase, a_squashed_client_keeps_new_files_above_an_immutable_directory,
        0, 5);
    tcase_add_loop_test(tcase, a_commit_in_doubt_to_a_removed_file_is_kept, 0,
                        2);
    tcase_add_loop_test(tcase, a_commit_that_the_shard_has_forgotten_is_kept, 0,
                        2);
    tcase_add_loop_test(tcase, a_temporary_name_is_reused_after_a_conflict, 0,
                        2);
    tcase_add_loop_test(tcase, the_source_of_a_lost_open_copy_stays, 0, 2);
    tcase_add_loop_test(tcase, the_source_of_a_removed_temporary_copy_stays, 0,
                        3);
    tcase_add_loop_test(tcase, the_replay_keeps_the_order_of_calls, 0, 16);
    tcase_add_loop_test(
        tcase, a_log_does_not_precede_the_files_between_its_lines, 0, 4);
    tcase_set_timeout(tcase, 120);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

/* A mount may die after any message to its shard. A program fills one file
 * after the other, so that none but the last that was made may lack bytes then.
 * The name that a file is made with ends in its size. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "tests/run_suite.h"
#include "tests/sim/mount/mount_sim.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/thread_sim.h"

#include "client/meta/meta_client.h"

#define FILES     1000u
#define PATH_SIZE 48u
#define SMALL     100u
#define LARGE     20000u
#define SEEDS     12

/* A file whose name has been sent, and not all of its bytes. */
struct lacking {
    uint64_t ino;
    uint64_t size; /* that it is to have */
};

static struct {
    struct lacking lacking[FILES];
    size_t n_lacking;
    uint64_t newest;   /* made by the last change of names; or 0 */
    size_t n_messages; /* sent */
    size_t n_bad;      /* of these, after which the mount must not die */
    size_t n_extents;  /* committed */
} seen;

static char folder[64];
static struct mount_sim *mount;
static char paths[FILES][PATH_SIZE]; /* "": there is no such file */
static size_t sizes[FILES];
static mode_t modes[FILES];

/* ---------------------------------------------------------------- messages */

static void see_create(const Gabion__Create *create)
{
    char name[PATH_SIZE] = "";

    memcpy(name, create->name.data, create->name.len);
    seen.newest = create->ino;
    if (S_ISREG(create->mode)) {
        seen.lacking[seen.n_lacking++] =
            (struct lacking){ create->ino,
                              strtoull(strchr(name, '-') + 1, NULL, 10) };
    }
}

static void see_size(uint64_t ino, uint64_t size)
{
    for (size_t i = 0; i < seen.n_lacking; i++) {
        if (seen.lacking[i].ino == ino && size >= seen.lacking[i].size) {
            seen.lacking[i] = seen.lacking[--seen.n_lacking];
        }
    }
}

static void see(const Gabion__Op *op)
{
    if (op->body_case == GABION__OP__BODY_CREATE) {
        see_create(op->create);
    } else if (op->body_case == GABION__OP__BODY_RENAME) {
        seen.newest = 0;
    } else if (op->body_case == GABION__OP__BODY_UNLINK) {
        seen.newest = 0;
        see_size(op->unlink->ino, UINT64_MAX);
    } else if (op->body_case == GABION__OP__BODY_COMMIT_WRITES) {
        for (size_t i = 0; i < op->commit_writes->n_file; i++) {
            const Gabion__FileWrite *file = op->commit_writes->file[i];

            see_size(file->ino, file->end);
            seen.n_extents += file->n_extent;
        }
    }
}

__typeof__(meta_client_submit) __real_meta_client_submit;
__typeof__(meta_client_submit) __wrap_meta_client_submit;

int __wrap_meta_client_submit(struct meta_client *client,
                              struct meta_submission *submission,
                              Gabion__SubmitReply **ret_reply)
{
    for (size_t i = 0; i < submission->n_ops; i++) {
        see(submission->ops[i]);
    }
    seen.n_messages++;
    seen.n_bad += seen.n_lacking > 1 ||
                  (seen.n_lacking == 1 && seen.lacking[0].ino != seen.newest);
    return __real_meta_client_submit(client, submission, ret_reply);
}

/* ------------------------------------------------------------- the program */

static void begin_with(uint32_t n_shards, uint64_t seed, unsigned eagerness)
{
    (void)snprintf(folder, sizeof folder, "%s/gabion-order-XXXXXX",
                   access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(folder));
    memset(&seen, 0, sizeof seen);
    memset(paths, 0, sizeof paths);
    thread_sim_begin(seed, eagerness);
    shards_sim_open(folder, n_shards);
    mount = mount_sim_new(true, n_shards);
    ck_assert_int_eq(mount_sim_mkdir(mount, "d"), 0);
    ck_assert_int_eq(mount_sim_chdir(mount, "d"), 0);
    seen.n_messages = 0;
}

static void begin(uint64_t seed, unsigned eagerness)
{
    begin_with(1, seed, eagerness);
}

static void end(void)
{
    thread_sim_sleep_ms(2000);
    ck_assert_int_eq(mount_sim_free(mount), 0);
    shards_sim_close();
    thread_sim_end();
    ck_assert_int_eq(rmdir(folder), 0);
    ck_assert_uint_eq(seen.n_bad, 0);
    ck_assert_uint_eq(seen.n_lacking, 0);
}

static void make(size_t i, size_t size)
{
    static const uint8_t data[LARGE];

    sizes[i] = size;
    modes[i] = 0644;
    (void)snprintf(paths[i], PATH_SIZE, "%zu-%zu", i, size);
    ck_assert_int_eq(mount_sim_write(mount, paths[i], true, false, data, size),
                     0);
}

static void move_to(size_t i, const char *path)
{
    ck_assert_int_eq(mount_sim_rename(mount, paths[i], path), 0);
    memmove(paths[i], path, strlen(path) + 1);
}

static void move(size_t i)
{
    static unsigned n_moves;
    char path[PATH_SIZE];

    (void)snprintf(path, sizeof path, "moved%u", n_moves++);
    move_to(i, path);
}

static void replace(size_t i, size_t victim)
{
    move_to(i, paths[victim]);
    paths[victim][0] = '\0';
}

static void remove_file(size_t i)
{
    ck_assert_int_eq(mount_sim_remove(mount, paths[i], false), 0);
    paths[i][0] = '\0';
}

/* ------------------------------------------------------------------- tests */

START_TEST(a_file_that_is_synced_alone_comes_after_older_ones)
{
    begin(1, 0);
    for (size_t i = 0; i < 3; i++) {
        make(i, SMALL);
    }
    replace(2, 0);
    end();
}
END_TEST

static void (*const changes[])(size_t) = { move, remove_file };

START_TEST(files_have_their_bytes_until_a_later_message_changes_them)
{
    begin(1, 0);
    for (size_t i = 0; i < 400; i++) {
        make(i, SMALL);
    }
    for (size_t i = 0; i < 400; i++) {
        changes[_i](i);
    }
    end();
    ck_assert_uint_le(seen.n_messages, 10);
}
END_TEST

/* As rsync does. */
START_TEST(many_files_share_a_message)
{
    begin(1, 0);
    for (size_t i = 0; i < FILES; i++) {
        make(i, SMALL);
        ck_assert_int_eq(mount_sim_chmod(mount, paths[i], 0600), 0);
        move(i);
    }
    end();
    ck_assert_uint_le(seen.n_messages, 12);
}
END_TEST

START_TEST(bytes_of_files_that_come_and_go_in_one_message_are_not_stored)
{
    begin(1, 0);
    make(3, LARGE); /* its close shows that the nodes store data */
    seen.n_extents = 0;
    make(0, SMALL);
    make(1, LARGE);
    make(2, LARGE);
    for (size_t i = 3; i > 0; i--) {
        remove_file(i - 1);
    }
    end();
    ck_assert_uint_eq(seen.n_extents, 0);
}
END_TEST

/* No name is deferred then. */
START_TEST(what_a_shard_changes_comes_after_files_that_were_closed)
{
    const uint8_t byte = 1;
    size_t n_extents;

    begin(1, 0);
    make(0, SMALL);
    thread_sim_sleep_ms(2000); /* until its name has been sent */
    ck_assert_int_eq(mount_sim_write(mount, paths[0], false, false, &byte, 1),
                     0);
    ck_assert_int_eq(mount_sim_mkdir(mount, "/not-leased"), 0);
    n_extents = seen.n_extents;
    end();
    ck_assert_uint_eq(n_extents, seen.n_extents);
}
END_TEST

static uint32_t shard_of(const char *path)
{
    uint64_t ino;

    ck_assert_int_eq(mount_sim_find(mount, path, &ino), 0);
    return ino_slot(ino) % shards_sim_count();
}

/* The recall of that directory's lease flushes only its own shard. */
START_TEST(a_file_with_a_name_on_another_shard_defers_no_changes)
{
    struct mount_sim *other;
    char path[PATH_SIZE];
    unsigned n = 0;
    struct stat stat;

    begin_with(3, 1, 0);
    other = mount_sim_new(false, 3);
    do {
        (void)snprintf(path, sizeof path, "/far%u", n++);
        ck_assert_int_eq(mount_sim_mkdir(mount, path), 0);
    } while (shard_of(path) == shard_of("/d") && n < 100);
    make(0, SMALL);
    (void)snprintf(path, sizeof path, "/far%u/file", n - 1);
    move_to(0, path);
    ck_assert_int_eq(mount_sim_chmod(mount, path, 0600), 0);
    ck_assert_int_eq(mount_sim_stat(other, path, &stat), 0);
    ck_assert_uint_eq(stat.st_mode, S_IFREG | 0600);
    ck_assert_int_eq(mount_sim_free(other), 0);
    end();
}
END_TEST

/* Do something with one of the files before `newest`. */
static void change_any(size_t newest)
{
    size_t i = newest - 1 - thread_sim_random(newest < 40 ? newest : 40);
    uint64_t kind = thread_sim_random(400);

    if (paths[i][0] == '\0') {
        return;
    }
    if (kind == 0) {
        replace(newest, i);
    } else if (kind < 20) {
        modes[i] = kind == 1 ? 04700 : 0600;
        ck_assert_int_eq(mount_sim_chmod(mount, paths[i], modes[i]), 0);
    } else {
        changes[kind % 2](i);
    }
}

static void check_files(void)
{
    for (size_t i = 0; i < FILES; i++) {
        struct stat stat;

        if (paths[i][0] != '\0') {
            ck_assert_int_eq(mount_sim_stat(mount, paths[i], &stat), 0);
            ck_assert_uint_eq(stat.st_size, sizes[i]);
            ck_assert_uint_eq(stat.st_mode, S_IFREG | modes[i]);
        }
    }
}

START_TEST(no_name_goes_ahead_of_older_bytes)
{
    begin((uint64_t)_i + 1, 1u << _i % 10);
    shards_sim_lose(_i % 4 < 2 ? 0 : 8);
    make(0, SMALL);
    for (size_t i = 1; i < FILES; i++) {
        make(i, thread_sim_random(_i % 2 ? 3 : 30) == 0 ? LARGE : SMALL);
        change_any(i);
        change_any(i);
        if (thread_sim_random(_i % 3 ? 20 : 200) == 0) {
            thread_sim_sleep_ms((int64_t)thread_sim_random(300));
        }
    }
    check_files();
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mount_order");
    TCase *tcase = tcase_create("messages");

    /* No session_marker: all simulations have the same cluster and sessions. */
    /* NOLINTBEGIN(concurrency-mt-unsafe): there is one thread. */
    (void)setenv("XDG_STATE_HOME", "/dev/null", 1);
    (void)setenv("XDG_RUNTIME_DIR", "/dev/null", 1);
    /* NOLINTEND(concurrency-mt-unsafe) */
    tcase_add_test(tcase, a_file_that_is_synced_alone_comes_after_older_ones);
    tcase_add_loop_test(
        tcase, files_have_their_bytes_until_a_later_message_changes_them, 0, 2);
    tcase_add_test(tcase, many_files_share_a_message);
    tcase_add_test(
        tcase, bytes_of_files_that_come_and_go_in_one_message_are_not_stored);
    tcase_add_test(tcase,
                   what_a_shard_changes_comes_after_files_that_were_closed);
    tcase_add_test(tcase,
                   a_file_with_a_name_on_another_shard_defers_no_changes);
    tcase_add_loop_test(tcase, no_name_goes_ahead_of_older_bytes, 0, SEEDS);
    tcase_set_timeout(tcase, 300);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

/* Mounts that work in one directory, or lock one file, take its lease in turns
 * (docs/design/leases.md). Each seed is one run. */
#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>

#include <check.h>

#include "common/clock.h"
#include "tests/lib/fs_calls.h"
#include "tests/run_suite.h"
#include "tests/sim/mount/pair_sim.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/thread_sim.h"

#include "client/fs/client.h"

constexpr unsigned MOUNTS_MAX = 8;

/* They take 500 ms, and a simulated message can take 200. */
constexpr unsigned N_FILES = 1000;

constexpr uint64_t N_INCREMENTS = 300;

#define OK(call) ck_assert_int_eq((call), 0)

struct creator {
    struct mount_sim *mount;
    pthread_t thread;
    char tag;
    unsigned n_files;
};

static struct creator creators[MOUNTS_MAX];
static unsigned n_creators;
static unsigned n_messages;
static pthread_t flusher;  /* has sent the latest SetAttr */
static unsigned n_returns; /* of several leases, by another thread */
static int64_t delay_ms;   /* added to each message */

typeof(meta_client_submit) __real_meta_client_submit, __wrap_meta_client_submit;

int __wrap_meta_client_submit(struct meta_client *client,
                              struct meta_submission *submission,
                              Gabion__SubmitReply **ret_reply)
{
    const Gabion__Op *op = submission->ops[0];

    n_messages++;
    if (op->body_case == GABION__OP__BODY_SET_ATTR) {
        flusher = pthread_self();
    } else if (op->body_case == GABION__OP__BODY_GIVE_LEASES &&
               op->give_leases->n_ino > 1) {
        n_returns += !pthread_equal(flusher, pthread_self());
    }
    if (delay_ms > 0) {
        thread_sim_sleep_ms(delay_ms);
    }
    return __real_meta_client_submit(client, submission, ret_reply);
}

static void name_file(const struct creator *creator, unsigned i, char name[16])
{
    (void)snprintf(name, 16, "%c%u", creator->tag, i);
}

static void *create_files(void *context)
{
    struct creator *creator = context;

    for (; creator->n_files < N_FILES; creator->n_files++) {
        char name[16];

        name_file(creator, creator->n_files, name);
        OK(pair_put(creator->mount, name, creator->tag, 10));
        thread_sim_sleep_ms(creator->n_files % 2);
    }
    for (unsigned i = 0; i < n_creators; i++) {
        ck_assert_msg(creators[i].n_files > 0, "L4: a mount has starved");
    }
    return nullptr;
}

static void start(uint64_t seed, unsigned n, const char *path)
{
    pair_begin(seed, 1);
    n_creators = n;
    for (unsigned i = 0; i < n; i++) {
        creators[i] = (struct creator){ .mount = mount_sim_new(true, 1),
                                        .tag = (char)('a' + i) };
        OK(mount_sim_chdir(creators[i].mount, path));
    }
    pair_wait_s(1);
    n_messages = 0;
    for (unsigned i = 0; i < n; i++) {
        OK(pthread_create(&creators[i].thread, nullptr, create_files,
                          &creators[i]));
    }
}

/* Without leases, each file takes two messages. */
static void finish(void)
{
    struct stat stat;

    for (unsigned i = 0; i < n_creators; i++) {
        OK(pthread_join(creators[i].thread, nullptr));
    }
    ck_assert_uint_lt(n_messages, n_creators * N_FILES / 2);
    for (unsigned i = 0; i < n_creators; i++) {
        char name[16];

        name_file(&creators[i], N_FILES - 1, name);
        OK(mount_sim_stat(creators[(i + 1) % n_creators].mount, name, &stat));
        ck_assert_int_eq(stat.st_size, 10);
    }
    for (unsigned i = 0; i < n_creators; i++) {
        OK(mount_sim_free(creators[i].mount));
    }
    pair_end();
}

START_TEST(contending_writers_keep_deferring)
{
    start((uint64_t)_i, _i % 2 == 0 ? 2 : MOUNTS_MAX, "/d");
    if (_i >= 2) {
        thread_sim_sleep_ms(300);
        shards_sim_kill(0, 100);
    }
    finish();
}
END_TEST

START_TEST(a_watcher_sees_each_file_and_the_writer_keeps_deferring)
{
    start((uint64_t)_i, 1, "/d");
    while (creators[0].n_files < N_FILES) {
        char name[16];

        thread_sim_sleep_ms(20);
        if (creators[0].n_files > 0) {
            name_file(&creators[0], creators[0].n_files - 1, name);
            ck_assert(pair_has(name, 'a', 10)); /* L3 */
        }
    }
    finish();
}
END_TEST

START_TEST(the_mounted_directory_is_leased_like_any_other)
{
    start(1, 1, "/");
    finish();
}
END_TEST

START_TEST(an_idle_mount_that_dies_blocks_nobody)
{
    int64_t since_ms;

    pair_begin(1, 2);
    OK(pair_put(writer, "file", 'a', 10));
    pair_wait_s(15);
    pair_set_paused(true);
    since_ms = clock_mono_ms(); /* simulated */
    ck_assert(pair_has("file", 'a', 10));
    ck_assert_int_lt(clock_mono_ms() - since_ms, 1000);
    pair_set_paused(false);
    pair_end();
}
END_TEST

/* A flush would hold up the walk for which they were taken. */
START_TEST(directories_leased_ahead_are_returned_without_a_flush)
{
    char path[16];

    pair_begin(4, 1);
    mount_sim_forget_oldest(writer);
    OK(mount_sim_mkdir(other, "/tree"));
    for (unsigned i = 0; i < 8; i++) {
        (void)snprintf(path, sizeof path, "/tree/%u", i);
        OK(mount_sim_mkdir(other, path));
    }
    pair_wait_s(15);
    OK(mount_sim_chdir(writer, "/tree"));
    OK(pair_put(writer, "first", 'a', 0));
    OK(pair_put(writer, "second", 'a', 0));
    OK(pair_put(writer, "0/file", 'a', 0));
    n_returns = 0;
    for (unsigned i = 0; i < 250 && n_returns == 0; i++) {
        OK(mount_sim_chmod(writer, "0/file", 0600));
        thread_sim_sleep_ms(20);
    }
    ck_assert_uint_eq(n_returns, 1);
    pair_end();
}
END_TEST

static bool writer_has_names(uint64_t directory)
{
    return inode_has_exported_names(pair_client(writer)->inodes, directory);
}

START_TEST(cached_names_delay_changes_but_not_reads)
{
    unsigned n_undelayed = 0;

    pair_begin((uint64_t)_i, 1);
    mount_sim_forget_oldest(writer);
    for (unsigned i = 0; i < 5; i++) { /* a slow message outlasts the name */
        struct stat stat;
        uint64_t directory;

        pair_wait_s(15);
        OK(mount_sim_find(writer, "/d", &directory));
        OK(mount_sim_mkdir(writer, "first"));
        OK(mount_sim_rename(writer, "first", "name"));
        OK(pair_sync());
        shards_sim_kill(0, 100); /* that ends the earlier shared leases */
        pair_wait_s(5);
        ck_assert(leases_has(pair_client(writer)->leases, directory));
        OK(mount_sim_stat(writer, "name", &stat));
        OK(mount_sim_stat(other, "/d", &stat));
        n_undelayed += writer_has_names(directory);
        OK(mount_sim_remove(other, "/d/name", true));
        ck_assert(!writer_has_names(directory)); /* L2 */
    }
    ck_assert_uint_gt(n_undelayed, 0);
    pair_end();
}
END_TEST

/* A repeated recall can arrive after the lease has gone to another mount. */
START_TEST(late_recalls_do_not_make_returns_wait_for_each_other)
{
    static const char *const paths[] = { "/d/a", "/d/b" };
    struct mount_sim *mounts[2];
    struct inode *given[2];
    uint64_t inos[2];
    struct fs_attr attr;
    int64_t began_ms;

    pair_begin(1, 1);
    for (size_t i = 0; i < 2; i++) {
        OK(mount_sim_mkdir(other, paths[i]));
        OK(mount_sim_find(other, paths[i], &inos[i]));
        mounts[i] = mount_sim_new(true, 1);
        OK(mount_sim_chdir(mounts[i], paths[i]));
        OK(mount_sim_mkdir(mounts[i], "first"));
        OK(mount_sim_mkdir(mounts[i], "second"));
        OK(mount_sim_mkdir(mounts[i], "third"));
    }
    pair_wait_s(2);
    for (size_t i = 0; i < 2; i++) {
        struct client *client = pair_client(mounts[1 - i]);

        ck_assert(leases_has(client->leases, inos[1 - i]));
        OK(inode_get(client->inodes, inos[i], &given[i]));
        ck_assert_int_gt(inode_export_name(given[i], inos[i],
                                           inode_table_now(client->inodes),
                                           true),
                         0);
        leases_recall(client->leases, 0, inos[i], 1);
    }
    thread_sim_sleep_ms(100);
    began_ms = clock_mono_ms();
    OK(fs_getattr(pair_client(other), inos[0], &attr));
    ck_assert_int_lt(clock_mono_ms() - began_ms, 2000); /* L5 */
    for (size_t i = 0; i < 2; i++) {
        inode_put(given[i]);
        OK(mount_sim_free(mounts[1 - i]));
    }
    pair_end();
}
END_TEST

START_TEST(one_recall_returns_the_finished_part_of_a_new_tree)
{
    struct fs_entry entries[2];
    struct fs_attr attr;
    struct client *client;
    uint64_t parent;

    pair_begin(1, 1);
    client = pair_client(writer);
    OK(mount_sim_find(writer, "/d", &parent));
    OK(mount_sim_mkdir(writer, "a"));
    OK(mount_sim_mkdir(writer, "b"));
    OK(pair_sync());
    OK(fs_lookup(client, parent, "a", &entries[0]));
    OK(fs_lookup(client, parent, "b", &entries[1]));
    thread_sim_sleep_ms(100);
    ck_assert(leases_has(client->leases, entries[1].ino));
    OK(fs_getattr(pair_client(other), entries[0].ino, &attr));
    ck_assert(!leases_has(client->leases, entries[1].ino));
    fs_forget(client, entries[0].ino, 1);
    fs_forget(client, entries[1].ino, 1);
    pair_end();
}
END_TEST

static void store_result(void *context, int rc)
{
    *(int *)context = rc;
}

static void set_lock(struct fs_file *file, int type)
{
    int rc = 1;

    fs_setlk(&(struct fs_caller){ .client = file->client, .context = &rc },
             file, &(struct fs_lock){ .type = type, .owner = 1 }, true,
             store_result);
    while (rc == 1) {
        thread_sim_sleep_ms(1);
    }
    OK(rc);
}

/* Reading another mount's value takes as long as a message. */
static void *count_up(void *mount)
{
    const struct fs_caller caller = { .client = pair_client(mount) };
    struct fs_file *file;
    unsigned value = 0;
    uint64_t ino;

    OK(mount_sim_find(mount, "/d/counter", &ino));
    OK(fs_open(&caller, ino, O_RDWR, &file));
    for (unsigned i = 0; i < N_INCREMENTS; i++) {
        unsigned written = value;
        size_t size;

        set_lock(file, F_WRLCK);
        OK(fs_read(file, 0, &value, sizeof value, &size));
        thread_sim_sleep_ms(value != written ? delay_ms : 1);
        value++;
        OK(fs_write(&caller, file, 0, &value, sizeof value));
        set_lock(file, F_UNLCK);
    }
    OK(fs_close(file, nullptr, nullptr));
    return nullptr;
}

static unsigned count_messages_of_increments(uint64_t seed)
{
    unsigned value;
    size_t size = sizeof value;
    struct stat stat;
    unsigned n;

    pair_begin(seed, 1);
    OK(pair_put(other, "/d/counter", 'a', 0));
    for (unsigned i = 0; i < 2; i++) {
        creators[i].mount = mount_sim_new(true, 1);
    }
    n_messages = 0;
    delay_ms = 60;
    for (unsigned i = 0; i < 2; i++) {
        OK(pthread_create(&creators[i].thread, nullptr, count_up,
                          creators[i].mount));
    }
    for (unsigned i = 0; i < 2; i++) {
        OK(pthread_join(creators[i].thread, nullptr));
        OK(mount_sim_free(creators[i].mount));
    }
    delay_ms = 0;
    n = n_messages;
    OK(mount_sim_read(other, "/d/counter", (uint8_t *)&value, &size, &stat));
    ck_assert_uint_eq(value, 2 * N_INCREMENTS);
    pair_end();
    return n;
}

/* Through the shard, each increment takes at least three messages. A simulated
 * message can outlast a whole turn, so one run in three goes there for a while.
 */
START_TEST(turns_at_a_lock_outlast_slow_replies)
{
    constexpr unsigned n_runs = 16;
    unsigned n = 0;

    for (unsigned seed = 1; seed <= n_runs; seed++) {
        n += count_messages_of_increments(seed);
    }
    ck_assert_uint_lt(n / n_runs, 2 * N_INCREMENTS);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mount_turns");
    TCase *tcase = tcase_create("turns");

    tcase_add_loop_test(tcase, contending_writers_keep_deferring, 0, 4);
    tcase_add_loop_test(
        tcase, a_watcher_sees_each_file_and_the_writer_keeps_deferring, 0, 3);
    tcase_add_test(tcase, the_mounted_directory_is_leased_like_any_other);
    tcase_add_test(tcase, an_idle_mount_that_dies_blocks_nobody);
    tcase_add_test(tcase,
                   directories_leased_ahead_are_returned_without_a_flush);
    tcase_add_loop_test(tcase, cached_names_delay_changes_but_not_reads, 1, 3);
    tcase_add_test(tcase, late_recalls_do_not_make_returns_wait_for_each_other);
    tcase_add_test(tcase, one_recall_returns_the_finished_part_of_a_new_tree);
    tcase_add_test(tcase, turns_at_a_lock_outlast_slow_replies);
    tcase_set_timeout(tcase, 120);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

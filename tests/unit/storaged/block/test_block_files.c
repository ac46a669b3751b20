/* The block store notices lost files, and never takes a deletion for damage. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "storaged/block/block_state.h"
#include "storaged/block/block_store.h"
#include "tests/lib/block_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned LENGTH = 20000;

/* Run a shell command in the directory of the store. */
static void shell(const char *command)
{
    char line[256];

    (void)snprintf(line, sizeof line, "cd %s && %s", fixture_dir, command);
    ck_assert_int_eq(system(line), 0); /* NOLINT: a fixed command */
}

static void put(struct block_store *store, uint64_t serial)
{
    struct block_key key = fixture_key(serial, 0, 0);

    ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), 0);
}

static size_t count_sound(struct block_store *store)
{
    struct block_info blocks[8];
    size_t n_sound = 0;
    size_t n;

    ck_assert_int_eq(block_store_list(store, nullptr, 8, blocks, &n), 0);
    for (size_t i = 0; i < n; i++) {
        n_sound += blocks[i].damage == DAMAGE_NONE;
    }
    return n_sound;
}

/* A store with blocks 1 and 2. `old` is a copy from when it had block 1. */
static struct block_store *open_with_history(void)
{
    struct block_store *store = fixture_open();

    put(store, 1);
    block_store_close(store);
    shell("mkdir old && cp -a index.db* segments old");
    store = fixture_open();
    put(store, 2);
    ck_assert_int_eq(block_store_sync(store), 0);
    return store;
}

static const struct {
    const char *command;
    size_t n_left;
} losses[] = {
    { "rm segments/*", 0 },
    { "rm -r segments", 0 },
    { "truncate -s 0 segments/*", 0 },
    { "truncate -s -1 segments/*", 1 },
    { "cp old/segments/* segments", 1 },
    { "mv old/segments/* segments", 1 },
    /* The rest only for a stopped store. */
    { "rm index.db*", 2 },
    { "rm index.db* && mv old/index.db* .", 2 },
    { "rm -r index.db* segments && mv old/* .", 1 },
};
constexpr int N_SEGMENT_LOSSES = 6;

START_TEST(a_clean_restart_continues_the_instance)
{
    struct block_store *store = open_with_history();
    uint64_t instance = block_store_instance(store);

    ck_assert_int_eq(block_store_check_files(store, nullptr), 0);
    block_store_close(store);
    store = fixture_open();
    ck_assert_uint_eq(block_store_previous_instance(store), instance);
    ck_assert_int_eq(block_store_check_files(store, nullptr), 0);
    block_store_close(store);
}
END_TEST

static void put_one(struct block_store *store, int)
{
    put(store, 3);
}

START_TEST(a_crash_continues_no_instance)
{
    struct block_store *store;
    uint8_t none;

    block_store_close(open_with_history());
    (void)fixture_run_and_kill(put_one, &none, 0);
    store = fixture_open();
    ck_assert_uint_eq(block_store_previous_instance(store), 0);
    block_store_close(store);
}
END_TEST

START_TEST(a_loss_while_stopped_ends_the_instance)
{
    struct block_store *store = open_with_history();
    uint64_t instance = block_store_instance(store);

    block_store_close(store);
    shell(losses[_i].command);
    store = fixture_open();
    ck_assert_uint_ne(block_store_previous_instance(store), instance);
    ck_assert_uint_eq(count_sound(store), losses[_i].n_left);
    ck_assert_int_eq(block_store_check_files(store, nullptr), 0);
    put(store, 1);
    put(store, 2);
    ck_assert_uint_eq(count_sound(store), 2);
    block_store_close(store);
}
END_TEST

START_TEST(a_loss_while_running_fails_the_store)
{
    struct block_store *store = open_with_history();

    shell(losses[_i].command);
    ck_assert_int_eq(block_store_check_files(store, nullptr), -ESTALE);
    ck_assert_int_eq(block_store_sync(store), -EIO);
    block_store_close(store);
}
END_TEST

START_TEST(a_put_does_not_hide_a_loss)
{
    struct block_store *store = open_with_history();
    struct block_key key = fixture_key(3, 0, 0);

    shell(losses[_i].command);
    ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), -EIO);
    ck_assert_int_eq(block_store_check_files(store, nullptr), -ESTALE);
    block_store_close(store);
    store = fixture_open();
    ck_assert_uint_eq(count_sound(store), losses[_i].n_left);
    block_store_close(store);
}
END_TEST

/* ------------------------------------------------- reads during a deletion */

/* A disk that runs `hook` after each read, except for the hook's own reads. */
static struct {
    struct disk disk;
    struct block_store *store;
    void (*hook)(void);
    unsigned n_calls;
} hooked;

static ssize_t hooked_read(struct disk *disk,
                           int fd,
                           const struct iovec *iov,
                           int n_iov,
                           off_t offset,
                           int flags)
{
    ssize_t n = disk_system()->read(disk, fd, iov, n_iov, offset, flags);
    void (*hook)(void) = hooked.hook;

    if (hook != nullptr) {
        hooked.hook = nullptr;
        hook();
        hooked.hook = hook;
    }
    return n;
}

static void open_hooked(void)
{
    hooked.disk = *disk_system();
    hooked.disk.read = hooked_read;
    hooked.hook = nullptr;
    hooked.n_calls = 0;
    fixture_options.disk = &hooked.disk;
    hooked.store = fixture_open();
}

static struct block_info first_block;

static void read_first_block(void)
{
    int rc = fixture_check(hooked.store, &first_block.key, 0, LENGTH);

    ck_assert_msg(rc == 0 || rc == -ENOENT, "get: %d", rc);
    ck_assert_int_eq(block_store_verify(hooked.store, &first_block.key), rc);
    ck_assert_int_eq(block_store_check(hooked.store, &first_block), rc);
    hooked.n_calls += rc == -ENOENT;
}

/* On a full disk, the index lists the block while it is being erased. */
START_TEST(a_block_that_is_being_deleted_is_not_damaged)
{
    struct index_row *row = calloc(1, sizeof *row);
    struct segment *segment;
    size_t n;

    open_hooked();
    for (uint64_t serial = 1; serial <= 4; serial++) {
        put(hooked.store, serial);
    }
    ck_assert_int_eq(
        block_store_list(hooked.store, nullptr, 1, &first_block, &n), 0);
    ck_assert_ptr_nonnull(row);
    row->place = first_block.place;
    ck_assert_int_eq(segment_set_use(&hooked.store->set, 1, &segment), 0);
    erase_tracker_begin(&hooked.store->erase_tracker, row, 1);
    ck_assert_int_eq(segment_erase(disk_system(), segment, _i == 0 ? 0 : 4096,
                                   record_size(LENGTH)),
                     0);
    erase_tracker_end(&hooked.store->erase_tracker);
    segment_set_release(&hooked.store->set, segment);
    read_first_block();
    ck_assert_uint_gt(hooked.n_calls, 0);
    block_store_close(hooked.store);
}
END_TEST

static void delete_first_object(void)
{
    struct object_id object = fixture_key(1, 0, 0).object;
    uint64_t n;

    ck_assert_int_eq(block_store_delete_objects(hooked.store, &object, 1, &n),
                     0);
    ck_assert_int_eq(block_store_reclaim(hooked.store), 0);
}

START_TEST(a_read_that_a_deletion_overtakes_returns_no_zeros)
{
    struct block_key key = fixture_key(1, 0, 0);
    struct block_piece piece;

    open_hooked();
    put(hooked.store, 1);
    hooked.hook = delete_first_object;
    ck_assert_int_eq(
        block_store_get(hooked.store, &key, 8192, 100, false, &piece), -ENOENT);
    hooked.hook = nullptr;
    block_store_close(hooked.store);
}
END_TEST

START_TEST(two_segments_of_one_number_are_refused)
{
    struct block_store *store = fixture_open();
    struct errmsg msg = { "" };

    put(store, 1);
    block_store_close(store);
    shell("echo hello >segments/0000000000000001-000000000000000c.seg");
    ck_assert_int_eq(block_store_open(&fixture_options, &store, &msg),
                     -EBADMSG);
    ck_assert_ptr_nonnull(strstr(msg.text, "0000000000000001"));
}
END_TEST

START_TEST(directory_that_is_not_there_is_told)
{
    struct block_store *store;
    struct errmsg msg = { "" };

    fixture_options.dir = "/tmp/gabion-no-such-directory";
    ck_assert_int_eq(block_store_open(&fixture_options, &store, &msg), -ENOENT);
    ck_assert_ptr_nonnull(strstr(msg.text, fixture_options.dir));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("block_files");
    TCase *tcase = tcase_create("block_files");

    tcase_add_checked_fixture(tcase, fixture_setup, fixture_teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, a_clean_restart_continues_the_instance);
    tcase_add_test(tcase, a_crash_continues_no_instance);
    tcase_add_loop_test(tcase, a_loss_while_stopped_ends_the_instance, 0,
                        sizeof losses / sizeof *losses);
    tcase_add_loop_test(tcase, a_loss_while_running_fails_the_store, 0,
                        N_SEGMENT_LOSSES);
    tcase_add_loop_test(tcase, a_put_does_not_hide_a_loss, 0, N_SEGMENT_LOSSES);
    tcase_add_loop_test(tcase, a_block_that_is_being_deleted_is_not_damaged, 0,
                        2);
    tcase_add_test(tcase, a_read_that_a_deletion_overtakes_returns_no_zeros);
    tcase_add_test(tcase, two_segments_of_one_number_are_refused);
    tcase_add_test(tcase, directory_that_is_not_there_is_told);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

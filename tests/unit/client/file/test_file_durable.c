/* Data that is not durable never replaces data that is: all nodes lose power
 * between the store of new blocks and their sync. */
#include <errno.h>
#include <string.h>
#include <time.h>

#include <check.h>

#include "common/clock.h"
#include "tests/lib/file_fixture.h"
#include "tests/run_suite.h"

#include "client/data/stripe_log.h"

#define STRIPE ((size_t)1 << 20)
#define NEW    (bytes + 4 * STRIPE) /* differs from what write_at() writes */

static struct file *synced_file(struct file_store *store,
                                uint64_t ino,
                                size_t size)
{
    struct file *file = open_in(store, ino);

    ck_assert_int_eq(write_at(file, 0, size), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    return file;
}

/* Write the same stripe `n` times, and cut the power. */
static void write_and_cut(struct file *file, uint64_t offset, uint64_t n)
{
    int64_t until_ms = clock_mono_ms() + PATIENCE_MS;
    uint64_t n_puts = counts_now().n_puts + n * FAKE_FILE_NODES;

    while (n-- > 0) {
        ck_assert_int_eq(file_write(file, offset, STRIPE, NEW, false), 0);
    }
    while (counts_now().n_puts < n_puts) {
        ck_assert_int_lt(clock_mono_ms(), until_ms);
        (void)nanosleep(&(struct timespec){ .tv_nsec = 1000000 }, NULL);
    }
    file_fake_restart_all(fake, true);
}

/* So many stripes leave the mount's memory. */
static void write_and_lose(struct file *file, uint64_t offset)
{
    write_and_cut(file, offset, LOG_KEPT_MAX / STRIPE + 1);
}

/* As another mount sees the file, without any cached block. */
static void check_stored(uint64_t ino, size_t size)
{
    struct file *file = open_in(file_fake_second_store(fake), ino);

    ck_assert_uint_eq(shard_attr(ino).size, size);
    ck_assert(size == 0 || reads_back(file, 0, size));
    file_put(file);
}

static int by_writeback(struct file *file)
{
    ck_assert_int_eq(file_store_commit(file_fake_store(fake), UINT32_MAX),
                     -EIO);
    return file_fsync(file);
}

static int by_syncfs(struct file *file)
{
    uint64_t lost;

    ck_assert_int_eq(file_store_sync(file_fake_store(fake), &lost), -EIO);
    return file_fsync(file);
}

static int (*const flushes[])(struct file *) = {
    file_flush,           file_flush_keep_errors, file_fsync,
    file_sync_to_replace, by_writeback,           by_syncfs,
};

START_TEST(a_lost_overwrite_fails_and_keeps_the_old_data)
{
    struct file *file = synced_file(file_fake_store(fake), INO, 2 * STRIPE);
    uint64_t n_seen = 0;

    write_and_lose(file, STRIPE / 2);
    ck_assert_int_eq(flushes[_i](file), -EIO);
    ck_assert(file_check_losses(file, &n_seen));
    ck_assert(!file_check_losses(file, &n_seen));
    ck_assert(reads_back(file, 0, 2 * STRIPE));
    check_stored(INO, 2 * STRIPE);
    file_put(file);
}
END_TEST

START_TEST(lost_blocks_that_the_mount_still_has_are_stored_again)
{
    static uint8_t read[STRIPE];
    size_t length;
    struct file *file = create_file(INO);

    write_and_cut(file, 0, 1);
    ck_assert_int_eq(file_fsync(file), 0);
    file_put(file);
    file_fake_restart_all(fake, true);
    file = open_in(file_fake_second_store(fake), INO);
    ck_assert_int_eq(file_read(file, 0, STRIPE, read, &length), 0);
    ck_assert_uint_eq(length, STRIPE);
    ck_assert_mem_eq(read, NEW, STRIPE);
    file_put(file);
}
END_TEST

START_TEST(a_lost_overwrite_spares_the_other_files_of_its_batch)
{
    struct file *file = synced_file(file_fake_store(fake), INO, STRIPE);
    struct file *other = synced_file(file_fake_store(fake), INO + 1, 30000);

    ck_assert_int_eq(write_at(other, 0, 50000), 0);
    write_and_lose(file, 0);
    ck_assert_int_eq(by_writeback(file), -EIO);
    ck_assert_int_eq(file_fsync(other), 0);
    check_stored(INO, STRIPE);
    check_stored(INO + 1, 50000);
    file_put(file);
    file_put(other);
}
END_TEST

START_TEST(an_overwrite_waits_for_a_sync_that_fails_temporarily)
{
    struct file *file = synced_file(file_fake_store(fake), INO, STRIPE / 2);
    uint64_t n_commits = counts_now().n_commits;

    ck_assert_int_eq(write_at(file, 0, 100000), 0);
    ck_assert_int_eq(write_at(file, 100000, 600000), 0);
    file_fake_set_timeout(fake, 1000); /* the puts have to succeed */
    file_fake_set_all(fake, FAKE_NOSYNC);
    ck_assert_int_eq(file_flush(file), -EHOSTUNREACH);
    ck_assert_uint_eq(counts_now().n_commits, n_commits);
    file_fake_set_all(fake, FAKE_OK);
    file_fake_set_timeout(fake, PATIENCE_MS);
    ck_assert_int_eq(file_flush(file), 0);
    file_fake_restart_all(fake, true);
    check_stored(INO, 700000);
    file_put(file);
}
END_TEST

/* The stripes are readable but can never be durable where they are. */
START_TEST(an_overwrite_is_sent_again_if_some_nodes_lose_it)
{
    struct file *file = synced_file(file_fake_store(fake), INO, STRIPE);

    ck_assert_int_eq(write_at(file, 0, 2 * STRIPE + 1000), 0);
    file_fake_set_node(fake, 1, _i == 0 ? FAKE_FORGETS : FAKE_FORGETS_TWICE);
    file_fake_set_node(fake, 2, _i == 0 ? FAKE_FORGETS : FAKE_FORGETS_TWICE);
    ck_assert_int_eq(file_flush(file), 0);
    /* One old stripe, and three new ones twice. */
    ck_assert_uint_ge(counts_now().n_puts, UINT64_C(7) * FAKE_FILE_NODES);
    file_fake_restart_all(fake, true);
    check_stored(INO, 2 * STRIPE + 1000);
    file_put(file);
}
END_TEST

START_TEST(committed_blocks_that_some_nodes_lose_are_rebuilt)
{
    struct file *file = create_file(INO);

    file_fake_set_node(fake, 1, FAKE_FORGETS);
    file_fake_set_node(fake, 2, FAKE_FORGETS);
    ck_assert_int_eq(write_at(file, 0, 2 * STRIPE + 1000), 0);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_int_eq(_i == 0 ? file_fsync(file) : file_sync_to_replace(file),
                     0);
    file_fake_restart_all(fake, true);
    file_fake_set_node(fake, 3, FAKE_GONE);
    file_fake_set_node(fake, 4, FAKE_GONE);
    check_stored(INO, 2 * STRIPE + 1000);
    file_put(file);
}
END_TEST

/* This mount still takes the file for empty. */
START_TEST(data_of_another_mount_is_not_overwritten_unsynced)
{
    struct file *file = open_file(INO);

    file_put(synced_file(file_fake_second_store(fake), INO, STRIPE));
    if (_i == 0) {
        write_and_lose(file, 0);
        ck_assert_int_eq(file_flush(file), -EIO);
    } else {
        ck_assert_int_eq(write_at(file, 0, STRIPE), 0);
        ck_assert_int_eq(file_flush(file), 0);
        file_fake_restart_all(fake, true);
    }
    check_stored(INO, STRIPE);
    file_put(file);
}
END_TEST

START_TEST(a_lost_rewrite_leaves_a_truncated_file_readable)
{
    struct file *file = synced_file(file_fake_store(fake), INO, STRIPE);

    ck_assert_int_eq(file_truncate(file, 0, 1), 0);
    write_and_lose(file, 0);
    ck_assert_int_eq(file_flush(file), -EIO);
    check_stored(INO, 0);
    file_put(file);
}
END_TEST

/* The kernel reads the last page as a whole. */
START_TEST(an_append_does_not_endanger_the_page_that_it_continues)
{
    struct file *file = synced_file(file_fake_store(fake), INO, 100);

    ck_assert_int_eq(write_at(file, 100, 100000), 0);
    ck_assert_int_eq(file_flush(file), 0);
    file_fake_restart_all(fake, true);
    check_stored(INO, 100100);
    file_put(file);
}
END_TEST

START_TEST(a_lost_append_is_reported_and_spares_what_was_synced)
{
    struct file *file = synced_file(file_fake_store(fake), INO, STRIPE);

    write_and_lose(file, STRIPE);
    if (_i == 1) {
        ck_assert_int_eq(file_flush(file), 0);
    }
    ck_assert_int_eq(file_fsync(file), -EIO);
    ck_assert_uint_eq(shard_attr(INO).size, _i == 1 ? 2 * STRIPE : STRIPE);
    ck_assert(reads_back(file, 0, STRIPE));
    file_put(file);
}
END_TEST

START_TEST(a_file_with_lost_blocks_replaces_no_other_until_rewritten)
{
    struct file *file = create_file(INO);

    write_and_lose(file, 0);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_int_eq(file_fsync(file), -EIO);
    ck_assert_int_eq(file_sync_to_replace(file), -EIO);
    ck_assert_int_eq(file_sync_to_replace(file), -EIO);
    ck_assert_int_eq(write_at(file, 0, STRIPE), 0);
    ck_assert_int_eq(file_sync_to_replace(file), 0);
    file_put(file);
}
END_TEST

START_TEST(a_sync_of_all_files_passes_a_loss_and_leaves_it_to_fsync)
{
    struct file_store *store = file_fake_store(fake);
    struct file *file = create_file(INO);
    struct file *other = create_file(INO + 1);
    uint64_t lost;

    write_and_lose(file, 0);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_int_eq(write_at(other, 0, STRIPE), 0);
    ck_assert_int_eq(file_flush(other), 0);
    ck_assert_int_eq(file_store_sync(store, &lost), -EIO);
    ck_assert_uint_gt(file_store_n_losses(store), 0);
    file_fake_restart_all(fake, true);
    check_stored(INO + 1, STRIPE);
    ck_assert_int_eq(file_store_sync(store, &lost), 0);
    ck_assert_int_eq(file_fsync(file), -EIO);
    file_put(file);
    file_put(other);
}
END_TEST

/* The source is unsynced on this mount, on another, and on this one while the
 * target has been truncated. */
START_TEST(a_clone_over_durable_data_is_durable)
{
    struct file *file = synced_file(file_fake_store(fake), INO, STRIPE / 2);
    struct file *source =
        open_in(_i == 1 ? file_fake_second_store(fake) : file_fake_store(fake),
                INO + 1);
    uint64_t done;

    ck_assert_int_eq(write_at(source, 0, STRIPE), 0);
    ck_assert_int_eq(file_flush(source), 0);
    file_put(source);
    source = open_file(INO + 1);
    if (_i == 2) {
        ck_assert_int_eq(file_truncate(file, 0, 1), 0);
    }
    ck_assert_int_eq(file_clone(source, 0, file, 0, STRIPE, &done), 0);
    ck_assert_uint_eq(counts_now().n_clones, _i == 2);
    ck_assert_int_eq(file_flush(file), 0);
    file_fake_restart_all(fake, true);
    check_stored(INO, STRIPE);
    file_put(source);
    file_put(file);
}
END_TEST

/* The mount sees the other write before it notices that its session is lost. */
START_TEST(late_data_does_not_replace_a_write_that_the_mount_has_seen)
{
    struct file *file = synced_file(file_fake_store(fake), INO, 100);

    ck_assert_int_eq(file_write(file, 0, 100, NEW, false), 0);
    file_put(synced_file(file_fake_second_store(fake), INO, 200));
    file_put(open_file(INO));
    file_store_session_lost(file_fake_store(fake));
    ck_assert_int_eq(file_fsync(file), -EIO);
    check_stored(INO, 200);
    file_put(file);
}
END_TEST

/* The read learns of the other write only from the layout that it fetches. */
START_TEST(a_read_does_not_mix_late_data_with_the_write_that_replaced_it)
{
    struct file *file;

    file_put(synced_file(file_fake_second_store(fake), INO, STRIPE));
    file = open_file(INO);
    ck_assert_int_eq(file_write(file, 0, 100, NEW, true), 0);
    file_set_late(file);
    file_put(synced_file(file_fake_second_store(fake), INO, STRIPE + 200));
    ck_assert(reads_back(file, 0, STRIPE + 200));
    ck_assert_int_eq(file_fsync(file), -EIO);
    file_put(file);
}
END_TEST

START_TEST(late_data_is_not_refused_for_a_change_of_its_own_mount)
{
    struct file *file = synced_file(file_fake_store(fake), INO, 300);

    ck_assert_int_eq(write_at(file, 0, 100), 0);
    ck_assert_int_eq(file_truncate(file, 200, 1), 0);
    file_store_session_lost(file_fake_store(fake));
    ck_assert_int_eq(file_fsync(file), 0);
    check_stored(INO, 200);
    file_put(file);
}
END_TEST

START_TEST(late_data_waits_until_the_shard_has_expired_the_lost_session)
{
    struct file *file = open_file(INO);

    ck_assert_int_eq(write_at(file, 0, 2 * STRIPE), 0);
    file_fake_replace_session(fake);
    file_fake_fail_commits(fake, 2, -EINVAL, false);
    ck_assert_int_eq(file_fsync(file), 0);
    check_stored(INO, 2 * STRIPE);
    file_put(file);
}
END_TEST

/* Its blocks are gone because it is garbage, not because a node lost them. */
START_TEST(a_reaped_object_fails_no_fsync)
{
    struct file *file = create_file(INO);

    file_fake_set_reaping(fake, true);
    ck_assert_int_eq(write_at(file, 0, STRIPE), 0);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_int_eq(write_at(file, 0, STRIPE), 0);
    ck_assert_int_eq(file_flush(file), 0);
    file_fake_restart_all(fake, false);
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert(reads_back(file, 0, STRIPE));
    file_put(file);
}
END_TEST

/* Nobody asked for the overwrite to be durable, but what it replaced was. */
START_TEST(an_overwrite_puts_no_synced_byte_at_risk)
{
    struct file *file = create_file(INO);
    uint64_t n_syncs;

    ck_assert_int_eq(write_at(file, 0, 2 * STRIPE), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert_int_eq(write_at(file, STRIPE, STRIPE), 0);
    ck_assert_int_eq(file_flush(file), 0);
    file_fake_restart_all(fake, true);
    ck_assert(reads_back(file, 0, STRIPE));
    ck_assert(reads_back(file, STRIPE, STRIPE));
    /* What comes after the end costs no sync. */
    n_syncs = counts_now().n_block_syncs;
    ck_assert_int_eq(write_at(file, 2 * STRIPE, STRIPE), 0);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_uint_eq(counts_now().n_block_syncs, n_syncs);
    file_put(file);
}
END_TEST

START_TEST(fsync_tells_once_of_bytes_that_nodes_have_lost)
{
    struct file *file = create_file(INO);

    ck_assert_int_eq(write_at(file, 0, STRIPE), 0);
    ck_assert_int_eq(file_flush(file), 0);
    file_fake_restart_all(fake, true);
    ck_assert_int_eq(file_fsync(file), -EIO);
    ck_assert_int_eq(file_fsync(file), 0);
    file_put(file);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("file_durable");
    TCase *tcase = new_case(suite, "power", setup_without_writeback);

    tcase_add_loop_test(tcase, a_lost_overwrite_fails_and_keeps_the_old_data, 0,
                        sizeof flushes / sizeof flushes[0]);
    tcase_add_test(tcase,
                   lost_blocks_that_the_mount_still_has_are_stored_again);
    tcase_add_test(tcase, a_lost_overwrite_spares_the_other_files_of_its_batch);
    tcase_add_loop_test(
        tcase, data_of_another_mount_is_not_overwritten_unsynced, 0, 2);
    tcase_add_loop_test(tcase, an_overwrite_is_sent_again_if_some_nodes_lose_it,
                        0, 2);
    tcase_add_loop_test(
        tcase, committed_blocks_that_some_nodes_lose_are_rebuilt, 0, 2);
    tcase_add_test(tcase, a_lost_rewrite_leaves_a_truncated_file_readable);
    tcase_add_test(tcase,
                   an_append_does_not_endanger_the_page_that_it_continues);
    tcase_add_loop_test(
        tcase, a_lost_append_is_reported_and_spares_what_was_synced, 0, 2);
    tcase_add_test(tcase,
                   a_file_with_lost_blocks_replaces_no_other_until_rewritten);
    tcase_add_test(tcase,
                   a_sync_of_all_files_passes_a_loss_and_leaves_it_to_fsync);
    tcase_add_loop_test(tcase, a_clone_over_durable_data_is_durable, 0, 3);
    tcase = new_case(suite, "session", setup_without_writeback);
    tcase_add_test(tcase,
                   late_data_does_not_replace_a_write_that_the_mount_has_seen);
    tcase_add_test(
        tcase, a_read_does_not_mix_late_data_with_the_write_that_replaced_it);
    tcase_add_test(tcase,
                   late_data_is_not_refused_for_a_change_of_its_own_mount);
    tcase_add_test(
        tcase, late_data_waits_until_the_shard_has_expired_the_lost_session);
    tcase = new_case(suite, "outage", setup);
    tcase_add_test(tcase, an_overwrite_waits_for_a_sync_that_fails_temporarily);
    tcase_add_test(tcase, an_overwrite_puts_no_synced_byte_at_risk);
    tcase_add_test(tcase, a_reaped_object_fails_no_fsync);
    tcase_add_test(tcase, fsync_tells_once_of_bytes_that_nodes_have_lost);
    return run_suite(suite);
}

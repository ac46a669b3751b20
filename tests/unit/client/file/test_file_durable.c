/* Blocks are durable before the commit that names them, and the mount keeps
 * their bytes until then (W7). All nodes lose power at different moments. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include <check.h>

#include "common/clock.h"
#include "tests/lib/file_fixture.h"
#include "tests/run_suite.h"

#include "client/file/file_store.h"

constexpr size_t STRIPE = (size_t)1 << 20;
#define NEW (bytes + 4 * STRIPE) /* differs from what write_at() writes */

static struct file *synced_file(struct file_store *store,
                                uint64_t ino,
                                size_t size)
{
    struct file *file = open_in(store, ino);

    ck_assert_int_eq(write_at(file, 0, size), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    return file;
}

/* More than the write memory holds. */
constexpr size_t LONG_SIZE = 24 * STRIPE;

/* A stream repeats the bytes of the fixture. */
constexpr size_t PERIOD = 8 * STRIPE;

static void write_stripes(struct file *file, uint64_t offset, size_t size)
{
    for (uint64_t at = offset; at < offset + size; at += STRIPE) {
        ck_assert_int_eq(
            file_write(file, at, STRIPE, bytes + (at + STRIPE) % PERIOD, false),
            0);
    }
}

/* Write whole stripes, wait until the nodes have them, and cut the power. */
static void write_and_cut(struct file *file, uint64_t offset, size_t size)
{
    int64_t until_ms = clock_mono_ms() + PATIENCE_MS;
    uint64_t n_puts = counts_now().n_puts + size / STRIPE * FAKE_FILE_NODES;

    write_stripes(file, offset, size);
    while (counts_now().n_puts < n_puts) {
        ck_assert_int_lt(clock_mono_ms(), until_ms);
        (void)nanosleep(&(struct timespec){ .tv_nsec = 1000000 }, nullptr);
    }
    file_fake_restart_all(fake, true);
}

/* Cut the power again, and read as another mount what write_stripes() has left.
 */
static void check_stripes(uint64_t ino, uint64_t offset, size_t size)
{
    struct file *file = open_in(file_fake_second_store(fake), ino);
    size_t length;

    file_fake_restart_all(fake, true);
    for (uint64_t at = offset; at < offset + size; at += STRIPE) {
        ck_assert_int_eq(file_read(file, at, STRIPE, buffer, &length), 0);
        ck_assert_uint_eq(length, STRIPE);
        ck_assert(memcmp(buffer, bytes + (at + STRIPE) % PERIOD, STRIPE) == 0);
    }
    file_put(file);
}

/* As another mount sees the file, without any cached block. */
static void check_stored(uint64_t ino, size_t size)
{
    struct file *file = open_in(file_fake_second_store(fake), ino);

    ck_assert_uint_eq(shard_attr(ino).size, size);
    ck_assert(size == 0 || reads_back(file, 0, size));
    file_put(file);
}

static int by_writeback(struct file *)
{
    return file_store_commit(file_fake_store(fake), UINT32_MAX);
}

static int by_syncfs(struct file *)
{
    uint64_t lost;

    return file_store_sync(file_fake_store(fake), &lost);
}

static int (*const flushes[])(struct file *) = {
    file_flush, file_flush_keep_errors, file_fsync, by_writeback, by_syncfs,
};

constexpr size_t N_FLUSHES = sizeof flushes / sizeof flushes[0];

static const size_t sizes[] = { STRIPE, 5 * STRIPE, LONG_SIZE };

constexpr size_t N_SIZES = sizeof sizes / sizeof sizes[0];

START_TEST(new_data_is_durable_once_it_is_committed)
{
    struct file *file = create_file(INO);
    struct file *small = create_file(INO + 1);

    ck_assert_int_eq(write_at(small, 0, 100000), 0);
    write_stripes(file, 0, 2 * STRIPE);
    ck_assert_int_eq(flushes[_i](small), 0);
    ck_assert_int_eq(flushes[_i](file), 0);
    check_stripes(INO, 0, 2 * STRIPE);
    check_stored(INO + 1, 100000);
    file_put(file);
    file_put(small);
}
END_TEST

/* The file is new, or its middle is overwritten. */
START_TEST(blocks_that_all_nodes_have_lost_are_stored_again)
{
    size_t size = sizes[_i / N_FLUSHES % N_SIZES];
    bool is_new = (size_t)_i < N_FLUSHES * N_SIZES;
    uint64_t offset = is_new ? 0 : STRIPE;
    struct file *file =
        is_new ? create_file(INO)
               : synced_file(file_fake_store(fake), INO, 3 * STRIPE);
    uint64_t n_seen = 0;

    write_and_cut(file, offset, size);
    ck_assert_int_eq(flushes[_i % N_FLUSHES](file), 0);
    ck_assert(!file_check_losses(file, &n_seen));
    check_stripes(INO, offset, size);
    ck_assert(is_new || reads_back(file, 0, offset));
    file_put(file);
}
END_TEST

static bool has_loan(void)
{
    return file_fake_store(fake)->loan_until_ms != 0;
}

/* A busy machine can make the syncs slow enough for a loan. */
START_TEST(a_stream_outlasts_power_cuts_within_its_memory)
{
    struct file *file = create_file(INO);
    struct file_store_stats stats;
    bool has_borrowed = false;

    for (uint64_t at = 0; at < 2 * LONG_SIZE; at += STRIPE) {
        write_stripes(file, at, STRIPE);
        if (at % (11 * STRIPE) == 0) {
            file_fake_restart_all(fake, true);
        }
        file_store_get_stats(file_fake_store(fake), &stats);
        has_borrowed = has_borrowed || has_loan();
        ck_assert_uint_le(stats.write_bytes,
                          has_borrowed ? CACHE : CACHE * 5 / 8);
    }
    ck_assert_int_eq(file_flush(file), 0);
    check_stripes(INO, 0, 2 * LONG_SIZE);
    file_put(file);
}
END_TEST

START_TEST(slow_syncs_let_a_stream_borrow_from_the_read_cache)
{
    struct file *read = synced_file(file_fake_store(fake), INO + 1, PERIOD);
    struct file *file = create_file(INO);
    struct file_store_stats stats;
    uint64_t most = 0;
    int64_t until_ms;

    ck_assert(reads_back(read, 0, PERIOD));
    file_fake_set_delay(fake, 60);
    for (uint64_t at = 0; at < 2 * LONG_SIZE; at += STRIPE) {
        write_stripes(file, at, STRIPE);
        file_store_get_stats(file_fake_store(fake), &stats);
        ck_assert_uint_le(stats.write_bytes + stats.read_bytes,
                          (uint64_t)CACHE);
        most = MAX(most, stats.write_bytes);
    }
    ck_assert_uint_gt(most, CACHE * 5 / 8);
    file_fake_set_delay(fake, 0);
    file_fake_restart_all(fake, true);
    ck_assert_int_eq(file_flush(file), 0);
    check_stripes(INO, 0, 2 * LONG_SIZE);
    for (until_ms = clock_mono_ms() + PATIENCE_MS; has_loan();) {
        ck_assert_int_lt(clock_mono_ms(), until_ms);
        (void)nanosleep(&(struct timespec){ .tv_nsec = 1000000 }, nullptr);
    }
    file_put(file);
    file_put(read);
}
END_TEST

START_TEST(streams_free_their_memory_without_ending_their_objects)
{
    struct file *files[] = { create_file(INO), create_file(INO + 1) };

    for (uint64_t at = 0; at < LONG_SIZE; at += STRIPE) {
        write_stripes(files[0], at, STRIPE);
        write_stripes(files[1], at, STRIPE);
    }
    ck_assert_uint_gt(counts_now().n_block_syncs, 0);
    ck_assert_uint_eq(counts_now().n_commits, 0);
    ck_assert_int_eq(by_writeback(nullptr), 0);
    ck_assert_uint_eq(counts_now().n_objects_committed, 2);
    check_stripes(INO + 1, 0, LONG_SIZE);
    file_put(files[0]);
    file_put(files[1]);
}
END_TEST

START_TEST(the_files_of_a_batch_share_one_sync)
{
    for (uint64_t ino = INO; ino < INO + 4; ino++) {
        struct file *file = create_file(ino);

        ck_assert_int_eq(write_at(file, 0, 300000), 0);
        file_put(file);
    }
    ck_assert_int_eq(by_writeback(nullptr), 0);
    ck_assert_uint_eq(counts_now().n_objects_committed, 4);
    ck_assert_uint_eq(counts_now().n_block_syncs, FAKE_FILE_NODES);
}
END_TEST

START_TEST(a_commit_waits_for_a_sync_that_fails_temporarily)
{
    struct file *file =
        _i == 0 ? create_file(INO)
                : synced_file(file_fake_store(fake), INO, STRIPE / 2);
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

/* The source was written on this mount, on another, and on this one while the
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

int main(void)
{
    Suite *suite = suite_create("file_durable");
    TCase *tcase = new_case(suite, "power", setup_without_writeback);

    tcase_add_loop_test(tcase, new_data_is_durable_once_it_is_committed, 0,
                        N_FLUSHES);
    tcase_add_loop_test(tcase, blocks_that_all_nodes_have_lost_are_stored_again,
                        0, 2 * N_FLUSHES * N_SIZES);
    tcase_add_test(tcase, a_stream_outlasts_power_cuts_within_its_memory);
    tcase_add_test(tcase,
                   streams_free_their_memory_without_ending_their_objects);
    tcase_add_test(tcase, slow_syncs_let_a_stream_borrow_from_the_read_cache);
    tcase_add_test(tcase, the_files_of_a_batch_share_one_sync);
    tcase_add_loop_test(tcase, an_overwrite_is_sent_again_if_some_nodes_lose_it,
                        0, 2);
    tcase_add_loop_test(tcase, a_clone_over_durable_data_is_durable, 0, 3);
    tcase_add_loop_test(tcase, a_commit_waits_for_a_sync_that_fails_temporarily,
                        0, 2);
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
    tcase_add_test(tcase, a_reaped_object_fails_no_fsync);
    return run_suite(suite);
}

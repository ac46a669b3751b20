/* The work of a block store depends on what has changed, not on its size. */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>
#include <sqlite3.h>

#include "common/clock.h"
#include "common/hash_table.h"
#include "storaged/block/block_state.h"
#include "storaged/block/index_tx.h"
#include "storaged/sql/page_scrub.h"
#include "tests/lib/block_fixture.h"
#include "tests/lib/synthetic_store.h"
#include "tests/run_suite.h"

/* The index has about 1,700 pages. */
constexpr unsigned N_SEGMENTS = 400;
constexpr unsigned ROWS_PER_SEGMENT = 256;
constexpr size_t N_ROWS = (size_t)N_SEGMENTS * ROWS_PER_SEGMENT;
constexpr unsigned OBJECTS_PER_SEGMENT = ROWS_PER_SEGMENT / SYNTHETIC_STRIPES;

constexpr unsigned LENGTH = 20000;

static atomic_uint n_index_reads;

static ssize_t counted_pread(int fd, void *bytes, size_t size, off_t offset)
{
    n_index_reads++;
    return pread(fd, bytes, size, offset);
}

/* SQLite is built to use one of the two calls. */
static void count_index_reads(void)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find("unix");

    (void)vfs->xSetSystemCall(vfs, "pread", (sqlite3_syscall_ptr)counted_pread);
    (void)vfs->xSetSystemCall(vfs, "pread64",
                              (sqlite3_syscall_ptr)counted_pread);
    n_index_reads = 0;
}

static void setup(void)
{
    struct errmsg msg = { "" };

    fixture_setup();
    ck_assert_msg(
        synthetic_store_create(fixture_dir, N_ROWS, N_SEGMENTS, &msg) == 0,
        "%s", msg.text);
}

static void put(struct block_store *store, uint64_t serial)
{
    struct block_key key = fixture_key(serial, 0, 0);

    ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), 0);
}

static void put_one(struct block_store *store, int)
{
    put(store, 1);
}

static struct block_store_stats stats_of(struct block_store *store)
{
    struct block_store_stats stats;

    ck_assert_int_eq(block_store_stats(store, &stats), 0);
    return stats;
}

static unsigned list_length(struct block_store *store, bool is_changing)
{
    const struct segment *segment;
    unsigned n = 0;

    (void)pthread_mutex_lock(&store->index_lock);
    (void)pthread_mutex_lock(&store->set.lock);
    segment = is_changing ? TAILQ_FIRST(&store->set.changing)
                          : TAILQ_FIRST(&store->reclaim.to_compact);
    for (; segment != nullptr; n++) {
        segment = is_changing ? TAILQ_NEXT(segment, changing_link)
                              : TAILQ_NEXT(segment, reclaim_link);
    }
    (void)pthread_mutex_unlock(&store->set.lock);
    (void)pthread_mutex_unlock(&store->index_lock);
    return n;
}

/* Delete `n` objects, from serial `first` on in steps of `step`. */
static void delete_objects(struct block_store *store,
                           uint64_t first,
                           uint64_t step,
                           size_t n)
{
    static struct object_id objects[BLOCK_STORE_DELETE_MAX];
    uint64_t n_blocks;

    for (size_t i = 0; i < n; i++) {
        objects[i] = (struct object_id){ SYNTHETIC_SESSION, first + i * step };
    }
    ck_assert_int_eq(block_store_delete_objects(store, objects, n, &n_blocks),
                     0);
    ck_assert_uint_eq(n_blocks, n * SYNTHETIC_STRIPES);
    ck_assert_int_eq(block_store_reclaim(store), 0);
}

static void segment_path(uint64_t number, char ret_path[128])
{
    char name[SEGMENT_NAME_SIZE];

    segment_name(number, hash_u64(number), name);
    (void)snprintf(ret_path, 128, "%s/segments/%s", fixture_dir, name);
}

START_TEST(a_start_after_a_crash_reads_little)
{
    struct block_key key = fixture_key(1, 0, 0);
    struct block_store *store;
    uint8_t none;

    (void)fixture_run_and_kill(put_one, &none, 0);
    count_index_reads();
    store = fixture_open();
    ck_assert_uint_gt(n_index_reads, 0);
    ck_assert_uint_lt(n_index_reads, 100);
    ck_assert_uint_le(store->set.n_open, 1);
    ck_assert_int_eq(fixture_check(store, &key, 0, LENGTH), 0);
    ck_assert_uint_eq(stats_of(store).n_blocks, N_ROWS + 1);
    block_store_close(store);
}
END_TEST

START_TEST(an_index_without_final_sizes_is_read_only_once)
{
    struct block_store *store = fixture_open();
    struct index_segment *segments;
    size_t n;

    ck_assert_int_eq(block_index_segments(store->index, &segments, &n), 0);
    (void)pthread_mutex_lock(&store->index_lock);
    for (size_t i = 0; i < n; i++) {
        segments[i].final_size = 0;
        ck_assert_int_eq(block_index_put_segment(store->index, &segments[i]),
                         0);
    }
    (void)pthread_mutex_unlock(&store->index_lock);
    free(segments);
    block_store_close(store);
    count_index_reads();
    block_store_close(fixture_open());
    ck_assert_uint_gt(n_index_reads, N_SEGMENTS);
    count_index_reads();
    block_store_close(fixture_open());
    ck_assert_uint_lt(n_index_reads, 100);
}
END_TEST

/* Bytes that an old segment loses; -1: its file. */
static const off_t cuts[] = { 1, 64, 1 << 20, -1 };

START_TEST(a_loss_in_an_old_segment_is_found_at_start)
{
    struct block_store *store = fixture_open();
    struct block_history history;
    struct block_info damaged[2];
    struct stat status;
    char path[128];
    size_t n;

    block_store_close(store);
    segment_path(N_SEGMENTS / 2, path);
    ck_assert_int_eq(stat(path, &status), 0);
    ck_assert_int_eq(cuts[_i] < 0 ? unlink(path)
                                  : truncate(path, status.st_size - cuts[_i]),
                     0);
    store = fixture_open();
    block_store_get_history(store, &history);
    ck_assert_uint_eq(history.intact_end, 0);
    ck_assert_uint_eq(block_store_previous_instance(store), 0);
    ck_assert_int_eq(block_store_walk(store, 0, true, 2, damaged, &n), 0);
    ck_assert_uint_eq(n > 0, cuts[_i] > 0);
    ck_assert_uint_eq(stats_of(store).n_blocks,
                      N_ROWS - (cuts[_i] < 0 ? ROWS_PER_SEGMENT : 0));
    block_store_close(store);
}
END_TEST

START_TEST(a_damaged_page_is_found_when_it_is_read)
{
    static struct block_info blocks[4096];
    struct block_store *store;
    char path[128];
    uint64_t after = 0;
    size_t n = 1;
    int fd = open(fixture_index("", path), O_WRONLY);
    int rc = 0;

    ck_assert_int_eq(pwrite(fd, "damage", 6, 4096 * 900 + 2000), 6);
    (void)close(fd);
    store = fixture_open();
    while (rc == 0 && n > 0) {
        rc = block_store_walk(store, after, false, 4096, blocks, &n);
        after = rc == 0 && n > 0 ? blocks[n - 1].place : 0;
    }
    ck_assert_int_eq(rc, -EIO);
    ck_assert_int_eq(block_store_check_files(store, nullptr), -EBADMSG);
    block_store_close(store);
}
END_TEST

START_TEST(only_changed_segments_are_visited)
{
    struct block_store *store = fixture_open();
    uint64_t moved;

    ck_assert_int_eq(block_store_compact(store, &moved), 0);
    ck_assert_uint_eq(list_length(store, true), 0);
    ck_assert_uint_eq(list_length(store, false), 0);
    put(store, 1);
    delete_objects(store, 0, OBJECTS_PER_SEGMENT, 3);
    ck_assert_uint_le(list_length(store, true), 4);
    ck_assert_uint_eq(list_length(store, false), 3);
    ck_assert_int_eq(block_store_sync(store), 0);
    ck_assert_uint_eq(stats_of(store).n_blocks,
                      N_ROWS + 1 - (size_t)3 * SYNTHETIC_STRIPES);
    ck_assert_uint_eq(list_length(store, true), 1);
    block_store_close(store);
}
END_TEST

START_TEST(a_wide_deletion_keeps_few_files_open)
{
    struct block_store *store = fixture_open();

    store->set.n_open_max = 100;
    delete_objects(store, 0, OBJECTS_PER_SEGMENT, N_SEGMENTS);
    ck_assert_uint_le(store->set.n_open, 101);
    block_store_close(store);
}
END_TEST

/* The first run has the index rebuilt, and the second has it shrunk in steps.
 */
START_TEST(deleted_blocks_give_back_the_space_of_the_index)
{
    const size_t n_objects = N_ROWS / SYNTHETIC_STRIPES;
    const size_t n_kept = _i == 0 ? 0 : n_objects / 2;
    int64_t end_ms = clock_mono_ms() + 100000;
    struct block_store *store = fixture_open();
    uint64_t used_max = _i == 0 ? 300000 : stats_of(store).used * 3 / 4;

    for (size_t at = n_kept; at < n_objects; at += n_objects / 2) {
        delete_objects(store, at, 1, n_objects / 2);
    }
    while (stats_of(store).used > used_max) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(100000);
    }
    put(store, 1);
    block_store_close(store);
    ck_assert_int_eq(page_scrub_closed(fixture_index("", (char[128]){ "" })),
                     0);
    store = fixture_open();
    ck_assert_uint_ne(block_store_previous_instance(store), 0);
    ck_assert_uint_eq(stats_of(store).n_blocks, n_kept * SYNTHETIC_STRIPES + 1);
    block_store_close(store);
}
END_TEST

/* ------------------------------------------------------------ small stores */

static void put_sync_put(struct block_store *store, int fd)
{
    struct block_history history;

    put(store, 1);
    ck_assert_int_eq(block_store_sync(store), 0);
    ck_assert_int_eq(index_tx_flush(store), 0);
    block_store_get_history(store, &history);
    history.last_instance = block_store_instance(store);
    ck_assert_int_eq(write(fd, &history, sizeof history), sizeof history);
    put(store, 2);
}

START_TEST(a_crashed_store_reports_its_synced_log_as_intact)
{
    struct block_history before;
    struct block_history after;
    struct block_store *store;

    ck_assert_uint_eq(
        fixture_run_and_kill(put_sync_put, (uint8_t *)&before, sizeof before),
        sizeof before);
    if (_i == 1) {
        fixture_lose_index();
    }
    store = fixture_open();
    block_store_get_history(store, &after);
    ck_assert_uint_eq(after.last_instance, _i == 0 ? before.last_instance : 0);
    ck_assert_uint_eq(after.intact_end, _i == 0 ? before.log_end : 0);
    ck_assert_uint_gt(after.log_end, before.log_end);
    block_store_close(store);
}
END_TEST

START_TEST(the_end_of_a_full_segment_is_above_its_blocks)
{
    const struct segment segment = { .number = 1 };

    ck_assert_uint_gt(place_make(&segment, SEGMENT_SIZE_MAX),
                      place_make(&segment, SEGMENT_SIZE_MAX - RECORD_ALIGN));
}
END_TEST

START_TEST(tombstones_go_with_the_last_block)
{
    static struct object_id objects[BLOCK_STORE_DELETE_MAX];
    struct block_store *store = fixture_open();
    uint64_t n_blocks;

    put(store, 1);
    for (unsigned i = 0; i < 20; i++) {
        ck_assert_int_eq(block_store_delete_objects(
                             store, objects, BLOCK_STORE_DELETE_MAX, &n_blocks),
                         0);
    }
    ck_assert_uint_gt(fixture_disk_usage(), 1 << 20);
    objects[0] = fixture_key(1, 0, 0).object;
    ck_assert_int_eq(block_store_delete_objects(store, objects, 1, &n_blocks),
                     0);
    ck_assert_int_eq(block_store_reclaim(store), 0);
    ck_assert_uint_eq(fixture_disk_usage(), 0);
    put(store, 2);
    block_store_close(store);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("block_scale");
    TCase *large = tcase_create("large");
    TCase *small = tcase_create("small");

    tcase_add_checked_fixture(large, setup, fixture_teardown);
    tcase_set_timeout(large, 120);
    tcase_add_test(large, a_start_after_a_crash_reads_little);
    tcase_add_test(large, an_index_without_final_sizes_is_read_only_once);
    tcase_add_loop_test(large, a_loss_in_an_old_segment_is_found_at_start, 0,
                        sizeof cuts / sizeof *cuts);
    tcase_add_test(large, a_damaged_page_is_found_when_it_is_read);
    tcase_add_test(large, only_changed_segments_are_visited);
    tcase_add_test(large, a_wide_deletion_keeps_few_files_open);
    tcase_add_loop_test(large, deleted_blocks_give_back_the_space_of_the_index,
                        0, 2);
    suite_add_tcase(suite, large);
    tcase_add_checked_fixture(small, fixture_setup, fixture_teardown);
    tcase_set_timeout(small, 60);
    tcase_add_loop_test(small, a_crashed_store_reports_its_synced_log_as_intact,
                        0, 2);
    tcase_add_test(small, the_end_of_a_full_segment_is_above_its_blocks);
    tcase_add_test(small, tombstones_go_with_the_last_block);
    suite_add_tcase(suite, small);
    return run_suite(suite);
}

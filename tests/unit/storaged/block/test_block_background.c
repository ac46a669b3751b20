/* Background work of a block store: its share of the disk, its I/O, and what
 * goes on while it waits. */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "storaged/block/block_state.h"
#include "storaged/block/index_tx.h"
#include "tests/lib/block_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned LENGTH = 65536;
constexpr unsigned N_BLOCKS = 40;
constexpr int64_t MS = 1000000;

/* --------------------------------------------------------------- scheduler */

static int64_t now_ns;

static int64_t fake_clock_ns(void)
{
    return now_ns;
}

static const struct {
    enum disk_work kind;
    enum disk_work other; /* is active too */
    int64_t took_ms;
    int64_t pause_ms;
} turns[] = {
    { DISK_SCRUB, DISK_REQUEST, 20, 180 },
    { DISK_SCRUB, DISK_REPAIR, 20, 180 },
    { DISK_DELETE, DISK_REQUEST, 20, 80 },
    { DISK_DELETE, DISK_SCRUB, 20, 0 },
    { DISK_DELETE, DISK_REQUEST, 60000, DISK_PAUSE_MS_MAX },
};

START_TEST(work_keeps_to_its_share_only_beside_more_urgent_work)
{
    enum disk_work kind = turns[_i].kind;
    struct disk_scheduler scheduler;

    disk_scheduler_init(&scheduler, fake_clock_ns);
    if (turns[_i].other == DISK_REQUEST) {
        disk_scheduler_note_request(&scheduler);
    } else {
        (void)disk_scheduler_begin(&scheduler, turns[_i].other);
    }
    for (int round = 0; round < 2; round++) {
        struct disk_turn turn = disk_scheduler_begin(&scheduler, kind);
        struct disk_turn overlapping = disk_scheduler_begin(&scheduler, kind);

        now_ns += turns[_i].took_ms * MS;
        disk_scheduler_end(&turn);
        disk_scheduler_end(&overlapping);
        ck_assert_int_eq(disk_scheduler_delay_ms(&scheduler, kind),
                         round == 0 ? turns[_i].pause_ms : 0);
        now_ns += 5000 * MS;
    }
    disk_scheduler_close(&scheduler);
}
END_TEST

/* ------------------------------------------------------------------- store */

static struct block_store *store;
static struct fault_disk fault;

/* Only block_store_reclaim() erases, so that the test decides when. */
static void open_store(void)
{
    store = fixture_open();
    worker_stop(&store->flusher.worker);
    worker_stop(&store->eraser.worker);
}

static void setup(void)
{
    fixture_setup();
    fault_disk_init(&fault);
    fixture_options.disk = &fault.disk;
    fixture_options.segment_size = 2 << 20;
}

static int put(uint64_t serial, uint32_t length)
{
    struct block_key key = fixture_key(serial, 0, 0);

    return fixture_put(store, &key, 0, length);
}

static int get(uint64_t serial, uint32_t length)
{
    struct block_key key = fixture_key(serial, 0, 0);

    return fixture_check(store, &key, 0, length);
}

static void delete_one(uint64_t serial)
{
    struct block_key key = fixture_key(serial, 0, 0);
    uint64_t n;

    ck_assert_int_eq(block_store_delete_objects(store, &key.object, 1, &n), 0);
}

static void fill(void)
{
    for (uint64_t serial = 0; serial < N_BLOCKS; serial++) {
        ck_assert_int_eq(put(serial, LENGTH), 0);
    }
    ck_assert_int_eq(block_store_sync(store), 0);
}

static void delete_odd(void)
{
    for (uint64_t serial = 1; serial < N_BLOCKS; serial += 2) {
        delete_one(serial);
    }
}

START_TEST(requests_need_no_lock_of_background_work)
{
    struct block_store_stats stats;

    open_store();
    (void)pthread_mutex_lock(&store->eraser.lock);
    (void)pthread_mutex_lock(&store->index_lock);
    fill();
    ck_assert_int_eq(get(1, LENGTH), 0);
    ck_assert_int_eq(block_store_stats(store, &stats), 0);
    ck_assert_uint_eq(stats.n_blocks, N_BLOCKS);
    ck_assert_uint_eq(stats.block_bytes, (uint64_t)N_BLOCKS * LENGTH);
    (void)pthread_mutex_unlock(&store->index_lock);
    (void)pthread_mutex_unlock(&store->eraser.lock);
    block_store_close(store);
}
END_TEST

static int sync_without_lock(struct disk *disk, int fd)
{
    ck_assert_int_eq(pthread_mutex_trylock(&store->index_lock), 0);
    (void)pthread_mutex_unlock(&store->index_lock);
    return disk_system()->sync(disk, fd);
}

START_TEST(erasing_reads_nothing_and_leaves_clients_nothing_to_sync)
{
    open_store();
    fill();
    fault.disk.sync = sync_without_lock;
    fault.n_calls = 0;
    delete_odd();
    ck_assert_int_eq(block_store_reclaim(store), 0);
    ck_assert_uint_eq(fault.n_calls, 0);
    ck_assert_int_eq(segment_set_dirty_ms(&store->set), 0);
    ck_assert_uint_lt(fixture_disk_usage(), N_BLOCKS * LENGTH * 6 / 10);
    block_store_close(store);
}
END_TEST

static const struct {
    int64_t probes_ms[2];
    uint64_t available;
    int64_t wait_ms;
} disks[] = {
    { { 20, 20 }, DELETION_URGENT_SIZE, DELETION_WINDOW_MS },
    { { 20, 20 }, DELETION_URGENT_SIZE - 1, 0 },
    { { 1, 500 }, UINT64_MAX, 0 },
    { { 500, 1 }, UINT64_MAX, 0 },
};

START_TEST(only_the_first_deletions_on_a_hard_disk_with_room_wait)
{
    struct deletion_window window = { 0 };

    for (size_t i = 0; i < 2; i++) {
        deletion_window_note_probe(&window, disks[_i].probes_ms[i],
                                   disks[_i].available);
    }
    for (int64_t i = 0; i < 10; i++) {
        int64_t now_ms = i * (DELETION_WINDOW_MS + 500) + i / 5 * 60000;

        deletion_window_enter(&window, now_ms);
        ck_assert_int_eq(deletion_window_left_ms(&window, now_ms),
                         i % 5 == 0 ? disks[_i].wait_ms : 0);
    }
}
END_TEST

static int sync_after_window(struct disk *disk, int fd)
{
    ck_assert_int_eq(
        deletion_window_left_ms(&store->deletions, clock_mono_ms()), 0);
    return disk_system()->sync(disk, fd);
}

START_TEST(a_deletion_is_synced_at_the_end_of_its_window)
{
    open_store();
    fill();
    fault.disk.sync = sync_after_window;
    store->deletions.end_ms = clock_mono_ms() + 200;
    store->eraser.worker = (struct worker){ 0 };
    ck_assert_int_eq(block_eraser_start(store), 0);
    delete_one(1);
    ck_assert_int_eq(segment_set_dirty_ms(&store->set), 0);
    block_store_close(store);
}
END_TEST

static void delete_without_erasing(struct block_store *opened, int)
{
    store = opened;
    (void)pthread_mutex_lock(&store->eraser.lock);
    fill();
    delete_odd();
    ck_assert_int_eq(index_tx_flush(store), 0);
}

START_TEST(erasing_continues_after_a_kill)
{
    uint8_t none;

    (void)fixture_run_and_kill(delete_without_erasing, &none, 0);
    ck_assert_uint_gt(fixture_disk_usage(), (uint64_t)N_BLOCKS * LENGTH);
    store = fixture_open();
    while (fixture_disk_usage() > N_BLOCKS * LENGTH * 6 / 10) {
        (void)usleep(10000);
    }
    block_store_close(store);
}
END_TEST

/* The tombstones are in a segment of their own, which is removed. */
START_TEST(a_rebuilt_index_has_exactly_the_live_blocks)
{
    static const uint32_t limits[] = { 300, 5000, 20000, 70000 };
    uint64_t seed = (uint64_t)_i + 1;
    bool is_dead[100] = { false };
    uint32_t lengths[100];
    char path[128];

    fixture_options.segment_size = 0;
    open_store();
    for (size_t i = 0; i < 100; i++) {
        uint32_t limit = limits[fixture_random(&seed) % 4];

        lengths[i] = 1 + (uint32_t)(fixture_random(&seed) % limit);
        ck_assert_int_eq(put(i, lengths[i]), 0);
    }
    segment_set_seal(&store->set, segment_set_find(&store->set, 1));
    for (size_t i = 0; i < 100; i++) {
        uint64_t serial = fixture_random(&seed) % 100;

        is_dead[serial] = true;
        delete_one(serial);
        ck_assert_int_eq(i % 20 == 0 ? block_store_reclaim(store) : 0, 0);
    }
    segment_set_seal(&store->set, segment_set_find(&store->set, 2));
    ck_assert_int_eq(put(100, 1), 0);
    ck_assert_int_eq(index_tx_flush(store), 0);
    ck_assert_int_eq(block_store_reclaim(store), 0);
    block_store_close(store);
    ck_assert(!fixture_segment(2, path));
    fixture_lose_index();
    open_store();
    for (size_t i = 0; i < 100; i++) {
        ck_assert_int_eq(get(i, lengths[i]), is_dead[i] ? -ENOENT : 0);
    }
    block_store_close(store);
}
END_TEST

/* Unsynced blocks need not be in the last segment. */
START_TEST(a_rebuilt_index_does_not_count_a_torn_block_as_intact)
{
    static const uint8_t zeros[4096];
    struct block_info damaged[2];
    char path[128];
    size_t n;
    int fd;

    store = fixture_open();
    for (uint32_t i = 0; !fixture_segment(2, path); i++) {
        struct block_key key = fixture_key(1, i, 0);

        ck_assert_int_eq(fixture_put(store, &key, 0, 64 << 10), 0);
    }
    block_store_close(store);
    ck_assert(fixture_segment(0, path));
    fd = open(path, O_WRONLY);
    ck_assert_int_eq(pwrite(fd, zeros, sizeof zeros, 32 << 10), sizeof zeros);
    ck_assert_int_eq(close(fd), 0);
    fixture_lose_index();
    store = fixture_open();
    ck_assert_int_eq(block_store_walk(store, 0, true, 2, damaged, &n), 0);
    ck_assert_uint_eq(n, 1);
    block_store_close(store);
}
END_TEST

/* disk.read, which fails for a byte in the first block of each segment. */
static ssize_t read_unclean(struct disk *,
                            int fd,
                            const struct iovec *iov,
                            int n_iov,
                            off_t offset,
                            int flags)
{
    return offset <= LENGTH / 2 && (size_t)offset + iov[0].iov_len > LENGTH / 2
               ? -EUCLEAN
               : fault.disk.read(&fault.disk, fd, iov, n_iov, offset, flags);
}

START_TEST(an_index_is_rebuilt_on_a_damaged_filesystem)
{
    struct block_info damaged[3];
    static struct fault_disk unclean;
    char path[128];
    size_t n;

    store = fixture_open();
    for (uint32_t i = 0; !fixture_segment(1, path); i++) {
        const struct block_key key = fixture_key(1, i, 0);

        ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), 0);
    }
    block_store_close(store);
    fixture_lose_index();
    fault_disk_init(&unclean);
    unclean.disk.read = read_unclean;
    fixture_options.disk = &unclean.disk;
    store = fixture_open();
    ck_assert_int_eq(block_store_walk(store, 0, true, 3, damaged, &n), 0);
    ck_assert_uint_eq(n, 2);
    block_store_close(store);
}
END_TEST

/* A power failure has torn the second copy, before the first was erased. */
START_TEST(a_rebuilt_index_keeps_the_original_of_a_torn_copy)
{
    static const uint8_t zeros[4096];
    static uint8_t original[2 * LENGTH];
    const struct block_key key = fixture_key(1, 0, 0);
    char path[128];
    ssize_t size;
    int fd;

    store = fixture_open();
    ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), 0);
    ck_assert(fixture_segment(0, path));
    fd = open(path, O_RDWR);
    size = pread(fd, original, sizeof original, 0);
    ck_assert_int_gt(size, LENGTH);
    /* A put stores a second copy only while the first is damaged. */
    ck_assert_int_eq(pwrite(fd, zeros, sizeof zeros, LENGTH / 2), sizeof zeros);
    ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), 0);
    for (uint32_t i = 0; !fixture_segment(1, path); i++) {
        const struct block_key other = fixture_key(2, i, 0);

        ck_assert_int_eq(fixture_put(store, &other, 0, LENGTH), 0);
    }
    block_store_close(store);
    ck_assert_int_eq(pwrite(fd, original, (size_t)size, 0), size);
    ck_assert_int_eq(pwrite(fd, zeros, sizeof zeros, size + LENGTH / 2),
                     sizeof zeros);
    ck_assert_int_eq(close(fd), 0);
    fixture_lose_index();
    store = fixture_open();
    ck_assert_int_eq(fixture_check(store, &key, 0, LENGTH), 0);
    block_store_close(store);
}
END_TEST

START_TEST(a_live_block_of_zeros_is_not_hollow)
{
    static uint8_t zeros[LENGTH];
    uint32_t checksums[RECORD_UNITS_MAX];
    struct iovec iov = { zeros, LENGTH };
    const struct block_payload payload = { &iov, 1, LENGTH, checksums, 0 };
    struct block_key key = fixture_key(1, 0, 0);

    checksum_compute(zeros, LENGTH, checksums);
    open_store();
    ck_assert_int_eq(block_store_put(store, &key, &payload), 0);
    block_store_close(store);
    fixture_lose_index();
    open_store();
    ck_assert_int_eq(block_store_verify(store, &key), 0);
    block_store_close(store);
}
END_TEST

/* A reader can cache a row that it has looked up before the deletion. */
START_TEST(an_outdated_row_yields_no_zeros)
{
    struct block_key key = fixture_key(1, 0, 0);
    struct index_row row;

    open_store();
    fill();
    ck_assert(row_cache_find(&store->rows, &key, &row));
    delete_one(1);
    ck_assert_int_eq(get(1, LENGTH), -ENOENT);
    ck_assert_int_eq(block_store_reclaim(store), 0);
    row_cache_put(&store->rows, &row);
    ck_assert_int_eq(get(1, LENGTH), -ENOENT);
    block_store_close(store);
}
END_TEST

static unsigned n_writes;

/* Delete the first block while compaction writes its second copy. */
static ssize_t write_and_delete(struct disk *disk,
                                int fd,
                                const struct iovec *iov,
                                int n_iov,
                                off_t offset)
{
    if (++n_writes == 2) {
        const struct segment *last = segment_set_find(&store->set, 2);

        delete_one(1);
        ck_assert_int_eq(index_tx_flush(store), 0);
        ck_assert_uint_eq(last->covered, 0);
    }
    return disk_system()->write(disk, fd, iov, n_iov, offset);
}

START_TEST(a_block_that_is_deleted_while_it_is_moved_stays_deleted)
{
    uint64_t bytes;

    open_store();
    ck_assert_int_eq(put(1, 1000), 0);
    ck_assert_int_eq(put(2, 1000), 0);
    segment_set_seal(&store->set, segment_set_find(&store->set, 1));
    fault.disk.write = write_and_delete;
    fault.disk.sync = sync_without_lock;
    ck_assert_int_eq(block_store_compact(store, &bytes), 0);
    ck_assert_uint_eq(bytes, 2000);
    ck_assert_int_eq(block_store_reclaim(store), 0);
    ck_assert_int_eq(get(1, 1000), -ENOENT);
    ck_assert_int_eq(get(2, 1000), 0);
    ck_assert_uint_eq(store->n_blocks, 1);
    block_store_close(store);
}
END_TEST

START_TEST(scrub_requests_a_whole_run_before_it_reads)
{
    struct block_info blocks[N_BLOCKS];
    int results[N_BLOCKS];
    size_t n;

    open_store();
    fill();
    ck_assert_int_eq(block_store_walk(store, 0, false, N_BLOCKS, blocks, &n),
                     0);
    fault.n_calls = 0;
    fault.bad_place = place_offset(blocks[20].place) + LENGTH / 2;
    ck_assert_uint_eq(block_store_check_run(store, blocks, n, results), 21);
    ck_assert_mem_eq(fault.calls, "eeeeeeee", 8);
    for (size_t i = 0; i <= 20; i++) {
        ck_assert_int_eq(results[i], i == 20 ? -EIO : 0);
    }
    block_store_close(store);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("block_background");
    TCase *tcase = tcase_create("block_background");

    tcase_add_checked_fixture(tcase, setup, fixture_teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase,
                        work_keeps_to_its_share_only_beside_more_urgent_work, 0,
                        sizeof turns / sizeof *turns);
    tcase_add_test(tcase, requests_need_no_lock_of_background_work);
    tcase_add_test(tcase,
                   erasing_reads_nothing_and_leaves_clients_nothing_to_sync);
    tcase_add_loop_test(tcase,
                        only_the_first_deletions_on_a_hard_disk_with_room_wait,
                        0, sizeof disks / sizeof *disks);
    tcase_add_test(tcase, a_deletion_is_synced_at_the_end_of_its_window);
    tcase_add_test(tcase, erasing_continues_after_a_kill);
    tcase_add_test(tcase,
                   a_rebuilt_index_does_not_count_a_torn_block_as_intact);
    tcase_add_test(tcase, a_rebuilt_index_keeps_the_original_of_a_torn_copy);
    tcase_add_test(tcase, an_index_is_rebuilt_on_a_damaged_filesystem);
    tcase_add_loop_test(tcase, a_rebuilt_index_has_exactly_the_live_blocks, 0,
                        8);
    tcase_add_test(tcase, a_live_block_of_zeros_is_not_hollow);
    tcase_add_test(tcase, an_outdated_row_yields_no_zeros);
    tcase_add_test(tcase,
                   a_block_that_is_deleted_while_it_is_moved_stays_deleted);
    tcase_add_test(tcase, scrub_requests_a_whole_run_before_it_reads);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

/* Room in a block store: what deleting gives back, and full disks. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "storaged/block/block_aside.h"
#include "tests/lib/block_fixture.h"
#include "tests/run_suite.h"

#define N(array) (sizeof(array) / sizeof *(array))

/* --------------------------------------------------------------- deleting */

START_TEST(deleted_objects_are_gone_others_stay)
{
    struct block_store *store = fixture_open();
    struct object_id dead[2] = { { 7, 2 }, { 7, 3 } };
    uint64_t n_blocks;

    for (uint64_t serial = 1; serial <= 4; serial++) {
        for (uint32_t i = 0; i < 10; i++) {
            struct block_key key = fixture_key(serial, i, 3);

            ck_assert_int_eq(fixture_put(store, &key, 0, 3000), 0);
        }
    }
    ck_assert_int_eq(block_store_delete_objects(store, dead, 2, &n_blocks), 0);
    ck_assert_uint_eq(n_blocks, 20);
    ck_assert_int_eq(block_store_delete_objects(store, dead, 2, &n_blocks), 0);
    ck_assert_uint_eq(n_blocks, 0);
    for (int round = 0; round < 2; round++) {
        for (uint64_t serial = 1; serial <= 4; serial++) {
            struct block_key key = fixture_key(serial, 9, 3);

            ck_assert_int_eq(fixture_check(store, &key, 0, 3000),
                             serial == 2 || serial == 3 ? -ENOENT : 0);
        }
        block_store_close(store);
        store = fixture_open();
    }
    block_store_close(store);
}
END_TEST

/* Deletes every second object, then the others, from records of one size. */
static const uint32_t delete_sizes[] = { 100, 1024, 3000, 5000, 262144 };

START_TEST(deleting_gives_space_back)
{
    struct block_store *store = fixture_open();
    uint32_t size = delete_sizes[_i];
    uint32_t n_objects = size > 10000 ? 40 : 2000;
    uint64_t full;
    uint64_t n_blocks;
    struct block_key last = fixture_key(n_objects, 0, 0);

    for (uint64_t serial = 1; serial <= n_objects; serial++) {
        struct block_key key = fixture_key(serial, 0, 0);

        ck_assert_int_eq(fixture_put(store, &key, 0, size), 0);
    }
    ck_assert_int_eq(block_store_sync(store), 0);
    full = fixture_disk_usage();
    ck_assert_uint_ge(full, (uint64_t)n_objects * size);
    for (uint64_t start = 1; start <= 2; start++) {
        for (uint64_t serial = start; serial < n_objects; serial += 2) {
            struct object_id object = { 7, serial };

            ck_assert_int_eq(
                block_store_delete_objects(store, &object, 1, &n_blocks), 0);
            ck_assert_uint_eq(n_blocks, 1);
        }
    }
    ck_assert_int_eq(block_store_sync(store), 0);
    ck_assert_int_eq(block_store_reclaim(store), 0);
    /* What is left: the last object, its neighbours' pages, and tombstones. */
    ck_assert_uint_le(fixture_disk_usage(),
                      size + 16384 + n_objects * record_size(16));
    ck_assert_int_eq(fixture_check(store, &last, 0, size), 0);
    block_store_close(store);
}
END_TEST

START_TEST(segment_without_live_blocks_is_removed)
{
    struct block_store *store;
    struct object_id object = { 7, 1 };
    struct block_store_stats stats;
    struct block_key last = fixture_key(2, 0, 0);
    uint64_t n_blocks;
    char path[128];

    fixture_options.segment_size = 2 << 20;
    store = fixture_open();
    for (uint32_t i = 0; i < 40; i++) {
        struct block_key key = fixture_key(1, i, 0);

        ck_assert_int_eq(fixture_put(store, &key, 0, 262144), 0);
    }
    ck_assert_int_eq(fixture_put(store, &last, 0, 262144), 0);
    ck_assert(fixture_segment(5, path));
    ck_assert_int_eq(block_store_delete_objects(store, &object, 1, &n_blocks),
                     0);
    ck_assert_uint_eq(n_blocks, 40);
    ck_assert_int_eq(block_store_reclaim(store), 0);
    ck_assert(fixture_segment(0, path));
    ck_assert(!fixture_segment(1, path));
    ck_assert_int_eq(block_store_stats(store, &stats), 0);
    ck_assert_uint_eq(stats.n_blocks, 1);
    ck_assert_uint_le(stats.used, 1 << 20);
    for (int round = 0; round < 2; round++) {
        struct block_key key = fixture_key(1, 39, 0);

        ck_assert_int_eq(fixture_check(store, &key, 0, 262144), -ENOENT);
        ck_assert_int_eq(fixture_check(store, &last, 0, 262144), 0);
        block_store_close(store);
        store = fixture_open();
    }
    block_store_close(store);
}
END_TEST

/* The test allocates as XFS does. ext4 neither does so nor punches there. */
START_TEST(a_sealed_segment_keeps_no_space_beyond_its_end)
{
    struct block_key first = fixture_key(1, 0, 0);
    struct block_key second = fixture_key(2, 0, 0);
    struct block_store_stats stats;
    struct block_store *store;
    char path[128];
    int fd;

    if (mount("tmpfs", fixture_dir, "tmpfs", 0, NULL) < 0) {
        return; /* needs privileges */
    }
    fixture_options.segment_size = 2 << 20;
    store = fixture_open();
    ck_assert_int_eq(fixture_put(store, &first, 0, 1 << 20), 0);
    ck_assert(fixture_segment(0, path));
    fd = open(path, O_RDWR | O_CLOEXEC);
    ck_assert_int_eq(fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, 4 << 20), 0);
    (void)close(fd);
    ck_assert_int_eq(fixture_put(store, &second, 0, 1 << 20), 0);
    do {
        (void)usleep(10000);
        ck_assert_int_eq(block_store_stats(store, &stats), 0);
    } while (stats.used > 3 << 20);
    ck_assert_int_eq(fixture_check(store, &first, 0, 1 << 20), 0);
    block_store_close(store);
    ck_assert_int_eq(umount(fixture_dir), 0);
}
END_TEST

START_TEST(too_many_objects_at_once_are_refused)
{
    struct block_store *store = fixture_open();
    struct object_id *objects =
        calloc(BLOCK_STORE_DELETE_MAX + 1, sizeof *objects);
    uint64_t n_blocks;

    ck_assert_int_eq(block_store_delete_objects(
                         store, objects, BLOCK_STORE_DELETE_MAX + 1, &n_blocks),
                     -EINVAL);
    ck_assert_int_eq(block_store_delete_objects(
                         store, objects, BLOCK_STORE_DELETE_MAX, &n_blocks),
                     0);
    ck_assert_int_eq(block_store_delete_objects(store, objects, 0, &n_blocks),
                     0);
    free(objects);
    block_store_close(store);
}
END_TEST

/* -------------------------------------------------------------- full disks */

START_TEST(what_makes_room_may_take_of_the_reserve)
{
    static const uint8_t byte = 1;
    struct iovec iov = { (void *)(uintptr_t)&byte, 1 };
    uint32_t checksum;
    struct block_payload payload = { &iov, 1, 1, &checksum, 0 };
    struct block_key key = fixture_key(1, 0, 0);
    struct block_store *store = fixture_open();
    struct block_store_stats stats;
    uint64_t free_bytes;

    checksum_compute(&byte, 1, &checksum);
    ck_assert_int_eq(block_store_stats(store, &stats), 0);
    free_bytes = stats.available + stats.reserve;
    block_store_close(store);
    fixture_options.reserve = free_bytes / 8 * 9;
    store = fixture_open();
    ck_assert_int_eq(block_store_put_using_reserve(store, &key, &payload), 0);
    key.index++;
    ck_assert_int_eq(block_store_put(store, &key, &payload), -ENOSPC);
    block_store_close(store);
    fixture_options.reserve = free_bytes / 2 * 3;
    store = fixture_open();
    ck_assert_int_eq(block_store_put_using_reserve(store, &key, &payload),
                     -ENOSPC);
    block_store_close(store);
}
END_TEST

START_TEST(put_is_refused_at_the_reserve)
{
    struct block_store *store = fixture_open();
    struct block_key key = fixture_key(1, 0, 0);
    struct block_key other = fixture_key(2, 0, 0);
    struct block_store_stats stats;
    uint64_t n_blocks;

    ck_assert_int_eq(fixture_put(store, &key, 0, 5000), 0);
    block_store_close(store);
    fixture_options.reserve = UINT64_MAX / 2;
    store = fixture_open();
    ck_assert_int_eq(fixture_put(store, &other, 0, 5000), -ENOSPC);
    ck_assert_int_eq(fixture_put(store, &key, 0, 5000), 0);
    ck_assert_int_eq(fixture_check(store, &key, 0, 5000), 0);
    ck_assert_int_eq(block_store_stats(store, &stats), 0);
    ck_assert_uint_eq(stats.available, 0);
    ck_assert_int_eq(
        block_store_delete_objects(store, &key.object, 1, &n_blocks), 0);
    ck_assert_uint_eq(n_blocks, 1);
    block_store_close(store);
}
END_TEST

static void set_aside(struct block_store *store, uint64_t term, uint64_t size)
{
    struct block_aside_result result;

    ck_assert_int_eq(
        block_aside_set(store, SHARDS_MAX - 1,
                        (struct set_aside_request){ term, 1, size }, &result),
        0);
}

START_TEST(what_is_set_aside_stays_until_a_later_request)
{
    struct block_store *store = fixture_open();
    struct block_key key = fixture_key(1, 0, 0);

    set_aside(store, 5, SET_ASIDE_MAX);
    set_aside(store, 4, 0); /* from a deposed leader */
    ck_assert_int_eq(fixture_put(store, &key, 0, 5000), -ENOSPC);
    block_store_close(store);
    store = fixture_open();
    ck_assert_int_eq(fixture_put(store, &key, 0, 5000), -ENOSPC);
    set_aside(store, 6, 0);
    block_store_close(store);
    store = fixture_open();
    ck_assert_int_eq(fixture_put(store, &key, 0, 5000), 0);
    block_store_close(store);
}
END_TEST

/* How much of the record is written before the disk says that it is full. */
static const int written_before[] = { 0, 1, 40, 308 };

START_TEST(put_that_fills_the_disk_leaves_nothing)
{
    struct block_store *store;
    struct fault_disk disk;
    struct block_key key = fixture_key(1, 0, 0);
    struct block_key other = fixture_key(2, 0, 0);
    struct stat status;
    char path[128];

    fault_disk_init(&disk);
    fixture_options.disk = &disk.disk;
    store = fixture_open();
    ck_assert_int_eq(fixture_put(store, &key, 0, 5000), 0);
    disk.write_error = -ENOSPC;
    disk.write_first = written_before[_i];
    disk.fail_write_in = 1;
    ck_assert_int_eq(fixture_put(store, &other, 0, 262144), -ENOSPC);
    ck_assert_int_eq(fixture_check(store, &other, 0, 262144), -ENOENT);
    ck_assert(fixture_segment(0, path));
    ck_assert_int_eq(stat(path, &status), 0);
    ck_assert_int_le(status.st_size, record_size(5000));
    ck_assert_int_eq(fixture_put(store, &other, 0, 262144), 0);
    for (int round = 0; round < 2; round++) {
        ck_assert_int_eq(fixture_check(store, &key, 0, 5000), 0);
        ck_assert_int_eq(fixture_check(store, &other, 0, 262144), 0);
        block_store_close(store);
        store = fixture_open();
    }
    block_store_close(store);
}
END_TEST

START_TEST(really_full_disk_refuses_puts_and_can_be_emptied)
{
    struct block_store *store;
    struct object_id object = { 7, 1 };
    uint64_t n_blocks = 0;
    uint32_t n_put = 0;
    int rc = 0;

    if (mount("tmpfs", fixture_dir, "tmpfs", 0, "size=16m") < 0) {
        return; /* needs privileges */
    }
    store = fixture_open();
    for (int round = 0; round < 3; round++) {
        for (n_put = 0; n_put < 200 && rc == 0; n_put++) {
            struct block_key key = fixture_key(1, n_put, 0);

            rc = fixture_put(store, &key, 0, 200000);
        }
        ck_assert_int_eq(rc, -ENOSPC);
        n_put--;
        ck_assert_uint_gt(n_put, 60);
        for (uint32_t i = 0; i < n_put; i++) {
            struct block_key key = fixture_key(1, i, 0);

            ck_assert_int_eq(fixture_check(store, &key, 0, 200000), 0);
        }
        rc = block_store_delete_objects(store, &object, 1, &n_blocks);
        ck_assert_int_eq(rc, 0);
        ck_assert_uint_eq(n_blocks, n_put);
        ck_assert_int_eq(block_store_reclaim(store), 0);
        block_store_close(store);
        store = fixture_open();
    }
    block_store_close(store);
    ck_assert_int_eq(umount(fixture_dir), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("block_space");
    TCase *deleting = tcase_create("deleting");
    TCase *trouble = tcase_create("trouble");

    tcase_add_checked_fixture(deleting, fixture_setup, fixture_teardown);
    tcase_set_timeout(deleting, 60);
    tcase_add_test(deleting, deleted_objects_are_gone_others_stay);
    tcase_add_loop_test(deleting, deleting_gives_space_back, 0,
                        N(delete_sizes));
    tcase_add_test(deleting, segment_without_live_blocks_is_removed);
    tcase_add_test(deleting, a_sealed_segment_keeps_no_space_beyond_its_end);
    tcase_add_test(deleting, too_many_objects_at_once_are_refused);
    suite_add_tcase(suite, deleting);
    tcase_add_checked_fixture(trouble, fixture_setup, fixture_teardown);
    tcase_set_timeout(trouble, 60);
    tcase_add_test(trouble, what_makes_room_may_take_of_the_reserve);
    tcase_add_test(trouble, put_is_refused_at_the_reserve);
    tcase_add_test(trouble, what_is_set_aside_stays_until_a_later_request);
    tcase_add_loop_test(trouble, put_that_fills_the_disk_leaves_nothing, 0,
                        N(written_before));
    tcase_add_test(trouble, really_full_disk_refuses_puts_and_can_be_emptied);
    suite_add_tcase(suite, trouble);
    return run_suite(suite);
}

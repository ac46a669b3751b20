/* What the store does for those who look after it: single blocks deleted,
 * damage remembered, space of small blocks given back. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "storaged/block/block_compact.h"
#include "storaged/block/block_state.h"
#include "tests/lib/block_fixture.h"
#include "tests/run_suite.h"

#define N_MANY 4000u
#define SMALL  700u

static struct block_info info_of(struct block_store *store,
                                 const struct block_key *key)
{
    uint64_t after = 0;
    struct block_info block;
    size_t n = 1;

    while (true) {
        ck_assert_int_eq(block_store_walk(store, after, false, 1, &block, &n),
                         0);
        ck_assert_uint_eq(n, 1);
        if (block_key_compare(&block.key, key) == 0) {
            return block;
        }
        after = block.place;
    }
}

/* Flip a bit in the middle of a block's bytes. */
static void harm(const struct block_info *block)
{
    off_t at = (off_t)place_offset(block->place) +
               record_header_size(block->length) + block->length / 2;
    char path[128];
    uint8_t byte;
    int fd;

    ck_assert(fixture_segment((unsigned)place_segment(block->place) - 1, path));
    fd = open(path, O_RDWR);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(pread(fd, &byte, 1, at), 1);
    byte ^= 4;
    ck_assert_int_eq(pwrite(fd, &byte, 1, at), 1);
    ck_assert_int_eq(fsync(fd), 0);
    (void)close(fd);
}

/* --------------------------------------------------------- single blocks */

static void delete_two(struct block_store *store, int fd)
{
    struct block_info blocks[2];
    uint64_t n;

    for (uint32_t i = 0; i < 6; i++) {
        struct block_key key = fixture_key(1, 0, i);

        ck_assert_int_eq(fixture_put(store, &key, 0, 5000 + i), 0);
        if (i < 2) {
            blocks[i] = info_of(store, &key);
        }
    }
    ck_assert_int_eq(block_store_delete_blocks(store, blocks, 2, &n), 0);
    ck_assert_uint_eq(n, 2);
    ck_assert_int_eq(block_store_delete_blocks(store, blocks, 2, &n), 0);
    ck_assert_uint_eq(n, 0);
    ck_assert_int_eq(block_store_sync(store), 0);
    (void)fd;
}

/* In turn: closed, killed; each with its index and without. */
START_TEST(deleted_block_stays_gone_its_siblings_stay)
{
    struct block_store *store;
    uint8_t none[1];

    if (_i < 2) {
        store = fixture_open();
        delete_two(store, -1);
        block_store_close(store);
    } else {
        (void)fixture_run_and_kill(delete_two, none, sizeof none);
    }
    if (_i % 2 == 1) {
        fixture_lose_index();
    }
    store = fixture_open();
    for (uint32_t i = 0; i < 6; i++) {
        struct block_key key = fixture_key(1, 0, i);

        ck_assert_int_eq(fixture_check(store, &key, 0, 5000 + i),
                         i < 2 ? -ENOENT : 0);
    }
    block_store_close(store);
}
END_TEST

START_TEST(block_put_again_after_its_deletion_stays)
{
    struct block_store *store = fixture_open();
    struct block_key key = fixture_key(1, 0, 0);
    struct block_info block;
    uint64_t n;

    ck_assert_int_eq(fixture_put(store, &key, 0, 5000), 0);
    block = info_of(store, &key);
    ck_assert_int_eq(block_store_delete_blocks(store, &block, 1, &n), 0);
    ck_assert_int_eq(fixture_put(store, &key, 0, 5000), 0);
    ck_assert_int_eq(block_store_delete_blocks(store, &block, 1, &n), 0);
    ck_assert_uint_eq(n, 0);
    ck_assert_int_eq(fixture_check(store, &key, 0, 5000), 0);
    block_store_close(store);
    fixture_lose_index();
    store = fixture_open();
    ck_assert_int_eq(fixture_check(store, &key, 0, 5000), 0);
    block_store_close(store);
}
END_TEST

/* A removal names a segment that is gone, and whose number is used again. */
START_TEST(removal_does_not_touch_another_segment_of_that_number)
{
    struct block_key first = fixture_key(1, 0, 0);
    struct block_key key = fixture_key(2, 0, 0);
    struct block_store *store;
    struct block_info block;
    uint64_t n;

    fixture_options.segment_size = 2 << 20;
    store = fixture_open();
    ck_assert_int_eq(fixture_put(store, &first, 0, 1 << 20), 0);
    ck_assert_int_eq(fixture_put(store, &key, 0, 1 << 20), 0);
    block = info_of(store, &key);
    ck_assert_uint_eq(place_segment(block.place), 2);
    /* So many that the second segment is full and a third one has them. */
    for (uint32_t i = 0; i < 3; i++) {
        struct block_key more = fixture_key(3, i, 0);

        ck_assert_int_eq(fixture_put(store, &more, 0, 900000), 0);
    }
    ck_assert_int_eq(block_store_delete_blocks(store, &block, 1, &n), 0);
    ck_assert_uint_eq(n, 1);
    ck_assert_int_eq(fixture_check(store, &key, 0, 1 << 20), -ENOENT);
    ck_assert_int_eq(fixture_check(store, &first, 0, 1 << 20), 0);
    /* The set gives out no number twice. */
    ck_assert_uint_ge(store->set.last_number, 3);
    block_store_close(store);
}
END_TEST

/* Erasing a block widens to whole pages; a tombstone that begins in the page
 * before and reaches into that of the block must not be cut. */
START_TEST(tombstone_next_to_an_erased_block_is_left_whole)
{
    struct object_id strangers[1000];
    struct block_store *store = fixture_open();
    struct block_key filler = fixture_key(1, 0, 0);
    struct block_key victim = fixture_key(2, 0, 0);
    uint32_t at = record_size(60000);
    struct segment *segment;
    struct record record;
    uint64_t n;

    for (size_t i = 0; i < 1000; i++) {
        strangers[i] = (struct object_id){ 9, i + 1 };
    }
    ck_assert_int_eq(fixture_put(store, &filler, 0, 60000), 0);
    ck_assert_int_eq(block_store_delete_objects(store, strangers, 1000, &n), 0);
    ck_assert_int_eq(fixture_put(store, &victim, 0, 3000), 0);
    ck_assert_int_eq(block_store_delete_objects(store, &victim.object, 1, &n),
                     0);
    ck_assert_uint_eq(n, 1);
    ck_assert_int_eq(block_store_reclaim(store), 0);
    ck_assert_int_eq(segment_set_use(&store->set, 1, &segment), 0);
    ck_assert_int_eq(segment_read_record(store->disk, segment, at, 0, &record),
                     0);
    ck_assert_int_eq(record.type, RECORD_TOMBSTONE);
    ck_assert_int_eq(segment_verify(store->disk, segment, at, &record), 0);
    segment_set_release(&store->set, segment);
    block_store_close(store);
}
END_TEST

/* ----------------------------------------------------------------- damage */

START_TEST(damage_is_found_and_remembered_until_the_block_is_put_again)
{
    struct block_store *store = fixture_open();
    struct block_key key = fixture_key(1, 0, 0);
    struct block_key other = fixture_key(1, 0, 1);
    struct block_info block;
    struct block_info list[2];
    uint64_t value;
    size_t n;

    ck_assert_int_eq(fixture_put(store, &key, 0, 50000), 0);
    ck_assert_int_eq(fixture_put(store, &other, 0, 50000), 0);
    ck_assert_int_eq(block_store_sync(store), 0);
    block = info_of(store, &key);
    ck_assert_int_eq(block_store_check(store, &block), 0);
    harm(&block);
    ck_assert_int_eq(block_store_check(store, &block), -EBADMSG);
    ck_assert_int_eq(block_store_mark_damaged(store, &block), 0);
    ck_assert_int_eq(block_store_set_variables(store, 3, &(uint64_t){ 77 }, 1),
                     0);
    block_store_close(store);

    store = fixture_open();
    ck_assert_int_eq(block_store_walk(store, 0, true, 2, list, &n), 0);
    ck_assert_uint_eq(n, 1);
    ck_assert(list[0].damage == DAMAGE_FOUND && list[0].place == block.place);
    ck_assert_int_eq(block_store_get_variables(store, 3, 1, &value), 0);
    ck_assert_uint_eq(value, 77);
    ck_assert_int_eq(fixture_check(store, &key, 0, 50000), -EBADMSG);
    ck_assert_int_eq(fixture_put(store, &key, 0, 50000), 0);
    ck_assert_int_eq(block_store_walk(store, 0, true, 2, list, &n), 0);
    ck_assert_uint_eq(n, 0);
    ck_assert_int_eq(fixture_check(store, &key, 0, 50000), 0);
    ck_assert_int_eq(block_store_reclaim(store), 0);
    ck_assert_int_eq(block_store_check(store, &block), -ENOENT);
    block_store_close(store);

    fixture_lose_index();
    store = fixture_open();
    ck_assert_int_eq(block_store_get_variables(store, 3, 1, &value), 0);
    ck_assert_uint_eq(value, 0);
    block_store_close(store);
}
END_TEST

START_TEST(damage_that_a_reader_tells_of_is_remembered_if_it_is_so)
{
    struct block_store *store = fixture_open();
    struct block_key key = fixture_key(1, 0, 0);
    struct block_key none = fixture_key(2, 0, 0);
    struct block_info block;
    struct block_info list[2];
    size_t n;

    ck_assert_int_eq(fixture_put(store, &key, 0, 50000), 0);
    ck_assert_int_eq(block_store_verify(store, &key), 0);
    ck_assert_int_eq(block_store_verify(store, &none), -ENOENT);
    ck_assert_int_eq(block_store_sync(store), 0);
    ck_assert_int_eq(block_store_walk(store, 0, true, 2, list, &n), 0);
    ck_assert_uint_eq(n, 0);
    block = info_of(store, &key);
    harm(&block);
    ck_assert_int_eq(block_store_verify(store, &key), -EBADMSG);
    ck_assert_int_eq(block_store_walk(store, 0, true, 2, list, &n), 0);
    ck_assert_uint_eq(n, 1);
    block_store_close(store);
}
END_TEST

/* ------------------------------------------------------------- compaction */

/* Many small blocks of four objects in turn, three of which are deleted. */
static void leave_a_quarter(struct block_store *store)
{
    const struct object_id dead[3] = { { 7, 1 }, { 7, 2 }, { 7, 3 } };
    struct block_key last = fixture_key(9, 0, 0);
    uint64_t n;

    for (uint32_t i = 0; i < N_MANY; i++) {
        struct block_key key = fixture_key(1 + i % 4, i, 0);

        ck_assert_int_eq(fixture_put(store, &key, 0, SMALL), 0);
    }
    ck_assert_int_eq(fixture_put(store, &last, 0, 1 << 20), 0);
    ck_assert_int_eq(block_store_delete_objects(store, dead, 3, &n), 0);
    ck_assert_uint_eq(n, N_MANY / 4 * 3);
    ck_assert_int_eq(block_store_reclaim(store), 0);
    ck_assert_int_eq(block_store_sync(store), 0);
}

static void check_quarter(struct block_store *store)
{
    for (uint32_t i = 0; i < N_MANY; i++) {
        struct block_key key = fixture_key(1 + i % 4, i, 0);

        ck_assert_int_eq(fixture_check(store, &key, 0, SMALL),
                         i % 4 == 3 ? 0 : -ENOENT);
    }
}

static void compact_all(struct block_store *store)
{
    uint64_t bytes;

    do {
        ck_assert_int_eq(block_store_compact(store, &bytes), 0);
    } while (bytes > 0);
    ck_assert_int_eq(block_store_reclaim(store), 0);
}

START_TEST(space_of_small_blocks_comes_back)
{
    uint64_t live = N_MANY / 4 * record_size(SMALL) + record_size(1 << 20);
    struct block_store *store;

    fixture_options.segment_size = 2 << 20;
    store = fixture_open();
    leave_a_quarter(store);
    ck_assert_uint_gt(fixture_disk_usage(), 2 * live);
    compact_all(store);
    ck_assert_int_eq(block_store_sync(store), 0);
    ck_assert_uint_lt(fixture_disk_usage(), 2 * live);
    check_quarter(store);
    block_store_close(store);
    fixture_lose_index();
    store = fixture_open();
    check_quarter(store);
    block_store_close(store);
}
END_TEST

START_TEST(last_segment_is_compacted_at_rest_and_only_once)
{
    uint64_t live = N_MANY / 4 * record_size(SMALL) + record_size(1 << 20);
    struct block_store *store = fixture_open();
    uint64_t moved = 0;
    uint64_t bytes;

    leave_a_quarter(store);
    compact_all(store);
    ck_assert_uint_gt(fixture_disk_usage(), 2 * live);
    do {
        ck_assert_int_eq(block_compact_at_rest(store, &bytes), 0);
        ck_assert_int_eq(block_store_reclaim(store), 0);
        moved += bytes;
        ck_assert_uint_le(moved, live);
    } while (bytes > 0);
    ck_assert_uint_lt(fixture_disk_usage(), live + live / 10);
    block_store_close(store);
    fixture_lose_index();
    store = fixture_open();
    check_quarter(store);
    block_store_close(store);
}
END_TEST

/* The copies cannot be synced: the old blocks must not have been erased. */
START_TEST(compaction_that_cannot_sync_loses_nothing)
{
    struct fault_disk fault;
    struct block_store *store;
    uint64_t number;
    uint64_t bytes;
    char path[128];

    fault_disk_init(&fault);
    fixture_options.segment_size = 2 << 20;
    fixture_options.disk = &fault.disk;
    store = fixture_open();
    leave_a_quarter(store);
    number = store->set.last_number;
    fault.fail_sync_in = 1;
    ck_assert_int_eq(block_store_compact(store, &bytes), -EIO);
    ck_assert_uint_gt(bytes, 0);
    check_quarter(store);
    block_store_close(store);
    /* As if the disk had never seen what was written since. */
    for (unsigned i = 0; fixture_segment(i, path); i++) {
        const char *name = strrchr(path, '/') + 1;

        if (strtoull(name, NULL, 16) > number) {
            ck_assert_int_eq(unlink(path), 0);
            i--;
        }
    }
    fixture_options.disk = NULL;
    store = fixture_open();
    check_quarter(store);
    block_store_close(store);
}
END_TEST

START_TEST(damaged_blocks_stay_and_do_not_stop_compaction)
{
    struct block_key key = fixture_key(4, 3, 0);
    struct block_store *store;
    struct block_info block;
    struct block_info list[2];
    size_t n;

    fixture_options.segment_size = 2 << 20;
    store = fixture_open();
    leave_a_quarter(store);
    block = info_of(store, &key);
    harm(&block);
    compact_all(store);
    ck_assert_int_eq(block_store_walk(store, 0, true, 2, list, &n), 0);
    ck_assert_uint_eq(n, 1);
    ck_assert_uint_eq(list[0].place, block.place);
    ck_assert_int_eq(fixture_put(store, &key, 0, SMALL), 0);
    compact_all(store);
    check_quarter(store);
    block_store_close(store);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("block_care");
    TCase *tcase = tcase_create("block_care");

    tcase_add_checked_fixture(tcase, fixture_setup, fixture_teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, deleted_block_stays_gone_its_siblings_stay, 0,
                        4);
    tcase_add_test(tcase, block_put_again_after_its_deletion_stays);
    tcase_add_test(tcase,
                   removal_does_not_touch_another_segment_of_that_number);
    tcase_add_test(tcase, tombstone_next_to_an_erased_block_is_left_whole);
    tcase_add_test(tcase,
                   damage_is_found_and_remembered_until_the_block_is_put_again);
    tcase_add_test(tcase,
                   damage_that_a_reader_tells_of_is_remembered_if_it_is_so);
    tcase_add_test(tcase, space_of_small_blocks_comes_back);
    tcase_add_test(tcase, last_segment_is_compacted_at_rest_and_only_once);
    tcase_add_test(tcase, compaction_that_cannot_sync_loses_nothing);
    tcase_add_test(tcase, damaged_blocks_stay_and_do_not_stop_compaction);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

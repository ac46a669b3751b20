/* Concurrent writers get runs, and the store's guarantees hold with them. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include <check.h>

#include "storaged/block/block_state.h"
#include "storaged/block/index_tx.h"
#include "tests/lib/block_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned LENGTH = 256u << 10;
constexpr unsigned LARGE_LENGTH = 600000;

/* Objects 1..`n_objects` take turns to put the stripes from..end-1. */
static void put_together(struct block_store *store,
                         uint32_t n_objects,
                         uint32_t from,
                         uint32_t end)
{
    for (uint32_t i = from * n_objects; i < end * n_objects; i++) {
        struct block_key key = fixture_key(1 + i % n_objects, i / n_objects, 0);

        ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), 0);
    }
}

static void check_object(struct block_store *store,
                         uint64_t serial,
                         uint32_t n_stripes,
                         int expected)
{
    for (uint32_t i = 0; i < n_stripes; i++) {
        struct block_key key = fixture_key(serial, i, 0);

        ck_assert_int_eq(fixture_check(store, &key, 0, LENGTH), expected);
    }
}

/* `stripe` is not 0. */
static struct block_info info_of(struct block_store *store,
                                 uint64_t serial,
                                 uint32_t stripe)
{
    struct block_key after = fixture_key(serial, stripe - 1, 0);
    struct block_info info;
    size_t n;

    ck_assert_int_eq(block_store_list(store, &after, 1, &info, &n), 0);
    ck_assert_uint_eq(n, 1);
    return info;
}

START_TEST(the_blocks_of_an_object_stay_together)
{
    struct block_store *store = fixture_open();
    uint32_t n_objects = _i == 0 ? 1 : 4;
    unsigned n_seeks = 0;

    put_together(store, n_objects, 0, 24);
    for (uint32_t i = 2; i < 24; i++) {
        n_seeks +=
            info_of(store, 1, i).place - info_of(store, 1, i - 1).place !=
            record_size(LENGTH) / RECORD_ALIGN;
    }
    ck_assert_uint_le(n_seeks, n_objects == 1 ? 0 : 3);
    block_store_close(store);
}
END_TEST

START_TEST(the_objects_of_a_stream_stay_together)
{
    static uint8_t bytes[LENGTH];
    struct block_store *store = fixture_open();
    const struct iovec iov = { bytes, LENGTH };
    uint32_t checksums[RECORD_UNITS_MAX];

    checksum_compute(bytes, LENGTH, checksums);
    for (uint32_t i = 0; i < 16; i++) {
        const struct block_payload payload = { &iov, 1, LENGTH, checksums,
                                               1 + i % 2 };
        struct block_key key =
            fixture_key(payload.stream + i / 8 * 2UL, i / 2 % 4, 0);

        ck_assert_int_eq(block_store_put(store, &key, &payload), 0);
    }
    ck_assert_uint_eq(info_of(store, 3, 3).place - info_of(store, 1, 3).place,
                      4 * record_size(LENGTH) / RECORD_ALIGN);
    block_store_close(store);
}
END_TEST

START_TEST(a_clean_restart_with_open_runs_loses_nothing)
{
    struct block_store *store;
    struct block_history history;
    uint64_t instance;

    fixture_options.segment_size = 12u << 20;
    store = fixture_open();
    instance = block_store_instance(store);
    put_together(store, 4, 0, 6);
    block_store_close(store);
    store = fixture_open();
    block_store_get_history(store, &history);
    ck_assert_uint_eq(block_store_previous_instance(store), instance);
    ck_assert_uint_eq(history.intact_end, history.log_end);
    block_store_close(store);
}
END_TEST

/* The last puts are below records that are synced and indexed. */
static void put_below_the_end(struct block_store *store, int)
{
    struct object_id deleted = fixture_key(2, 0, 0).object;
    uint64_t n;

    put_together(store, 4, 0, 6);
    ck_assert_int_eq(block_store_delete_objects(store, &deleted, 1, &n), 0);
    ck_assert_int_eq(block_store_sync(store), 0);
    ck_assert_int_eq(index_tx_flush(store), 0);
    worker_stop(&store->flusher.worker);
    put_together(store, 1, 6, 8);
}

START_TEST(a_crash_loses_no_block_of_an_open_run)
{
    struct block_store *store;

    fixture_options.segment_size = _i % 2 == 0 ? 0 : 12u << 20;
    (void)fixture_run_and_kill(put_below_the_end, nullptr, 0);
    if (_i >= 2) {
        fixture_lose_index();
    }
    store = fixture_open();
    check_object(store, 1, 8, 0);
    check_object(store, 2, 6, -ENOENT);
    check_object(store, 3, 6, 0);
    check_object(store, 4, 6, 0);
    block_store_close(store);
}
END_TEST

/* The tombstone is in a later segment than the open runs. */
static void delete_without_erasing(struct block_store *store, int)
{
    struct object_id deleted = fixture_key(2, 0, 0).object;
    uint64_t n;

    worker_stop(&store->eraser.worker);
    put_together(store, 2, 0, 6);
    for (uint64_t serial = 3; store->set.last_number == 1; serial++) {
        struct block_key key = fixture_key(serial, 0, 0);

        ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), 0);
    }
    ck_assert_int_eq(block_store_delete_objects(store, &deleted, 1, &n), 0);
    ck_assert_int_eq(block_store_sync(store), 0);
    ck_assert_int_eq(index_tx_flush(store), 0);
}

START_TEST(a_crash_revives_no_block_above_an_open_run)
{
    struct block_store *store;

    fixture_options.segment_size = 12u << 20;
    (void)fixture_run_and_kill(delete_without_erasing, nullptr, 0);
    store = fixture_open();
    check_object(store, 2, 6, -ENOENT);
    block_store_close(store);
}
END_TEST

/* Every third block is buffered, and the others are direct however slow. */
static void put_both_ways(struct block_store *store, int)
{
    static uint8_t bytes[LARGE_LENGTH];
    uint32_t checksums[RECORD_UNITS_MAX];
    struct iovec iov[2] = { { bytes, 5 }, { bytes + 5, sizeof bytes - 5 } };
    const struct block_payload payload = { iov, 2, sizeof bytes, checksums, 0 };

    for (uint32_t i = 0; i < 24; i++) {
        struct block_key key = fixture_key(1 + i % 2, i / 2, 0);

        fixture_fill(&key, 0, sizeof bytes, bytes);
        checksum_compute(bytes, sizeof bytes, checksums);
        store->direct.paused_until_ms = i % 3 == 0 ? INT64_MAX : 0;
        ck_assert_int_eq(block_store_put_direct(store, &key, &payload), 0);
    }
}

START_TEST(direct_and_buffered_puts_share_a_segment)
{
    struct block_store *store;

    fixture_options.segment_size = 12u << 20;
    (void)fixture_run_and_kill(put_both_ways, nullptr, 0);
    if (_i == 1) {
        fixture_lose_index();
    }
    store = fixture_open();
    ck_assert(!store->has_lost_blocks);
    ck_assert_uint_eq(place_offset(info_of(store, 1, 2).place) % 4096, 0);
    for (uint32_t i = 0; i < 24; i++) {
        struct block_key key = fixture_key(1 + i % 2, i / 2, 0);

        ck_assert_int_eq(fixture_check(store, &key, 0, LARGE_LENGTH), 0);
    }
    block_store_close(store);
}
END_TEST

START_TEST(writes_are_direct_only_while_the_disk_is_fast)
{
    struct direct_io direct = { 0 };

    direct_io_note_write(&direct, 1u << 20, 500000, 0);
    direct_io_note_write(&direct, 1u << 20, 900000000, 0);
    ck_assert(direct.is_disk_fast && direct.paused_until_ms == 0);
    for (int i = 0; i < 20; i++) {
        direct_io_note_write(&direct, 1u << 20, 13000000, 0);
    }
    ck_assert(!direct.is_disk_fast && direct.paused_until_ms > 0);
}
END_TEST

START_TEST(only_a_fast_disk_is_excused_for_writes_that_meet_a_sync)
{
    struct direct_io direct = { 0 };
    bool is_fast = _i == 0;

    if (is_fast) {
        direct_io_note_write(&direct, 1u << 20, 500000, 0);
    }
    for (uint64_t i = 0; i < 20; i++) {
        direct_io_begin_sync(&direct);
        direct_io_note_write(&direct, 1u << 20, 13000000, i);
        direct_io_end_sync(&direct);
        direct_io_note_write(&direct, 1u << 20, 13000000, i);
    }
    ck_assert_int_eq(direct.paused_until_ms == 0, is_fast);
    for (int i = 0; i < 20; i++) {
        direct_io_note_write(&direct, 1u << 20, 13000000, 20);
    }
    ck_assert(!direct.is_disk_fast && direct.paused_until_ms > 0);
}
END_TEST

START_TEST(the_next_place_separates_past_and_future_puts)
{
    struct block_store *store = fixture_open();
    uint64_t place;

    put_together(store, 2, 0, 6);
    place = block_store_next_place(store);
    put_together(store, 2, 6, 7);
    ck_assert_uint_lt(info_of(store, 2, 5).place, place);
    ck_assert_uint_ge(info_of(store, 1, 6).place, place);
    block_store_close(store);
}
END_TEST

/* The put of stripe `_i` fails before a run, at its start, or within it. */
START_TEST(a_failed_put_harms_no_run)
{
    struct block_key key = fixture_key(1, (uint32_t)_i, 0);
    struct block_history history;
    struct block_store *store;
    struct fault_disk disk;

    fault_disk_init(&disk);
    fixture_options.disk = &disk.disk;
    store = fixture_open();
    put_together(store, 2, 0, key.stripe);
    disk.write_error = -ENOSPC;
    disk.fail_write_in = 1;
    ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), -ENOSPC);
    block_store_close(store);
    store = fixture_open();
    block_store_get_history(store, &history);
    ck_assert_uint_eq(history.intact_end, history.log_end);
    ck_assert_int_eq(fixture_check(store, &key, 0, LENGTH), -ENOENT);
    check_object(store, 1, key.stripe, 0);
    check_object(store, 2, key.stripe, 0);
    block_store_close(store);
}
END_TEST

START_TEST(beside_streams_a_new_object_gets_a_run_at_once)
{
    struct object_runs runs = { .last_size = 0 };
    struct object_run fresh = { .n_bytes = 0 };

    for (uint32_t i = 0; i < 6; i++) {
        ck_assert_int_eq(object_runs_plan(&runs, &fresh, LENGTH, 1) > LENGTH,
                         i >= 3);
        runs.entries[i] =
            (struct object_run){ .had_run = true, .n_records = i < 3 ? 9 : 1 };
    }
    ck_assert_uint_eq(object_runs_plan(&runs, &fresh, LENGTH, 1), LENGTH);
}
END_TEST

START_TEST(a_run_fits_the_size_of_the_last_object)
{
    static struct object_runs runs;
    struct object_id id = { 1, 1 };
    struct object_run *run = object_runs_get(&runs, &id, LENGTH);

    run->n_bytes = 6 * (uint64_t)LENGTH;
    run->had_run = true;
    runs.last_size = run->n_bytes;
    ck_assert(!object_run_has_expired(run, 1));
    ck_assert(object_run_has_expired(run, 60000));
    object_runs_forget_idle(&runs, 60000);
    run = object_runs_get(&runs, &id, LENGTH);
    ck_assert_uint_eq(object_runs_plan(&runs, run, LENGTH, 1), LENGTH);
    run->n_bytes = 4 * (uint64_t)LENGTH;
    ck_assert_uint_eq(object_runs_plan(&runs, run, LENGTH, 1) / LENGTH, 2);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("block_runs");
    TCase *tcase = tcase_create("block_runs");

    tcase_add_checked_fixture(tcase, fixture_setup, fixture_teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, the_blocks_of_an_object_stay_together, 0, 2);
    tcase_add_test(tcase, the_objects_of_a_stream_stay_together);
    tcase_add_test(tcase, a_clean_restart_with_open_runs_loses_nothing);
    tcase_add_loop_test(tcase, a_crash_loses_no_block_of_an_open_run, 0, 4);
    tcase_add_test(tcase, a_crash_revives_no_block_above_an_open_run);
    tcase_add_loop_test(tcase, direct_and_buffered_puts_share_a_segment, 0, 2);
    tcase_add_test(tcase, writes_are_direct_only_while_the_disk_is_fast);
    tcase_add_loop_test(
        tcase, only_a_fast_disk_is_excused_for_writes_that_meet_a_sync, 0, 2);
    tcase_add_test(tcase, the_next_place_separates_past_and_future_puts);
    tcase_add_loop_test(tcase, a_failed_put_harms_no_run, 1, 6);
    tcase_add_test(tcase, beside_streams_a_new_object_gets_a_run_at_once);
    tcase_add_test(tcase, a_run_fits_the_size_of_the_last_object);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

/* Only the segments that a rebuild verifies may have unsynced records. */
#include <errno.h>
#include <time.h>

#include <check.h>

#include "storaged/block/block_state.h"
#include "tests/lib/block_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned LENGTH = 65536;

static struct fault_disk fault;
static struct block_store *store;

/* Without the flusher, only the tests and their puts sync. */
static void setup(void)
{
    fixture_setup();
    fault_disk_init(&fault);
    fixture_options.disk = &fault.disk;
    fixture_options.segment_size = 4 << 20;
    store = fixture_open();
    worker_stop(&store->flusher.worker);
}

static void teardown(void)
{
    block_store_close(store);
    fixture_teardown();
}

static int put(uint64_t serial)
{
    static uint32_t stripe;
    const struct block_key key = fixture_key(serial, stripe++, 0);

    return fixture_put(store, &key, 0, LENGTH);
}

/* Put blocks until `n` segments exist, or a put fails. */
static int fill_segments(size_t n)
{
    int rc = 0;

    while (rc == 0 && store->set.n_segments < n) {
        rc = put(1);
    }
    return rc;
}

static void *sync_store(void *ret_rc)
{
    *(int *)ret_rc = block_store_sync(store);
    return nullptr;
}

static void *reserve_segment(void *ret_rc)
{
    static struct reservation reservation;

    *(int *)ret_rc = segment_set_reserve(
        &store->set, nullptr, 0, store->set.size_max, false, &reservation);
    return nullptr;
}

START_TEST(a_sync_is_due_before_puts_must_wait_for_it)
{
    ck_assert_int_eq(fill_segments(LAG_SEGMENTS_MAX), 0);
    ck_assert(!block_store_is_sync_due(store));
    ck_assert_int_eq(fill_segments(LAG_SEGMENTS_MAX + 1), 0);
    ck_assert(block_store_is_sync_due(store));
    ck_assert_int_eq(block_store_sync(store), 0);
    ck_assert(!block_store_is_sync_due(store));
}
END_TEST

/* The first run has a sync that succeeds, and the second one that fails. */
START_TEST(a_put_syncs_before_it_begins_a_further_segment)
{
    int n_syncs;

    ck_assert_int_eq(fill_segments(RECENT_SEGMENTS), 0);
    n_syncs = fault.n_syncs;
    fault.fail_sync_in = _i;
    ck_assert_int_eq(fill_segments(RECENT_SEGMENTS + 1), _i == 0 ? 0 : -EIO);
    ck_assert_int_gt(fault.n_syncs, n_syncs);
    ck_assert_uint_eq(store->set.n_segments, RECENT_SEGMENTS + 1 - _i);
}
END_TEST

START_TEST(a_sync_that_has_not_ended_allows_no_further_segment)
{
    pthread_t syncer;
    int sync_rc = 1;
    int rc = 1;

    ck_assert_int_eq(fill_segments(RECENT_SEGMENTS), 0);
    fault_disk_hold_syncs(&fault);
    ck_assert_int_eq(pthread_create(&syncer, nullptr, sync_store, &sync_rc), 0);
    fault_disk_await_held(&fault);
    (void)reserve_segment(&rc);
    ck_assert_int_eq(rc, -ERESTART);
    fault_disk_release(&fault);
    ck_assert_int_eq(pthread_join(syncer, nullptr), 0);
    ck_assert_int_eq(sync_rc, 0);
    ck_assert_int_eq(fill_segments(RECENT_SEGMENTS + 1), 0);
}
END_TEST

START_TEST(a_write_that_has_not_ended_allows_no_further_segment)
{
    struct reservation stalled;
    struct timespec until;
    pthread_t writer;
    int rc = 1;

    ck_assert_int_eq(
        segment_set_reserve(&store->set, nullptr, 0, LENGTH, false, &stalled),
        0);
    ck_assert_int_eq(fill_segments(RECENT_SEGMENTS), 0);
    ck_assert_int_eq(block_store_sync(store), 0);
    ck_assert_int_eq(pthread_create(&writer, nullptr, reserve_segment, &rc), 0);
    ck_assert_int_eq(clock_gettime(CLOCK_REALTIME, &until), 0);
    until.tv_sec++;
    ck_assert_int_eq(pthread_timedjoin_np(writer, nullptr, &until), ETIMEDOUT);
    (void)segment_set_complete(&store->set, &stalled, false);
    ck_assert_int_eq(pthread_join(writer, nullptr), 0);
    ck_assert_int_eq(rc, -ERESTART);
}
END_TEST

START_TEST(a_run_in_an_old_segment_takes_no_further_block)
{
    const struct segment *first;

    ck_assert_int_eq(put(2), 0);
    first = segment_set_find(&store->set, 1);
    for (uint64_t other = 3; first->n_runs == 0; other++) {
        ck_assert_uint_eq(store->set.n_segments, 1);
        ck_assert_int_eq(put(other), 0);
        ck_assert_int_eq(put(2), 0);
    }
    ck_assert_int_eq(fill_segments(LAG_SEGMENTS_MAX + 1), 0);
    ck_assert_int_eq(block_store_sync(store), 0);
    ck_assert_uint_eq(first->n_runs, 1);
    ck_assert_int_eq(put(2), 0);
    ck_assert_uint_gt(store->set.first_unsynced, LAG_SEGMENTS_MAX);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("block_unsynced");
    TCase *tcase = tcase_create("block_unsynced");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, a_sync_is_due_before_puts_must_wait_for_it);
    tcase_add_loop_test(tcase, a_put_syncs_before_it_begins_a_further_segment,
                        0, 2);
    tcase_add_test(tcase, a_sync_that_has_not_ended_allows_no_further_segment);
    tcase_add_test(tcase, a_write_that_has_not_ended_allows_no_further_segment);
    tcase_add_test(tcase, a_run_in_an_old_segment_takes_no_further_block);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

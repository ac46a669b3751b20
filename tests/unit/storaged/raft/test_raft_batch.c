/* A leader of five batches entries for the followers that commits do not wait
 * for. The simulations run with batching under faults. */
#include <string.h>

#include <check.h>

#include "tests/lib/group_world.h"
#include "tests/run_suite.h"

constexpr unsigned BATCH_MS = 20;

/* The followers that reply first, and the others. */
constexpr unsigned FAST_1 = 12;
constexpr unsigned FAST_2 = 13;
constexpr unsigned SLOW_1 = 14;
constexpr unsigned SLOW_2 = 15;

struct traffic {
    size_t n_messages;
    size_t n_entries;
};

static struct traffic sent_to(uint64_t replica)
{
    struct traffic traffic = { 0, 0 };

    for (size_t i = 0; i < got.n_sent; i++) {
        if (got.sent[i]->to == replica &&
            got.sent[i]->body_case ==
                GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES) {
            traffic.n_messages++;
            traffic.n_entries += got.sent[i]->append_entries->n_entry;
        }
    }
    return traffic;
}

static void assert_sent(uint64_t replica, size_t n_messages, size_t n_entries)
{
    ck_assert_uint_eq(sent_to(replica).n_messages, n_messages);
    ck_assert_uint_eq(sent_to(replica).n_entries, n_entries);
}

static uint64_t submit_stored(void)
{
    uint64_t index;

    ck_assert_int_eq(submit(&index), 0);
    persist();
    return index;
}

static void commit_with(uint64_t first, uint64_t second)
{
    uint64_t index = submit_stored();

    acknowledge(first, index);
    acknowledge(second, index);
    ck_assert_uint_eq(got.applied, index);
}

static void acknowledge_all(void)
{
    for (uint64_t replica = FAST_1; replica <= SLOW_2; replica++) {
        acknowledge(replica, status().last);
    }
}

/* All followers have just received and stored the whole log. */
static void setup_leader(void)
{
    setup();
    config.batch_ms = BATCH_MS;
    config.heartbeat_ms = 100;
    bootstrap(5);
    elect();
    persist();
    acknowledge_all();
    (void)submit_stored();
    acknowledge_all();
    forget_sent();
}

START_TEST(a_stream_reaches_only_a_majority_entry_by_entry)
{
    for (unsigned i = 0; i < 10; i++) {
        commit_with(FAST_1, FAST_2);
        now++;
    }
    assert_sent(FAST_1, 10, 10);
    assert_sent(FAST_2, 10, 10);
    assert_sent(SLOW_1, 0, 0);
    now += BATCH_MS - 10;
    commit_with(FAST_1, FAST_2);
    assert_sent(SLOW_1, 1, 11);
    assert_sent(SLOW_2, 1, 11);
}
END_TEST

START_TEST(an_isolated_entry_goes_to_all_at_once)
{
    now += BATCH_MS;
    (void)submit_stored();
    assert_sent(FAST_1, 1, 1);
    assert_sent(SLOW_1, 1, 1);
    ck_assert_uint_eq(raft_group_batch_due_ms(group), UINT64_MAX);
}
END_TEST

START_TEST(the_end_of_a_stream_follows_with_its_commit_index)
{
    uint64_t began_ms = now;

    commit_with(FAST_1, FAST_2);
    commit_with(FAST_1, FAST_2);
    forget_sent();
    wait_for_timeout();
    ck_assert_uint_eq(now, began_ms + 2 * (uint64_t)BATCH_MS);
    assert_sent(FAST_1, 0, 0);
    assert_sent(SLOW_1, 1, 2);
    ck_assert_uint_eq(got.sent[0]->append_entries->leader_commit, got.applied);
}
END_TEST

START_TEST(a_stalled_follower_delays_only_one_commit)
{
    uint64_t began_ms = now;
    uint64_t index = submit_stored();

    acknowledge(FAST_1, index);
    assert_sent(SLOW_1, 0, 0);
    wait_for_timeout();
    ck_assert_uint_eq(now, began_ms + BATCH_MS / 2);
    assert_sent(SLOW_1, 1, 1);
    acknowledge(SLOW_1, index);
    ck_assert_uint_eq(got.applied, index);

    forget_sent();
    commit_with(FAST_1, SLOW_1);
    assert_sent(SLOW_1, 1, 1);
    assert_sent(SLOW_2, 0, 0);
}
END_TEST

START_TEST(a_leader_with_a_slow_disk_uses_one_more_follower)
{
    uint64_t index;

    now += BATCH_MS;
    ck_assert_int_eq(submit(&index), 0);
    acknowledge_all();
    forget_sent();
    ck_assert_int_eq(submit(&index), 0);
    assert_sent(FAST_2, 1, 1);
    assert_sent(SLOW_1, 1, 1);
    assert_sent(SLOW_2, 0, 0);
}
END_TEST

START_TEST(a_batch_is_bounded_in_entries_and_bytes)
{
    struct buf *data = buf_new(1u << 20);
    uint64_t index;
    uint64_t term;

    for (unsigned i = 0; i < 20; i++) {
        commit_with(FAST_1, FAST_2);
    }
    assert_sent(SLOW_1, 1, 16);
    memset(data->data, 1, data->size);
    ck_assert_int_eq(raft_group_submit(group, now, data, &index, &term), 0);
    buf_unref(data);
    ck_assert_uint_eq(sent_to(SLOW_1).n_entries, 21);
}
END_TEST

START_TEST(a_batch_is_sent_before_its_entries_are_trimmed)
{
    for (unsigned i = 0; i < 6; i++) {
        commit_with(FAST_1, FAST_2);
    }
    ck_assert_int_eq(raft_group_snapshot(group, now, got.applied), 0);
    assert_sent(SLOW_1, 1, 6);
}
END_TEST

START_TEST(a_transfer_does_not_wait_for_a_batch)
{
    commit_with(FAST_1, FAST_2);
    ck_assert_int_eq(raft_group_transfer(group, now, SLOW_1), 0);
    assert_sent(SLOW_1, 1, 1);
}
END_TEST

START_TEST(a_deposed_leader_drops_its_batches)
{
    uint64_t term = status().term;
    uint64_t index = submit_stored();

    forget_sent();
    append(SLOW_1, (struct append){ term + 1, index - 1, term, 0 }, "n");
    persist();
    ck_assert_uint_eq(raft_group_batch_due_ms(group), UINT64_MAX);
    ck_assert(!has_sent(GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("raft_batch");
    TCase *tcase = tcase_create("raft_batch");

    tcase_add_checked_fixture(tcase, setup_leader, teardown);
    tcase_add_test(tcase, a_stream_reaches_only_a_majority_entry_by_entry);
    tcase_add_test(tcase, an_isolated_entry_goes_to_all_at_once);
    tcase_add_test(tcase, the_end_of_a_stream_follows_with_its_commit_index);
    tcase_add_test(tcase, a_stalled_follower_delays_only_one_commit);
    tcase_add_test(tcase, a_leader_with_a_slow_disk_uses_one_more_follower);
    tcase_add_test(tcase, a_batch_is_bounded_in_entries_and_bytes);
    tcase_add_test(tcase, a_batch_is_sent_before_its_entries_are_trimmed);
    tcase_add_test(tcase, a_transfer_does_not_wait_for_a_batch);
    tcase_add_test(tcase, a_deposed_leader_drops_its_batches);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

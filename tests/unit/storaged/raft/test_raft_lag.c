/* The leader keeps its log for a follower that installs a snapshot. The test
 * plays both followers: FAST has every entry, SLOW is far behind. */
#include <errno.h>

#include <check.h>

#include "tests/lib/group_world.h"
#include "tests/run_suite.h"

constexpr unsigned FAST = 12;
constexpr unsigned SLOW = 13;

/* Commit `n` entries with FAST, which takes `ms`. Returns the last index. */
static uint64_t commit(unsigned n, uint64_t ms)
{
    uint64_t index = 0;

    now += ms;
    for (unsigned i = 0; i < n; i++) {
        forget_sent();
        ck_assert_int_eq(submit(&index), 0);
        persist();
        acknowledge(FAST, index);
    }
    return index;
}

/* Lead, trim the log, and offer SLOW a snapshot. Returns its index. */
static uint64_t offer(void)
{
    uint64_t index;

    config.retained_bytes = 1000;
    lead();
    index = commit(10, 0);
    ck_assert_int_eq(raft_group_snapshot(group, now, index), 0);
    for (int i = 0; !has_sent(GABION__RAFT_MESSAGE__BODY_INSTALL_SNAPSHOT);
         i++) {
        ck_assert_int_lt(i, 10);
        now += 100;
        acknowledge(FAST, index);
        acknowledge(SLOW, 0);
        ck_assert_int_eq(raft_group_tick(group, now), 0);
    }
    return index;
}

START_TEST(the_log_is_kept_until_the_follower_has_caught_up)
{
    uint64_t installed = offer();
    uint64_t index = 0;

    for (int i = 0; i < 3; i++) { /* the copy takes a minute */
        index = commit(10, 20000);
        acknowledge(SLOW, 0);
        ck_assert_int_eq(raft_group_snapshot(group, now, index), -EBUSY);
    }
    acknowledge(SLOW, installed);
    ck_assert_int_eq(raft_group_snapshot(group, now, index), 0);
    ck_assert_uint_eq(status().first, installed);

    index = commit(10, 0);
    acknowledge(SLOW, installed + 15);
    ck_assert_int_eq(raft_group_snapshot(group, now, index), 0);
    ck_assert_uint_eq(status().first, installed + 15);

    acknowledge(SLOW, index);
    index = commit(10, 0);
    ck_assert_int_eq(raft_group_snapshot(group, now, index), 0);
    ck_assert_uint_eq(status().first, index - config.trailing + 1);
}
END_TEST

START_TEST(the_log_is_not_kept_for_a_dead_follower)
{
    uint64_t index;

    (void)offer();
    index = commit(10, 60000);
    ck_assert_int_eq(raft_group_snapshot(group, now, index), 0);
    ck_assert_uint_eq(status().first, index - config.trailing + 1);
}
END_TEST

START_TEST(the_log_is_not_kept_beyond_the_bound)
{
    uint64_t index;

    (void)offer();
    index = commit(200, 0);
    acknowledge(SLOW, 0);
    ck_assert_uint_ge(status().log_bytes, config.retained_bytes);
    ck_assert_int_eq(raft_group_snapshot(group, now, index), 0);
    ck_assert_uint_eq(status().first, index - config.trailing + 1);
}
END_TEST

START_TEST(a_follower_that_lacks_old_entries_is_reported)
{
    uint64_t index;

    lead();
    (void)commit(1, 5000);
    (void)commit(1, 4000);
    ck_assert_uint_eq(status().behind, 0);
    (void)commit(1, 5000);
    index = commit(1, 5000);
    ck_assert_uint_eq(status().behind, 1u << (SLOW - SELF));
    acknowledge(SLOW, index);
    ck_assert_uint_eq(status().behind, 0);
}
END_TEST

START_TEST(a_short_log_is_kept_only_for_a_follower_that_keeps_up)
{
    uint64_t matched;
    uint64_t index;

    config.trailing = 100;
    lead();
    matched = commit(10, 0);
    acknowledge(SLOW, matched);
    index = commit(10, 0);
    ck_assert_int_eq(raft_group_shorten(group, now, index, 1), 0);
    ck_assert_uint_eq(status().first, matched);

    (void)commit(1, 5000);
    index = commit(1, 5000);
    ck_assert_int_eq(raft_group_shorten(group, now, index, 1), 0);
    ck_assert_uint_eq(status().first, index);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("raft_lag");
    TCase *tcase = tcase_create("raft_lag");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, the_log_is_kept_until_the_follower_has_caught_up);
    tcase_add_test(tcase, the_log_is_not_kept_for_a_dead_follower);
    tcase_add_test(tcase, the_log_is_not_kept_beyond_the_bound);
    tcase_add_test(tcase, a_follower_that_lacks_old_entries_is_reported);
    tcase_add_test(tcase,
                   a_short_log_is_kept_only_for_a_follower_that_keeps_up);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

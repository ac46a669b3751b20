/* The limits of snapshots, and what schedules take and keep. */
#include <errno.h>

#include <check.h>

#include "cluster/snapshot/snapshot_series.h"
#include "tests/run_suite.h"

constexpr int64_t HOUR_MS = 3600000;
constexpr int64_t DAY_MS = 24 * HOUR_MS;
constexpr int64_t FRIDAY_MS = 1798761600000; /* 2027-01-01 */

#define assert_time(time_ms, expected)                            \
    do {                                                          \
        struct snapshot_text found = snapshot_time_text(time_ms); \
        ck_assert_str_eq(found.text, expected ":00 UTC");         \
    } while (0)

static Gabion__SnapshotSchedule schedule;
static int64_t times_ms[64]; /* of the snapshots that it keeps */
static size_t n_kept;

static void setup(void)
{
    gabion__snapshot_schedule__init(&schedule);
    n_kept = 0;
}

static void take(int64_t time_ms)
{
    bool keeps[64];
    size_t n = n_kept + 1;

    ck_assert_uint_lt(n, 64);
    times_ms[n_kept] = time_ms;
    snapshot_schedule_keep(&schedule, times_ms, n, keeps);
    n_kept = 0;
    for (size_t i = 0; i < n; i++) {
        if (keeps[i]) {
            times_ms[n_kept++] = times_ms[i];
        }
    }
}

static void run_for(int64_t length_ms)
{
    ck_assert_int_eq(snapshot_schedule_check(&schedule, nullptr), 0);
    for (int64_t t = FRIDAY_MS; t <= FRIDAY_MS + length_ms;
         t = snapshot_schedule_next(&schedule, t)) {
        take(t + 250);
    }
}

START_TEST(first_snapshot_of_each_period_is_kept)
{
    schedule.every_s = 900;
    schedule.last = schedule.hourly = schedule.daily = 2;
    schedule.weekly = schedule.monthly = 2;
    run_for(76 * DAY_MS + 5 * HOUR_MS + HOUR_MS * 3 / 4);
    ck_assert_uint_eq(n_kept, 10);
    assert_time(times_ms[0], "2027-02-01 00:00");
    assert_time(times_ms[1], "2027-03-01 00:00");
    assert_time(times_ms[2], "2027-03-08 00:00");
    assert_time(times_ms[3], "2027-03-15 00:00");
    assert_time(times_ms[4], "2027-03-17 00:00");
    assert_time(times_ms[6], "2027-03-18 04:00");
    assert_time(times_ms[8], "2027-03-18 05:30");
}
END_TEST

START_TEST(step_of_the_clock_costs_one_snapshot)
{
    schedule.daily = 7;
    run_for(30 * DAY_MS);
    take(FRIDAY_MS + (_i == 0 ? 3000 : -3000) * DAY_MS);
    ck_assert_uint_eq(n_kept, 7);
    assert_time(times_ms[0], "2027-01-26 00:00");
}
END_TEST

START_TEST(schedule_that_would_reach_the_limit_is_refused)
{
    schedule.every_s = 60;
    schedule.last = SNAPSHOTS_PER_SCHEDULE_MAX - 1;
    ck_assert_int_eq(snapshot_schedule_check(&schedule, nullptr), 0);
    schedule.daily = 1;
    ck_assert_int_eq(snapshot_schedule_check(&schedule, nullptr), -EINVAL);
    schedule.last = 1;
    schedule.lock_s = 12 * 3600;
    ck_assert_int_eq(snapshot_schedule_check(&schedule, nullptr), 0);
    schedule.lock_s = 24 * 3600;
    ck_assert_int_eq(snapshot_schedule_check(&schedule, nullptr), -EINVAL);
}
END_TEST

START_TEST(lock_ends_only_by_an_agreed_time)
{
    Gabion__Snapshot snapshot;

    gabion__snapshot__init(&snapshot);
    ck_assert_int_eq(snapshot_check_delete(&snapshot, 0, nullptr), 0);
    snapshot.locked_until_ms = 1000;
    ck_assert_int_eq(snapshot_check_delete(&snapshot, 0, nullptr), -EPERM);
    ck_assert_int_eq(snapshot_check_delete(&snapshot, 999, nullptr), -EPERM);
    ck_assert_int_eq(snapshot_check_delete(&snapshot, 1000, nullptr), 0);
}
END_TEST

/* A list that has the same scheduled snapshot `n` times. */
static Gabion__ListSnapshotsReply repeat(Gabion__Snapshot *snapshot, size_t n)
{
    static Gabion__Snapshot *pointers[2 * SNAPSHOTS_MAX];

    snapshot->is_scheduled = true;
    for (size_t i = 0; i < n; i++) {
        pointers[i] = snapshot;
    }
    return (Gabion__ListSnapshotsReply){ .snapshot = pointers,
                                         .n_snapshot = n };
}

START_TEST(each_rank_has_room_when_the_lower_ones_have_none)
{
    Gabion__Snapshot one = { .n_realm = _i == 0 ? 1 : 256 };
    Gabion__ListSnapshotsReply list = repeat(&one, 4700);

    for (enum snapshot_rank rank = 0; rank <= SNAPSHOT_UNDOING; rank++) {
        ck_assert_int_eq(snapshot_check_limits(&list, rank, nullptr), 0);
        list = repeat(&one, (size_t)(4 + rank) * (_i == 0 ? 4096 : 2048));
        ck_assert_int_eq(snapshot_check_limits(&list, rank, nullptr), -EDQUOT);
    }
}
END_TEST

START_TEST(a_full_schedule_ranks_above_a_growing_one)
{
    Gabion__Snapshot one = { .created_ms = FRIDAY_MS };
    Gabion__ListSnapshotsReply list = repeat(&one, (size_t)_i);
    enum snapshot_rank rank;

    schedule.every_s = 1;
    schedule.last = 3;
    ck_assert_int_eq(snapshot_series_rank(&list, &schedule, FRIDAY_MS, &rank),
                     0);
    ck_assert_int_eq(rank, _i < 3 ? SNAPSHOT_GROWING : SNAPSHOT_REPLACING);
}
END_TEST

START_TEST(a_snapshot_with_a_wrong_date_displaces_no_other)
{
    Gabion__Snapshot all[] = { { .created_ms = FRIDAY_MS - DAY_MS },
                               { .created_ms = FRIDAY_MS },
                               { .created_ms = FRIDAY_MS + 30 * DAY_MS } };
    const Gabion__Snapshot *snapshots[] = { all, all + 1, all + 2 };
    bool keeps[] = { false, true, true };
    struct snapshot_series series = { snapshots, keeps, 3 };

    schedule.daily = 2;
    ck_assert_int_eq(
        snapshot_series_distrust(&series, &schedule, all[2].created_ms), 0);
    ck_assert(!keeps[0]);
    ck_assert_int_eq(snapshot_series_distrust(&series, &schedule, FRIDAY_MS),
                     0);
    ck_assert(keeps[0] && keeps[1] && keeps[2]);
}
END_TEST

START_TEST(shorter_rules_spare_the_present_snapshots_for_a_day)
{
    const Gabion__SnapshotSchedule *const olds[] = {
        nullptr,
        &(Gabion__SnapshotSchedule){ .every_s = 60, .last = 4 },
        &(Gabion__SnapshotSchedule){ .every_s = 61, .last = 3 },
        &(Gabion__SnapshotSchedule){ .every_s = 60, .last = 3, .monthly = 1 },
    };
    Gabion__Snapshot one = { .number = 7 };
    Gabion__ListSnapshotsReply list = repeat(&one, 1);
    Gabion__SnapshotSchedule same = { .every_s = 60, .last = 3 };

    schedule = same;
    snapshot_series_spare(&list, olds[_i], &schedule, FRIDAY_MS);
    snapshot_series_spare(&list, &schedule, &same, FRIDAY_MS + HOUR_MS);
    ck_assert(snapshot_series_is_spared(&same, &one, 0));
    ck_assert(snapshot_series_is_spared(&same, &one, FRIDAY_MS + DAY_MS - 1));
    ck_assert(!snapshot_series_is_spared(&same, &one, FRIDAY_MS + DAY_MS));
    one.number++;
    ck_assert(!snapshot_series_is_spared(&same, &one, FRIDAY_MS));
}
END_TEST

START_TEST(the_hold_of_a_reader_expires_whatever_the_clock_does)
{
    const Gabion__SnapshotReader reader = { .hold_s = 1,
                                            .keep_s = 5,
                                            .renewed_ms = 10000 };

    ck_assert(snapshot_reader_holds(&reader, 10999, false));
    ck_assert(!snapshot_reader_holds(&reader, 11000, false));
    ck_assert(snapshot_reader_holds(&reader, 14999, true));
    ck_assert(!snapshot_reader_holds(&reader, 15000, true));
    ck_assert(snapshot_reader_holds(&reader, 9500, false));
    ck_assert(!snapshot_reader_holds(&reader, 0, true));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("snapshot_rules");
    TCase *tcase = tcase_create("snapshot_rules");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, nullptr);
    tcase_add_test(tcase, first_snapshot_of_each_period_is_kept);
    tcase_add_loop_test(tcase, step_of_the_clock_costs_one_snapshot, 0, 2);
    tcase_add_test(tcase, schedule_that_would_reach_the_limit_is_refused);
    tcase_add_test(tcase, lock_ends_only_by_an_agreed_time);
    tcase_add_loop_test(tcase, each_rank_has_room_when_the_lower_ones_have_none,
                        0, 2);
    tcase_add_loop_test(tcase, a_full_schedule_ranks_above_a_growing_one, 0, 5);
    tcase_add_loop_test(
        tcase, shorter_rules_spare_the_present_snapshots_for_a_day, 0, 4);
    tcase_add_test(tcase, the_hold_of_a_reader_expires_whatever_the_clock_does);
    tcase_add_test(tcase, a_snapshot_with_a_wrong_date_displaces_no_other);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

/* The leader's states of dormant sessions, and the orphans that they keep. */
#include <errno.h>

#include <check.h>

#include "cluster/meta/session_number.h"
#include "storaged/meta/session/session_dormancy.h"
#include "tests/run_suite.h"

constexpr int64_t EXPIRY_MS = 15000;

constexpr int BEGINS = GABION__DORMANCY__DORMANCY_BEGINS;
constexpr int ENDS = GABION__DORMANCY__DORMANCY_ENDS;
constexpr int CLOSES = GABION__DORMANCY__DORMANCY_UNCHANGED;

constexpr int END = GABION__IF_DORMANT__IF_DORMANT_END;
constexpr int STAY = GABION__IF_DORMANT__IF_DORMANT_STAY;
constexpr int WAKE = GABION__IF_DORMANT__IF_DORMANT_WAKE;

static struct sessions *sessions;
static int64_t now_ms;

static int64_t test_clock(void)
{
    return now_ms;
}

static void add_mount(uint64_t id)
{
    ck_assert_int_eq(sessions_add_new(sessions, id), 0);
    sessions_allow_dormancy(sessions, id, true);
}

static void setup(void)
{
    now_ms = 1000;
    ck_assert_int_eq(sessions_new(EXPIRY_MS, test_clock, &sessions), 0);
    sessions_enable_dormancy(sessions);
    add_mount(1);
}

static void teardown(void)
{
    sessions_free(sessions);
}

static size_t n_expired(void)
{
    uint64_t ids[4];

    return sessions_expired(sessions, ids, 4);
}

static void log_change(uint64_t id, Gabion__Dormancy dormancy)
{
    struct sessions_change change;

    ck_assert_int_eq(sessions_next_change(sessions, &change), 0);
    ck_assert_uint_eq(change.id, id);
    ck_assert_int_eq(change.dormancy, dormancy);
    sessions_end_change(sessions, change, false);
}

static void expect_no_change(void)
{
    struct sessions_change change;

    ck_assert_int_eq(sessions_next_change(sessions, &change), -ENOENT);
}

static void time_out(uint64_t id, uint64_t next_orphan)
{
    now_ms += EXPIRY_MS;
    ck_assert_uint_eq(n_expired(), 0);
    sessions_note_dormant(sessions, id, next_orphan);
    log_change(id, BEGINS);
}

static void expect_end(uint64_t id)
{
    ck_assert_int_eq(sessions_refuse_heartbeat(sessions, id, WAKE), -ESTALE);
    log_change(id, CLOSES);
    ck_assert_uint_eq(n_expired(), 1);
}

START_TEST(a_session_is_served_only_after_its_waking_is_logged)
{
    time_out(1, 1);
    ck_assert_int_eq(sessions_refuse_heartbeat(sessions, 1, STAY),
                     -ERR_DORMANT);
    expect_no_change();
    ck_assert_int_eq(sessions_refuse_heartbeat(sessions, 1, WAKE),
                     -ERR_DORMANT);
    ck_assert_int_eq(sessions_touch(sessions, 1), -ESTALE);
    log_change(1, ENDS);
    now_ms += EXPIRY_MS - 1;
    ck_assert_uint_eq(n_expired(), 0);
    ck_assert(!sessions_claim(sessions, 1));
    ck_assert_int_eq(sessions_touch(sessions, 1), 0);
    expect_no_change();
}
END_TEST

START_TEST(a_claim_overtakes_the_waking)
{
    struct sessions_change waking;

    time_out(1, 1);
    ck_assert_int_eq(sessions_refuse_heartbeat(sessions, 1, WAKE),
                     -ERR_DORMANT);
    ck_assert_int_eq(sessions_next_change(sessions, &waking), 0);
    ck_assert(sessions_claim(sessions, 1));
    sessions_end_change(sessions, waking, false);
    ck_assert_int_eq(sessions_touch(sessions, 1), -ESTALE);
    expect_end(1);
}
END_TEST

START_TEST(a_dormant_session_ends)
{
    const uint64_t other = 2;

    time_out(1, 1);
    switch (_i) {
    case 0: /* a mount that cannot wake it */
        ck_assert_int_eq(sessions_refuse_heartbeat(sessions, 1, END), -ESTALE);
        break;
    case 1:
        sessions_allow_dormancy(sessions, 1, false);
        break;
    case 2:
        sessions_deny_dormancy(sessions);
        break;
    case 3:
        sessions_claim_others(sessions, &other, 1);
        break;
    default:
        now_ms += SESSIONS_DORMANT_MS_MAX - 1;
        ck_assert_uint_eq(n_expired(), 0);
        expect_no_change();
        now_ms++;
        ck_assert_uint_eq(n_expired(), 0);
    }
    expect_end(1);
}
END_TEST

START_TEST(the_oldest_dormant_session_of_the_client_makes_room)
{
    const uint64_t confined = session_number_from(100, 7);

    ck_assert(!sessions_claim_oldest(sessions, 0));
    time_out(1, 1);
    add_mount(2);
    time_out(2, 1);
    ck_assert(
        !sessions_claim_oldest(sessions, session_number_client(confined)));
    ck_assert_uint_eq(sessions_count(sessions, 0), 2);
    ck_assert(sessions_claim_oldest(sessions, 0));
    ck_assert_uint_eq(sessions_count(sessions, 0), 1);
    expect_end(1);
}
END_TEST

START_TEST(only_a_newer_session_of_the_client_ends_the_lost_one)
{
    const uint64_t confined = session_number_from(100, 7);

    add_mount(2);
    add_mount(confined);
    sessions_replace(sessions, 1, 2);
    sessions_replace(sessions, confined, 1);
    expect_no_change();
    sessions_replace(sessions, 2, 1);
    expect_end(1);
}
END_TEST

/* A bit for each of the orphans 1 to 4, whose inodes are 101 to 104. */
static unsigned find(typeof(sessions_find_needed) *function, size_t n)
{
    struct sessions_orphan orphans[4];
    unsigned bits = 0;

    for (size_t i = 0; i < n; i++) {
        orphans[i] =
            (struct sessions_orphan){ .number = 1 + i, .ino = 101 + i };
    }
    function(sessions, orphans, n);
    for (size_t i = 0; i < n; i++) {
        bits |= (unsigned)orphans[i].is_needed << i;
    }
    return bits;
}

/* The first is open. The second appears while the mount is active, the third
 * while it is quiet, and the fourth while it is dormant. */
START_TEST(only_its_own_orphans_outlast_the_grace_period)
{
    const uint64_t held = 101;

    sessions_complete_known(sessions, 1, nullptr, 0, 0);
    for (uint64_t ino = 101; ino <= 104; ino++) {
        sessions_disclose(sessions, 1, ino);
    }
    ck_assert_int_eq(sessions_heartbeat(sessions, 1, 1, &held, 1), 0);
    ck_assert_uint_eq(find(sessions_find_needed, 2), 0b11);
    now_ms += EXPIRY_MS / 2;
    ck_assert_uint_eq(find(sessions_find_needed, 3), 0b111);
    time_out(1, 4);
    ck_assert_uint_eq(find(sessions_find_essential, 4), 0b1111);
    now_ms += SESSIONS_GRACE_ALL_PERIODS * EXPIRY_MS;
    ck_assert_uint_eq(find(sessions_find_essential, 4), 0b0111);
    now_ms += SESSIONS_GRACE_PERIODS * EXPIRY_MS;
    ck_assert_uint_eq(find(sessions_find_needed, 4), 0b0011);
    ck_assert_uint_eq(find(sessions_find_essential, 4), 0);
}
END_TEST

START_TEST(a_new_leader_keeps_the_orphans_from_before_the_dormancy)
{
    sessions_clear(sessions);
    ck_assert_int_eq(sessions_add(sessions, 1), 0);
    sessions_note_dormant(sessions, 1, 3);
    now_ms += SESSIONS_GRACE_PERIODS * EXPIRY_MS;
    ck_assert_uint_eq(n_expired(), 0);
    ck_assert_uint_eq(find(sessions_find_needed, 4), 0b0011);
    ck_assert(sessions_claim(sessions, 1));
    expect_end(1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("session_dormancy");
    TCase *tcase = tcase_create("session_dormancy");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_session_is_served_only_after_its_waking_is_logged);
    tcase_add_test(tcase, a_claim_overtakes_the_waking);
    tcase_add_loop_test(tcase, a_dormant_session_ends, 0, 5);
    tcase_add_test(tcase, the_oldest_dormant_session_of_the_client_makes_room);
    tcase_add_test(tcase, only_a_newer_session_of_the_client_ends_the_lost_one);
    tcase_add_test(tcase, only_its_own_orphans_outlast_the_grace_period);
    tcase_add_test(tcase,
                   a_new_leader_keeps_the_orphans_from_before_the_dormancy);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

/* Liveness of sessions, and which orphans nobody needs. */
#include <errno.h>

#include <check.h>

#include "cluster/meta/session_number.h"
#include "storaged/meta/session/sessions.h"
#include "tests/run_suite.h"

#define EXPIRY_MS 15000
#define GAP_MS    5000

static struct sessions *sessions;
static int64_t now_ms;

static int64_t test_clock(void)
{
    return now_ms;
}

static void setup(void)
{
    now_ms = 1000;
    ck_assert_int_eq(sessions_new(EXPIRY_MS, test_clock, &sessions), 0);
}

static void teardown(void)
{
    sessions_free(sessions);
}

START_TEST(only_known_sessions_live)
{
    ck_assert_int_eq(sessions_touch(sessions, 5), -ESTALE);
    ck_assert_int_eq(sessions_heartbeat(sessions, 5, 0, NULL, 0), -ESTALE);
    for (uint64_t id = 100; id > 0; id--) {
        ck_assert_int_eq(sessions_add(sessions, id), 0);
        ck_assert_int_eq(sessions_add(sessions, id), -EEXIST);
    }
    for (uint64_t id = 1; id <= 100; id += 2) {
        sessions_remove(sessions, id);
        sessions_remove(sessions, id);
    }
    for (uint64_t id = 1; id <= 100; id++) {
        ck_assert_int_eq(sessions_touch(sessions, id),
                         id % 2 == 0 ? 0 : -ESTALE);
    }
}
END_TEST

START_TEST(a_standstill_gives_a_full_period_again)
{
    uint64_t ids[4];

    for (unsigned leads = 0; leads < 2; leads++) {
        ck_assert_int_eq(sessions_add(sessions, 1), 0);
        now_ms += EXPIRY_MS; /* before the first look */
        ck_assert_int_eq(sessions_detect_stall(sessions, GAP_MS), 0);
        ck_assert_uint_eq(sessions_expired(sessions, ids, 4), 0);
        ck_assert_int_eq(sessions_next_expiry_ms(sessions), EXPIRY_MS);
        now_ms += EXPIRY_MS; /* between two */
        ck_assert_int_eq(sessions_detect_stall(sessions, GAP_MS), EXPIRY_MS);
        ck_assert_uint_eq(sessions_expired(sessions, ids, 4), 0);
        ck_assert_int_eq(sessions_next_expiry_ms(sessions), EXPIRY_MS);
        sessions_clear(sessions);
    }
}
END_TEST

START_TEST(silence_counts_while_somebody_attends)
{
    uint64_t ids[4];

    ck_assert_int_eq(sessions_add(sessions, 1), 0);
    for (int64_t ms = 0; ms < EXPIRY_MS; ms += GAP_MS) {
        ck_assert_uint_eq(sessions_expired(sessions, ids, 4), 0);
        ck_assert_int_eq(sessions_detect_stall(sessions, GAP_MS), 0);
        now_ms += GAP_MS;
    }
    ck_assert_uint_eq(sessions_expired(sessions, ids, 4), 1);
    now_ms += EXPIRY_MS;
    ck_assert_int_gt(sessions_detect_stall(sessions, GAP_MS), 0);
    ck_assert_int_eq(sessions_touch(sessions, 1), -ESTALE); /* for good */
}
END_TEST

START_TEST(a_silent_session_expires_and_stays_refused)
{
    uint64_t ids[4];

    ck_assert_int_eq(sessions_next_expiry_ms(sessions), -1);
    ck_assert_int_eq(sessions_add(sessions, 1), 0);
    ck_assert_int_eq(sessions_add(sessions, 2), 0);
    ck_assert_int_eq(sessions_next_expiry_ms(sessions), EXPIRY_MS);
    now_ms += EXPIRY_MS - 1;
    ck_assert_int_eq(sessions_touch(sessions, 2), 0);
    ck_assert_uint_eq(sessions_expired(sessions, ids, 4), 0);
    now_ms += 1;
    ck_assert_int_eq(sessions_next_expiry_ms(sessions), 0);
    ck_assert_uint_eq(sessions_expired(sessions, ids, 4), 1);
    ck_assert_uint_eq(ids[0], 1);
    ck_assert_int_eq(sessions_touch(sessions, 1), -ESTALE);
    ck_assert_int_eq(sessions_heartbeat(sessions, 1, 0, NULL, 0), -ESTALE);
    /* Listed until it is removed. */
    ck_assert_uint_eq(sessions_expired(sessions, ids, 4), 1);
    sessions_remove(sessions, 1);
    ck_assert_uint_eq(sessions_expired(sessions, ids, 4), 0);
    ck_assert_int_eq(sessions_touch(sessions, 2), 0);
}
END_TEST

static bool allows(uint64_t number, uint64_t ino)
{
    struct sessions_orphan orphan = { .number = number, .ino = ino };

    sessions_find_needed(sessions, &orphan, 1);
    return !orphan.is_needed;
}

START_TEST(an_orphan_is_free_when_all_have_seen_and_none_holds_it)
{
    uint64_t held[] = { 30, 10, 20 };

    ck_assert(allows(7, 10)); /* nobody is there */
    ck_assert_int_eq(sessions_add(sessions, 1), 0);
    ck_assert_int_eq(sessions_add(sessions, 2), 0);
    ck_assert(!allows(1, 10)); /* nobody has seen it */
    ck_assert_int_eq(sessions_heartbeat(sessions, 1, 7, held, 3), 0);
    ck_assert(!allows(7, 40)); /* the other one has not */
    ck_assert_int_eq(sessions_heartbeat(sessions, 2, 6, NULL, 0), 0);
    ck_assert(allows(6, 40));
    ck_assert(!allows(7, 40));
    for (unsigned i = 0; i < 3; i++) {
        ck_assert(!allows(6, held[i]));
    }
    ck_assert_int_eq(sessions_heartbeat(sessions, 1, 7, held + 1, 1), 0);
    ck_assert(allows(6, 30));
    ck_assert(!allows(6, 10));
    sessions_remove(sessions, 1);
    ck_assert(allows(6, 10));
}
END_TEST

static bool lasts(uint64_t number, uint64_t ino)
{
    struct sessions_orphan orphan = { .number = number, .ino = ino };

    sessions_find_lasting(sessions, &orphan, 1);
    return orphan.is_needed;
}

START_TEST(an_orphan_lasts_if_a_mount_holds_it_or_is_silent)
{
    uint64_t held = 10;

    ck_assert_int_eq(sessions_add(sessions, 1), 0);
    ck_assert_int_eq(sessions_heartbeat(sessions, 1, 1, &held, 1), 0);
    ck_assert(lasts(1, held));
    ck_assert(!allows(2, held) && !lasts(2, held));
    ck_assert(!allows(2, 20) && !lasts(2, 20));
    now_ms += EXPIRY_MS - 1;
    ck_assert(lasts(2, 20));
}
END_TEST

START_TEST(an_expired_session_counts_until_it_is_closed)
{
    uint64_t held = 10;
    uint64_t ids[4];

    ck_assert_int_eq(sessions_add(sessions, 1), 0);
    ck_assert_int_eq(sessions_heartbeat(sessions, 1, 9, &held, 1), 0);
    now_ms += EXPIRY_MS;
    ck_assert_uint_eq(sessions_expired(sessions, ids, 4), 1);
    ck_assert(!allows(9, 10));
    sessions_remove(sessions, 1);
    ck_assert(allows(9, 10));
}
END_TEST

START_TEST(an_expired_session_keeps_its_orphans_for_a_grace_period)
{
    uint64_t id;

    ck_assert_int_eq(sessions_begin_grace(sessions, 1, 10), 0);
    ck_assert_int_gt(sessions_next_expiry_ms(sessions), 0);
    ck_assert(!allows(9, 5) && !allows(10, 5));
    now_ms += (int64_t)SESSIONS_GRACE_ALL_PERIODS * EXPIRY_MS;
    ck_assert_int_eq(sessions_begin_grace(sessions, 1, 10), 0);
    ck_assert(!allows(9, 5) && allows(10, 5));
    now_ms += (int64_t)(SESSIONS_GRACE_PERIODS - SESSIONS_GRACE_ALL_PERIODS) *
                  EXPIRY_MS -
              1;
    ck_assert_uint_eq(sessions_grace_over(sessions, &id, 1), 0);
    now_ms++;
    ck_assert_uint_eq(sessions_grace_over(sessions, &id, 1), 1);
    ck_assert(!allows(9, 5));
    sessions_end_grace(sessions, id);
    ck_assert(allows(9, 5));
}
END_TEST

START_TEST(only_its_own_client_ends_a_grace_period_early)
{
    uint64_t confined = session_number_from(3, 1);
    uint64_t id;

    ck_assert_int_eq(sessions_begin_grace(sessions, 1, 10), 0);
    ck_assert_int_eq(sessions_add(sessions, confined), 0);
    sessions_replace(sessions, confined, 1);
    sessions_replace(sessions, 2, 1); /* not yet known here */
    ck_assert_uint_eq(sessions_grace_over(sessions, &id, 1), 0);
    ck_assert_int_eq(sessions_add(sessions, 2), 0);
    sessions_replace(sessions, 2, 1);
    ck_assert_uint_eq(sessions_grace_over(sessions, &id, 1), 1);
    ck_assert_uint_eq(id, 1);
}
END_TEST

START_TEST(a_quiet_session_keeps_only_the_orphans_that_it_knows)
{
    uint64_t id;

    ck_assert_int_eq(sessions_add_new(sessions, 1), 0);
    sessions_complete_known(sessions, 1, NULL, 0, 0);
    sessions_disclose(sessions, 1, 10);
    ck_assert_msg(!allows(1, 11), "a reply may be in flight");
    now_ms += EXPIRY_MS / 2;
    ck_assert(allows(1, 11) && !sessions_must_see_orphans(sessions, 1));
    ck_assert(!allows(2, 10) && sessions_must_see_orphans(sessions, 1));
    sessions_note_read(sessions, 1);
    ck_assert(!allows(1, 11));
    now_ms += EXPIRY_MS / 2;
    ck_assert_uint_eq(sessions_expired(sessions, &id, 1), 1);
    ck_assert_int_eq(sessions_begin_grace(sessions, 1, 3), 0);
    sessions_remove(sessions, 1);
    ck_assert(allows(1, 11) && !allows(2, 10) && allows(3, 12));
    sessions_disclose(sessions, 1, 12); /* its mount can still read */
    ck_assert(!allows(3, 12));
    sessions_forget_known(sessions);
    ck_assert(!allows(1, 11));
}
END_TEST

/* A mount of release 92a8e1c never reports, and does not name the session that
 * it has lost. */
START_TEST(a_new_session_keeps_the_files_that_its_mount_had_open_before)
{
    const uint64_t open_ino = 10;

    ck_assert_int_eq(sessions_add_new(sessions, 2), 0);
    now_ms += EXPIRY_MS / 2;
    ck_assert(!allows(1, open_ino) && sessions_must_see_orphans(sessions, 2));
    sessions_complete_known(sessions, 2, &open_ino, 1, 0);
    ck_assert(!allows(1, open_ino) && allows(2, 11));
}
END_TEST

/* `_i`: the session is inherited from a leader, or replaces a lost one. */
START_TEST(a_session_with_a_past_keeps_all_orphans_until_it_has_reported)
{
    const uint64_t key = 10;

    ck_assert_int_eq((_i == 0 ? sessions_add : sessions_add_new)(sessions, 2),
                     0);
    sessions_replace(sessions, 2, (uint64_t)_i);
    sessions_disclose(sessions, 2, 12);
    ck_assert_msg(!sessions_request_known(sessions, 2), "old leases are valid");
    sessions_complete_known(sessions, 2, &key, 1, 0);
    now_ms += EXPIRY_MS / 2;
    ck_assert(!allows(1, 11));
    ck_assert(sessions_request_known(sessions, 2));
    sessions_complete_known(sessions, 2, &key, 1, 0);
    sessions_replace(sessions, 2, (uint64_t)_i);
    ck_assert(!sessions_request_known(sessions, 2));
    ck_assert(allows(1, 11) && !allows(2, 10) && !allows(3, 12));
}
END_TEST

START_TEST(a_session_with_many_recent_ops_is_a_writer)
{
    ck_assert_int_eq(sessions_add(sessions, 1), 0);
    sessions_note_ops(sessions, 1, SESSIONS_WRITER_OPS - 1);
    now_ms += SESSIONS_WRITER_MS;
    sessions_note_ops(sessions, 1, SESSIONS_WRITER_OPS - 1);
    sessions_note_ops(sessions, 3, SESSIONS_WRITER_OPS);
    ck_assert_uint_eq(sessions_count_writers(sessions, 2), 0);
    sessions_note_ops(sessions, 1, 1);
    ck_assert_uint_eq(sessions_count_writers(sessions, 2), 1);
    ck_assert_uint_eq(sessions_count_writers(sessions, 1), 0);
    now_ms += SESSIONS_WRITER_MS;
    ck_assert_uint_eq(sessions_count_writers(sessions, 2), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("sessions");
    TCase *tcase = tcase_create("sessions");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, only_known_sessions_live);
    tcase_add_test(tcase, a_standstill_gives_a_full_period_again);
    tcase_add_test(tcase, silence_counts_while_somebody_attends);
    tcase_add_test(tcase, a_silent_session_expires_and_stays_refused);
    tcase_add_test(tcase,
                   an_orphan_is_free_when_all_have_seen_and_none_holds_it);
    tcase_add_test(tcase, an_orphan_lasts_if_a_mount_holds_it_or_is_silent);
    tcase_add_test(tcase, an_expired_session_counts_until_it_is_closed);
    tcase_add_test(tcase,
                   an_expired_session_keeps_its_orphans_for_a_grace_period);
    tcase_add_test(tcase, only_its_own_client_ends_a_grace_period_early);
    tcase_add_test(tcase, a_session_with_many_recent_ops_is_a_writer);
    tcase_add_test(tcase, a_quiet_session_keeps_only_the_orphans_that_it_knows);
    tcase_add_test(
        tcase, a_new_session_keeps_the_files_that_its_mount_had_open_before);
    tcase_add_loop_test(
        tcase, a_session_with_a_past_keeps_all_orphans_until_it_has_reported, 0,
        2);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

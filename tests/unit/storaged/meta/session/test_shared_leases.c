/* Shared leases at a shard's leader, by a clock of the test's. */
#include <errno.h>

#include <check.h>

#include "storaged/meta/session/lease_quota.h"
#include "storaged/meta/session/shared_leases.h"
#include "tests/run_suite.h"

enum {
    READER = 1,
    WRITER,
    THIRD
};
enum {
    INO = 100,
    OTHER_INO,
    FAR_INO
};

static struct shared_leases *shared_leases;
static struct shared_leases_recalled recalled;
static int64_t now_ms;
static uint64_t n_clock_reads;

static int64_t test_clock(void)
{
    n_clock_reads++;
    return now_ms;
}

static bool grant(uint64_t session, uint64_t ino)
{
    return shared_leases_grant(shared_leases, session, ino,
                               shared_leases_commit_seq(shared_leases));
}

static void change(uint64_t session, uint64_t ino)
{
    shared_leases_change(shared_leases, session, ino, true);
    shared_leases_commit(shared_leases);
}

static bool waits(uint64_t session)
{
    uint64_t ticket = 0;
    int rc = shared_leases_check(shared_leases, session, &ticket);

    ck_assert(rc == 0 || rc == -EAGAIN);
    return rc != 0;
}

static void hear(uint64_t session)
{
    ck_assert_int_eq(
        shared_leases_list_recalled(shared_leases, session, &recalled), 0);
}

static void heed(uint64_t session)
{
    hear(session);
    shared_leases_acknowledge(shared_leases, session, recalled.number);
}

/* The reader has a share of INO. */
static void set_up(void)
{
    now_ms = 1000;
    ck_assert_int_eq(shared_leases_new(test_clock, &shared_leases), 0);
    ck_assert_int_eq(shared_leases_lead(shared_leases, 1, NULL, 0), 0);
    for (uint64_t session = READER; session <= THIRD; session++) {
        shared_leases_open(shared_leases, session);
    }
    ck_assert(grant(READER, INO));
}

static void tear_down(void)
{
    shared_leases_free(shared_leases);
}

START_TEST(a_change_is_answered_when_the_holder_has_heard_of_it)
{
    change(WRITER, INO);
    ck_assert(waits(WRITER));
    ck_assert(!waits(READER) && !waits(THIRD));
    heed(READER);
    ck_assert_uint_eq(recalled.n_inos, 1);
    ck_assert_uint_eq(recalled.inos[0], INO);
    ck_assert(!waits(WRITER));
    change(WRITER, INO);
    ck_assert_msg(!waits(WRITER), "the share is gone");
}
END_TEST

START_TEST(a_listener_waits_for_the_earlier_changes_of_all_sessions)
{
    uint64_t ticket = 0;

    ck_assert(grant(THIRD, OTHER_INO) && !waits(SHARED_LEASES_LISTENER));
    change(WRITER, INO);
    ck_assert_int_eq(
        shared_leases_check(shared_leases, SHARED_LEASES_LISTENER, &ticket),
        -EAGAIN);
    change(READER, OTHER_INO);
    heed(READER);
    ck_assert_int_eq(
        shared_leases_check(shared_leases, SHARED_LEASES_LISTENER, &ticket), 0);
    ck_assert(waits(SHARED_LEASES_LISTENER));
    heed(THIRD);
    ck_assert(!waits(SHARED_LEASES_LISTENER));
}
END_TEST

START_TEST(nothing_is_recalled_by_own_changes_or_those_of_other_inodes)
{
    change(READER, INO);
    change(WRITER, OTHER_INO);
    hear(READER);
    ck_assert(recalled.n_inos == 0 && !recalled.is_all);
    ck_assert(!waits(READER) && !waits(WRITER));
}
END_TEST

START_TEST(a_holder_is_waited_for_no_longer_than_its_term)
{
    change(WRITER, INO);
    now_ms += SHARED_LEASE_TERM_MS - 1;
    ck_assert(shared_leases_renew(shared_leases, READER));
    ck_assert(waits(WRITER));
    now_ms++;
    ck_assert(!waits(WRITER));
    now_ms += SHARED_LEASE_TERM_MS;
    ck_assert_msg(!shared_leases_renew(shared_leases, READER),
                  "it does not acknowledge");
    ck_assert(!grant(READER, OTHER_INO));
    heed(READER);
    ck_assert(shared_leases_renew(shared_leases, READER) &&
              grant(READER, OTHER_INO));
}
END_TEST

START_TEST(a_closed_session_is_not_waited_for)
{
    change(WRITER, INO);
    shared_leases_close(shared_leases, READER);
    ck_assert(!waits(WRITER));
    ck_assert(!grant(READER, INO));
}
END_TEST

START_TEST(a_read_that_may_have_missed_a_change_brings_no_share)
{
    uint64_t moment = shared_leases_commit_seq(shared_leases);

    shared_leases_change(shared_leases, WRITER, OTHER_INO, true);
    ck_assert_msg(!grant(READER, OTHER_INO), "it is not committed");
    shared_leases_commit(shared_leases);
    ck_assert(!shared_leases_grant(shared_leases, READER, OTHER_INO, moment));
    ck_assert(grant(READER, OTHER_INO));
}
END_TEST

START_TEST(a_share_granted_anew_outlives_the_recall_before)
{
    change(WRITER, INO);
    ck_assert(grant(READER, INO));
    heed(READER);
    change(WRITER, INO);
    ck_assert(waits(WRITER));
}
END_TEST

START_TEST(who_sees_a_part_of_a_change_waits_for_all_of_it)
{
    shared_leases_change(shared_leases, WRITER, OTHER_INO, true);
    change(WRITER, INO);
    for (uint64_t i = 0; i < 1000000; i++) {
        shared_leases_observe(shared_leases, THIRD, FAR_INO + i);
    }
    ck_assert(!waits(THIRD));
    shared_leases_observe(shared_leases, THIRD, OTHER_INO);
    shared_leases_observe(shared_leases, READER, OTHER_INO);
    ck_assert(waits(THIRD) && waits(READER));
    heed(READER);
    ck_assert(!waits(THIRD) && !waits(READER));
}
END_TEST

START_TEST(a_change_waits_for_a_recall_by_the_shard_before_it)
{
    change(0, INO);
    ck_assert(!waits(WRITER));
    change(WRITER, INO);
    ck_assert(waits(WRITER));
}
END_TEST

START_TEST(later_debts_do_not_hold_an_answer_up)
{
    uint64_t ticket = 0;

    ck_assert(grant(READER, OTHER_INO));
    change(WRITER, INO);
    ck_assert_int_eq(shared_leases_check(shared_leases, WRITER, &ticket),
                     -EAGAIN);
    hear(READER);
    change(WRITER, OTHER_INO);
    shared_leases_acknowledge(shared_leases, READER, recalled.number);
    ck_assert_int_eq(shared_leases_check(shared_leases, WRITER, &ticket), 0);
    ck_assert(waits(WRITER));
}
END_TEST

START_TEST(a_new_leader_recalls_everything)
{
    const uint64_t sessions[] = { READER, WRITER };
    uint64_t moment = shared_leases_commit_seq(shared_leases);
    uint64_t ticket = 0;

    change(WRITER, INO);
    ck_assert_int_eq(shared_leases_check(shared_leases, WRITER, &ticket),
                     -EAGAIN);
    hear(READER);
    ck_assert_int_eq(shared_leases_lead(shared_leases, 2, sessions, 2), 0);
    ck_assert_int_eq(shared_leases_check(shared_leases, WRITER, &ticket),
                     -EREMCHG);
    ck_assert(!shared_leases_grant(shared_leases, READER, FAR_INO, moment));
    shared_leases_acknowledge(shared_leases, READER, recalled.number);
    heed(WRITER);
    ck_assert_msg(waits(WRITER), "that number was the old leader's");
    heed(READER);
    ck_assert(recalled.is_all);
    ck_assert(!waits(WRITER));
}
END_TEST

START_TEST(a_session_that_is_alone_does_not_wait_at_a_new_leader)
{
    ck_assert_int_eq(
        shared_leases_lead(shared_leases, 2, (uint64_t[]){ WRITER }, 1), 0);
    ck_assert(!waits(WRITER));
}
END_TEST

START_TEST(many_recalls_become_one_of_all)
{
    for (uint64_t i = 0; i <= SHARED_LEASE_RECALLS_MAX; i++) {
        ck_assert(grant(READER, FAR_INO + i));
        change(WRITER, FAR_INO + i);
    }
    heed(READER);
    ck_assert(recalled.is_all);
    change(WRITER, INO);
    ck_assert(!waits(WRITER));
}
END_TEST

START_TEST(who_has_too_many_must_give_all_back)
{
    uint64_t n = 1;

    while (shared_leases_grant(shared_leases, READER, INO + n,
                               SHARED_LEASES_NOW)) {
        n++;
    }
    ck_assert_uint_eq(n, SHARED_LEASES_PER_SESSION_MAX);
    ck_assert(!waits(WRITER) && grant(THIRD, FAR_INO));
    change(WRITER, INO);
    ck_assert_msg(waits(WRITER), "until then they count");
    heed(READER);
    ck_assert(recalled.is_all && grant(READER, INO + n));
}
END_TEST

START_TEST(who_does_not_give_back_keeps_nobody_out)
{
    uint64_t ino = FAR_INO;

    for (uint64_t i = 1; i <= SHARED_LEASES_MAX / SHARED_LEASES_PER_SESSION_MAX;
         i++) {
        shared_leases_open(shared_leases, THIRD + i);
        while (grant(THIRD + i, ino++)) {
        }
    }
    now_ms += SHARED_LEASE_TERM_MS;
    ck_assert(shared_leases_renew(shared_leases, WRITER));
    ck_assert(grant(WRITER, INO));
}
END_TEST

START_TEST(a_holder_that_releases_in_time_is_never_refused)
{
    unsigned n_recalls = 0;

    for (uint64_t i = 1; i < 3 * (uint64_t)SHARED_LEASES_PER_SESSION_MAX; i++) {
        if (!grant(READER, FAR_INO + i)) {
            ck_abort_msg("refused");
        }
        if (i % 10000 == 0) {
            heed(READER);
            n_recalls += recalled.is_all;
        }
    }
    ck_assert_uint_eq(n_recalls, 3);
}
END_TEST

START_TEST(an_idle_session_delays_no_change_and_learns_of_it_later)
{
    ck_assert(grant(READER, OTHER_INO));
    change(WRITER, OTHER_INO);
    shared_leases_set_idle(shared_leases, READER, true);
    change(WRITER, INO);
    ck_assert(!waits(WRITER));
    ck_assert(!shared_leases_renew(shared_leases, READER));
    ck_assert(!grant(READER, FAR_INO));
    shared_leases_set_idle(shared_leases, READER, false);
    ck_assert_msg(!grant(READER, FAR_INO), "it has no term yet");
    ck_assert(shared_leases_renew(shared_leases, READER));
    heed(READER);
    ck_assert(recalled.n_inos == 2 && !recalled.is_all);
    ck_assert(grant(READER, FAR_INO));
}
END_TEST

START_TEST(a_change_of_all_inodes_waits_for_all_holders)
{
    const uint64_t mover = UINT64_MAX;

    shared_leases_change_all(shared_leases, mover);
    ck_assert(!grant(READER, FAR_INO));
    shared_leases_commit(shared_leases);
    for (uint64_t session = READER; session <= THIRD; session++) {
        ck_assert(waits(mover));
        heed(session);
        ck_assert(recalled.is_all);
    }
    ck_assert(!waits(mover) && grant(READER, FAR_INO));
}
END_TEST

START_TEST(a_debt_passes_along_a_chain_of_changes)
{
    for (uint64_t i = 0; i < 100; i++) {
        shared_leases_observe(shared_leases, WRITER + i, INO + i - 1);
        change(WRITER + i, INO + i);
    }
    shared_leases_observe(shared_leases, WRITER, INO + 99);
    ck_assert(waits(WRITER + 99) && waits(WRITER));
    heed(READER);
    ck_assert(!waits(WRITER) && !waits(WRITER + 99));
}
END_TEST

/* Each examination of an open debt reads the clock, so that counts the work. */
START_TEST(recalling_from_many_sessions_takes_linear_work)
{
    const uint64_t first = THIRD + 1;
    const uint64_t n = 10000;
    uint64_t n_news = 0;
    uint64_t session;

    heed(READER);
    for (session = first; session < first + n; session++) {
        shared_leases_open(shared_leases, session);
        ck_assert(grant(session, OTHER_INO));
    }
    change(WRITER, OTHER_INO);
    while (shared_leases_take_news(shared_leases, &session) == 0) {
        n_news++;
    }
    ck_assert_uint_eq(n_news, n);
    n_clock_reads = 0;
    for (session = first; session < first + n; session++) {
        shared_leases_observe(shared_leases, session, OTHER_INO);
        ck_assert(waits(WRITER) && waits(session));
        heed(session);
        ck_assert(shared_leases_renew(shared_leases, session));
    }
    ck_assert(!waits(WRITER) && !waits(first));
    ck_assert_uint_le(n_clock_reads, 10 * n);
}
END_TEST

/* How many leases READER gets from the shard until one is refused. */
static uint64_t exhaust(struct shared_leases *shard)
{
    uint64_t n = 0;

    while (shared_leases_grant(shard, READER, FAR_INO + n, SHARED_LEASES_NOW)) {
        n++;
    }
    return n;
}

START_TEST(the_shards_of_a_node_share_one_quota)
{
    struct shared_leases *other;
    uint64_t n_first;

    lease_quota_set(1 << 20);
    ck_assert_int_eq(shared_leases_new(test_clock, &other), 0);
    ck_assert_int_eq(shared_leases_lead(other, 1, NULL, 0), 0);
    shared_leases_open(other, READER);
    n_first = exhaust(other);
    ck_assert(n_first > 5000 && n_first < 20000);
    ck_assert_uint_eq(exhaust(shared_leases) + 1, (n_first + 2) / 2);

    shared_leases_free(other);
    heed(READER);
    ck_assert(recalled.is_all);
    ck_assert_uint_eq(exhaust(shared_leases), n_first + 1);
    lease_quota_set(UINT64_MAX);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("shares");
    TCase *tcase = tcase_create("shares");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, a_change_is_answered_when_the_holder_has_heard_of_it);
    tcase_add_test(tcase,
                   a_listener_waits_for_the_earlier_changes_of_all_sessions);
    tcase_add_test(tcase,
                   nothing_is_recalled_by_own_changes_or_those_of_other_inodes);
    tcase_add_test(tcase, a_holder_is_waited_for_no_longer_than_its_term);
    tcase_add_test(tcase, a_closed_session_is_not_waited_for);
    tcase_add_test(tcase, a_read_that_may_have_missed_a_change_brings_no_share);
    tcase_add_test(tcase, a_share_granted_anew_outlives_the_recall_before);
    tcase_add_test(tcase, who_sees_a_part_of_a_change_waits_for_all_of_it);
    tcase_add_test(tcase, a_change_waits_for_a_recall_by_the_shard_before_it);
    tcase_add_test(tcase, later_debts_do_not_hold_an_answer_up);
    tcase_add_test(tcase, a_new_leader_recalls_everything);
    tcase_add_test(tcase,
                   a_session_that_is_alone_does_not_wait_at_a_new_leader);
    tcase_add_test(tcase, many_recalls_become_one_of_all);
    tcase_add_test(tcase, who_has_too_many_must_give_all_back);
    tcase_add_test(tcase, who_does_not_give_back_keeps_nobody_out);
    tcase_add_test(tcase, a_holder_that_releases_in_time_is_never_refused);
    tcase_add_test(tcase,
                   an_idle_session_delays_no_change_and_learns_of_it_later);
    tcase_add_test(tcase, a_change_of_all_inodes_waits_for_all_holders);
    tcase_add_test(tcase, a_debt_passes_along_a_chain_of_changes);
    tcase_add_test(tcase, recalling_from_many_sessions_takes_linear_work);
    tcase_add_test(tcase, the_shards_of_a_node_share_one_quota);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

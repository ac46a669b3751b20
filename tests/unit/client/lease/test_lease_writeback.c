/* The order in which a mount sends data and deferred ops, and what it does not
 * wait for. */
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include <check.h>

#include "tests/lib/leases_fixture.h"
#include "tests/run_suite.h"

#include "client/meta/meta_client_internal.h"

/* Shards that have lost their majority do not hold up changes at others. Calls
 * to them end long after this test has been given up. */
START_TEST(changes_do_not_wait_for_a_shard_without_a_leader)
{
    uint64_t ino;

    tear_down();
    timeout_ms = 600000;
    n_shards = 2;
    set_up();
    timeout_ms = 30000;
    n_shards = 1;
    ck_assert_int_eq(session_new_ino(session, METADATA_SLOTS - 1, &ino), 0);
    know(DIR);
    know(900);
    work_in(DIR);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    meta_fake_lead(&fake, 0, 0);
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_uint_eq(session_n_deferred(session), 1);
    meta_fake_lead(&fake, 0, 1);
    while (session_n_deferred(session) > 0) {
        (void)nanosleep(&(struct timespec){ .tv_nsec = 10000000 }, nullptr);
    }
}
END_TEST

/* Bytes of the second shard, which has no leader. */
static void wait_for_leader(void)
{
    bool has_leader = false;

    when_committing = nullptr;
    while (!has_leader) {
        (void)nanosleep(&(struct timespec){ .tv_nsec = 10000000 }, nullptr);
        (void)pthread_mutex_lock(&fake.lock);
        has_leader = fake.shards[1].leader != 0;
        (void)pthread_mutex_unlock(&fake.lock);
    }
}

/* Something is to be brought to the first shard, while the second, which the
 * session is known at, loses its leader and has bytes coming. */
static void lose_second_shard(void)
{
    uint64_t ino;

    tear_down();
    n_shards = 2;
    set_up();
    n_shards = 1;
    ck_assert_int_eq(session_new_ino(session, METADATA_SLOTS - 1, &ino), 0);
    ck_assert_uint_eq(meta_client_shard(meta, ino), 1);
    know(DIR);
    know(900);
    work_in(DIR);
    meta_fake_lead(&fake, 1, 0);
    when_committing = wait_for_leader;
    ck_assert_int_eq(create(DIR, "a", 900), 0);
}

START_TEST(changes_do_not_wait_for_bytes_of_a_shard_without_a_leader)
{
    lose_second_shard();
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_uint_eq(session_n_deferred(session), 0);
    meta_fake_lead(&fake, 1, 1);
}
END_TEST

/* The thread that usually brings them stands still there. */
START_TEST(a_shard_without_a_leader_keeps_no_bytes_from_others)
{
    lose_second_shard();
    while (session_n_deferred(session) > 0) {
        (void)nanosleep(&(struct timespec){ .tv_nsec = 10000000 }, nullptr);
    }
    ck_assert_uint_eq(committed, 0);
    meta_fake_lead(&fake, 1, 1);
}
END_TEST

/* Others may stand still. */
START_TEST(a_question_waits_for_its_own_shard)
{
    know(DIR);
    know(900);
    work_in(DIR);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    ck_assert_int_eq(leases_flush_inode(leases, 900), 0);
    ck_assert_uint_eq(committed, 0);
    ck_assert_uint_eq(session_n_deferred(session), 0);
    ck_assert_int_eq(create(DIR, "b", 901), 0);
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_uint_eq(committed, UINT32_MAX);
}
END_TEST

static void work_elsewhere(void)
{
    when_committing = nullptr;
    ck_assert_int_eq(create(DIR, "late", 901), 0);
}

/* What is made while bytes are committed has its own later. */
START_TEST(names_do_not_go_ahead_of_their_bytes)
{
    know(DIR);
    know(OTHER);
    work_in(DIR);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    when_committing = work_elsewhere;
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_uint_eq(session_n_deferred(session), 1);
    n_commits = 0;
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_uint_eq(session_n_deferred(session), 0);
    ck_assert_uint_eq(n_commits, 1);
}
END_TEST

/* The shard applies them while the program goes on with the latest ones. */
START_TEST(many_ops_are_sent_before_they_are_old)
{
    const unsigned n_recent = 32;
    const unsigned n = 2048 + 512 - n_recent;
    char name[16];

    tear_down();
    writeback_ms = 600000;
    set_up();
    writeback_ms = 1000;
    know(DIR);
    work_in(DIR);
    meta->caller.fastest_ms = 1; /* on a busy machine, the shard seems far */
    for (unsigned i = 0; i < n; i++) {
        (void)snprintf(name, sizeof name, "%u", i);
        know(900 + i);
        ck_assert_int_eq(create(DIR, name, 900 + i), 0);
        while ((i == 2047 || i == n - 1) &&
               session_n_deferred(session) > n_recent) {
            (void)nanosleep(&(struct timespec){ .tv_nsec = 10000000 }, nullptr);
        }
        ck_assert(i >= 2047 || session_n_deferred(session) == i + 1);
    }
    ck_assert_uint_eq(session_n_deferred(session), n_recent);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("lease_writeback");
    TCase *tcase = tcase_create("lease_writeback");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, changes_do_not_wait_for_a_shard_without_a_leader);
    tcase_add_test(tcase,
                   changes_do_not_wait_for_bytes_of_a_shard_without_a_leader);
    tcase_add_test(tcase, a_shard_without_a_leader_keeps_no_bytes_from_others);
    tcase_add_test(tcase, a_question_waits_for_its_own_shard);
    tcase_add_test(tcase, names_do_not_go_ahead_of_their_bytes);
    tcase_add_test(tcase, many_ops_are_sent_before_they_are_old);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

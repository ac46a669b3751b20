/* The metadata service: sessions and orphans. */
#include <errno.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "storaged/meta/service/meta_service.h"
#include "tests/lib/service_fixture.h"
#include "tests/run_suite.h"

/* Sessions expire after that; no clock jumps, since after a jump nobody is to
 * blame for his silence. */
#define EXPIRY_MS 2500

static void start_with_short_expiry(void)
{
    fixture_stop();
    fixture.expiry_ms = EXPIRY_MS;
    fixture_start();
}

/* Let the mount be heard, over and over, until only `n` sessions are left. */
static void wait_until_sessions(const struct mount *alive, uint64_t n)
{
    int64_t deadline_ms = clock_mono_ms() + 20000;

    while (fixture_stats().n_sessions > n) {
        ck_assert_int_eq(mount_beat(alive, 0, NULL, 0), 0);
        ck_assert(look_again(deadline_ms));
    }
}

START_TEST(a_silent_session_expires_and_others_live)
{
    struct mount silent;
    struct mount alive;
    struct op_box box;

    start_with_short_expiry();
    silent = mount_open();
    alive = mount_open();
    ck_assert_int_eq(mount_beat(&silent, 0, NULL, 0), 0);
    wait_until_sessions(&alive, 1);
    ck_assert_int_eq(mount_beat(&silent, 0, NULL, 0), -ESTALE);
    op_create(&box, silent.session, ++silent.sequence, "a", silent.next_ino);
    ck_assert_int_eq(fixture_submit_op(&box, NULL), -ESTALE);
    ck_assert_int_eq(mount_beat(&alive, 0, NULL, 0), 0);
    (void)mount_create(&alive, "a");
}
END_TEST

/* Stop this process for a while, as a debugger or a frozen machine does. */
static void freeze(unsigned seconds)
{
    pid_t self = getpid();
    pid_t child = fork();

    ck_assert_int_ge(child, 0);
    if (child == 0) {
        (void)kill(self, SIGSTOP);
        (void)sleep(seconds);
        (void)kill(self, SIGCONT);
        _exit(0);
    }
    ck_assert_int_eq(waitpid(child, NULL, 0), child);
}

START_TEST(sessions_outlive_a_time_when_nobody_could_hear_them)
{
    struct mount mount;

    fixture_stop();
    fixture.expiry_ms = 3000;
    fixture_start();
    mount = mount_open();
    ck_assert_int_eq(mount_beat(&mount, 0, NULL, 0), 0);
    (void)usleep(1500 * 1000); /* the reaper waits for the session */
    freeze(7);                 /* well above LATE_MS of reaper.c */
    (void)usleep(500 * 1000);
    ck_assert_int_eq(mount_beat(&mount, 0, NULL, 0), 0);
    (void)mount_create(&mount, "a");
}
END_TEST

START_TEST(a_closed_session_is_gone)
{
    struct mount mount = mount_open();
    struct op_box box;

    op_close(&box, mount.session, ++mount.sequence);
    ck_assert_int_eq(fixture_submit_op(&box, NULL), 0);
    ck_assert_int_eq(mount_beat(&mount, 0, NULL, 0), -ESTALE);
    ck_assert_uint_eq(fixture_stats().n_sessions, 0);
}
END_TEST

START_TEST(sessions_live_on_over_a_restart_and_then_expire)
{
    struct mount mount;
    struct mount silent;

    mount = mount_open();
    silent = mount_open();
    fixture_stop();
    /* After the restart, the first reply waits for a lease term. */
    fixture.expiry_ms = SHARED_LEASE_TERM_MS + 2 * EXPIRY_MS;
    fixture_set_clock(10 * EXPIRY_MS);
    fixture_start();
    ck_assert_uint_gt(mount_open().session, silent.session);
    ck_assert_int_eq(mount_beat(&silent, 0, NULL, 0), 0);
    (void)mount_create(&mount, "a");
    ck_assert_uint_eq(fixture_stats().n_sessions, 3);
    wait_until_sessions(&mount, 1);
    ck_assert_int_eq(mount_beat(&silent, 0, NULL, 0), -ESTALE);
    ck_assert_int_eq(mount_beat(&mount, 0, NULL, 0), 0);
}
END_TEST

/* The number of the orphan that this inode is, as told to the mount. */
static uint64_t orphan_number(const struct mount *mount, uint64_t ino)
{
    Gabion__HeartbeatReply *reply = mount_heartbeat(mount, 0, NULL, 0);
    uint64_t number = 0;

    for (size_t i = 0; i < reply->n_orphan; i++) {
        if (reply->orphan[i]->ino == ino) {
            number = reply->orphan[i]->number;
        }
    }
    free_reply(reply);
    return number;
}

START_TEST(an_orphan_lives_until_both_sessions_have_seen_and_none_holds_it)
{
    int64_t deadline_ms = clock_mono_ms() + 20000;
    struct mount a = mount_open();
    struct mount b = mount_open();
    uint64_t held = mount_create(&a, "held");
    uint64_t free_now = mount_create(&a, "free now");
    uint64_t unseen = mount_create(&a, "unseen");
    uint64_t number, last;

    mount_unlink(&b, "held");
    mount_unlink(&b, "free now");
    mount_unlink(&b, "unseen");
    number = orphan_number(&a, free_now);
    last = orphan_number(&a, unseen);
    ck_assert_uint_gt(number, orphan_number(&a, held));
    ck_assert_uint_gt(last, number);

    /* Once the one in the middle is gone, the others have been looked at and
     * spared. */
    ck_assert_int_eq(mount_beat(&a, last, &held, 1), 0);
    ck_assert_int_eq(fixture_get_attr(free_now), 0);
    ck_assert_int_eq(mount_beat(&b, number, NULL, 0), 0);
    while (fixture_get_attr(free_now) == 0) {
        ck_assert(look_again(deadline_ms));
    }
    ck_assert_int_eq(fixture_get_attr(held), 0);
    ck_assert_int_eq(fixture_get_attr(unseen), 0);

    ck_assert_int_eq(mount_beat(&b, last, NULL, 0), 0);
    while (fixture_get_attr(unseen) == 0) {
        ck_assert(look_again(deadline_ms));
    }
    ck_assert_int_eq(fixture_get_attr(held), 0);
    ck_assert_int_eq(mount_beat(&a, last, NULL, 0), 0);
    while (fixture_get_attr(held) == 0) {
        ck_assert(look_again(deadline_ms));
    }
    ck_assert_uint_eq(fixture_stats().n_inodes, 1);
}
END_TEST

START_TEST(orphans_of_an_expired_session_are_reaped)
{
    int64_t deadline_ms = clock_mono_ms() + 20000;
    struct mount a;
    struct mount b;
    struct op_box box;
    uint64_t number;
    uint64_t ino;

    start_with_short_expiry();
    a = mount_open();
    b = mount_open();
    ino = mount_create(&a, "file");
    op_unlink(&box, b.session, ++b.sequence, "file");
    ck_assert_int_eq(fixture_submit_op(&box, NULL), 0);
    number = orphan_number(&a, ino);
    ck_assert_int_eq(mount_beat(&a, number, &ino, 1), 0);
    /* The faster clock shortens the grace period. */
    for (int64_t ms = 0; fixture_get_attr(ino) == 0; ms += 50) {
        fixture_set_clock(ms);
        ck_assert_int_eq(mount_beat(&b, number, NULL, 0), 0);
        ck_assert(look_again(deadline_ms));
    }
    ck_assert_int_eq(mount_beat(&b, number, NULL, 0), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_sessions");
    TCase *tcase = tcase_create("meta_sessions");

    tcase_add_checked_fixture(tcase, fixture_setup, fixture_teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, a_silent_session_expires_and_others_live);
    tcase_add_test(tcase, sessions_outlive_a_time_when_nobody_could_hear_them);
    tcase_add_test(tcase, a_closed_session_is_gone);
    tcase_add_test(tcase, sessions_live_on_over_a_restart_and_then_expire);
    tcase_add_test(
        tcase, an_orphan_lives_until_both_sessions_have_seen_and_none_holds_it);
    tcase_add_test(tcase, orphans_of_an_expired_session_are_reaped);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

/* What systemd hears, whose socket the test is. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <check.h>

#include "storaged/notify_systemd.h"
#include "tests/run_suite.h"

static int manager; /* the socket that systemd would listen at */

static void listen_at(const char *name)
{
    struct sockaddr_un address = { .sun_family = AF_UNIX };

    (void)snprintf(address.sun_path, sizeof address.sun_path, "%s", name);
    if (name[0] == '@') {
        address.sun_path[0] = '\0';
    }
    manager = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(manager, (struct sockaddr *)&address,
                          (socklen_t)(offsetof(struct sockaddr_un, sun_path) +
                                      strlen(name))),
                     0);
    ck_assert_int_eq(setenv("NOTIFY_SOCKET", name, 1), 0);
}

static void leave(void)
{
    (void)close(manager);
    (void)unsetenv("NOTIFY_SOCKET");
    (void)unsetenv("WATCHDOG_PID");
    (void)unsetenv("WATCHDOG_USEC");
}

static const char *heard(void)
{
    static char text[64];
    ssize_t n = recv(manager, text, sizeof text - 1, 0);

    text[n > 0 ? n : 0] = '\0';
    return text;
}

START_TEST(systemd_hears_what_is_said)
{
    char names[2][64];

    (void)snprintf(names[0], sizeof names[0], "/tmp/gabion-notify.%d",
                   (int)getpid());
    (void)snprintf(names[1], sizeof names[1], "@gabion-notify.%d",
                   (int)getpid());
    listen_at(names[_i]);
    notify_send("READY=1");
    (void)unlink(names[_i]);
    ck_assert_str_eq(heard(), "READY=1");
}
END_TEST

START_TEST(without_systemd_nothing_happens)
{
    notify_send("READY=1");
    ck_assert_int_eq(notify_watchdog_ms(), 0);
}
END_TEST

START_TEST(signs_of_life_come_well_before_the_watchdog_bites)
{
    char pid[32];

    ck_assert_int_eq(setenv("WATCHDOG_USEC", "30000000", 1), 0);
    ck_assert_int_eq(notify_watchdog_ms(), 10000);
    ck_assert_int_eq(setenv("WATCHDOG_PID", "1", 1), 0);
    ck_assert_int_eq(notify_watchdog_ms(), 0); /* another process is meant */
    (void)snprintf(pid, sizeof pid, "%d", (int)getpid());
    ck_assert_int_eq(setenv("WATCHDOG_PID", pid, 1), 0);
    ck_assert_int_eq(notify_watchdog_ms(), 10000);
}
END_TEST

START_TEST(a_long_start_keeps_the_watchdog_quiet)
{
    struct worker worker = { 0 };
    char name[64];

    (void)snprintf(name, sizeof name, "@gabion-notify.%d", (int)getpid());
    listen_at(name);
    ck_assert_int_eq(setenv("WATCHDOG_USEC", "30000", 1), 0);
    ck_assert_int_eq(notify_keep_alive(&worker), 0);
    for (int n = 0; n < 3; n += strcmp(heard(), "WATCHDOG=1") == 0) {
        (void)usleep(1000);
    }
    worker_request_stop(&worker);
    while (heard()[0] != '\0') { /* a full socket would block the worker */
    }
    worker_stop(&worker);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("notify");
    TCase *tests = tcase_create("notify");

    tcase_add_checked_fixture(tests, NULL, leave);
    tcase_add_loop_test(tests, systemd_hears_what_is_said, 0, 2);
    tcase_add_test(tests, without_systemd_nothing_happens);
    tcase_add_test(tests, signs_of_life_come_well_before_the_watchdog_bites);
    tcase_add_test(tests, a_long_start_keeps_the_watchdog_quiet);
    suite_add_tcase(suite, tests);
    return run_suite(suite);
}

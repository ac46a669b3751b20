/* When the owner's command runs, and what it gets.
 * tests/mount/monitoring/notify.sh has a real cluster. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "common/fd_io.h"
#include "ctl/notify/notice_sender.h"
#include "ctl/notify/notify.h"
#include "ctl/notify/notify_shell.h"
#include "tests/run_suite.h"

constexpr int64_t DELAY_MS = 30000;
#define COMMAND "printf '%s,' \"$GABION_HEALTH\" >>sent"

static const struct notice healthy = { .health = "healthy" };
static const struct notice unknown = { .condition = 1,
                                       .is_provisional = true,
                                       .health = "unknown" };
static const struct notice degraded = { .condition = 2,
                                        .needs_reminder = true,
                                        .health = "degraded" };
static const struct notice at_risk = { .condition = UINT32_MAX,
                                       .needs_reminder = true,
                                       .health = "at risk" };

static char dir[64];
static struct notice_sender sender;
static int64_t now_ms;

static void restart(void)
{
    sender = (struct notice_sender){ .command = COMMAND,
                                     .state = "state",
                                     .delay_ms = DELAY_MS };
    notice_sender_init(&sender, now_ms);
}

static void set_up(void)
{
    (void)snprintf(dir, sizeof dir, "/tmp/gabion-test-sender-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    ck_assert_int_eq(chdir(dir), 0);
    now_ms = 0;
    restart();
}

static void tear_down(void)
{
    (void)unlink("sent");
    (void)unlink("state");
    ck_assert_int_eq(rmdir(dir), 0);
}

/* The cluster is in this condition from now on, for `duration_ms`. */
static void stay(const struct notice *notice, int64_t duration_ms)
{
    notice_sender_update(&sender, notice, now_ms);
    now_ms += duration_ms;
    notice_sender_update(&sender, notice, now_ms);
}

/* The text lasts until the next call. It is "" if the file is missing. */
static const char *read_text(const char *name)
{
    static char text[1024];
    int fd = open(name, O_RDONLY | O_CLOEXEC);

    memset(text, 0, sizeof text);
    if (fd >= 0) {
        ck_assert_int_ge(fd_read_all(fd, text, sizeof text - 1), 0);
        (void)close(fd);
    }
    return text;
}

START_TEST(each_lasting_change_is_sent_once)
{
    stay(&healthy, DELAY_MS);
    stay(&degraded, DELAY_MS);
    stay(&degraded, DELAY_MS);
    stay(&at_risk, DELAY_MS);
    stay(&healthy, DELAY_MS);
    ck_assert_str_eq(read_text("sent"), "degraded,at risk,healthy,");
}
END_TEST

START_TEST(restarts_of_a_node_send_nothing)
{
    for (int i = 0; i < 2; i++) {
        stay(&degraded, DELAY_MS - 1);
        stay(&unknown, 10 * DELAY_MS);
        stay(&healthy, 0);
    }
    ck_assert_str_eq(read_text("sent"), "");
    stay(&unknown, NOTICE_SENDER_PROVISIONAL_MS);
    ck_assert_str_eq(read_text("sent"), "unknown,");
}
END_TEST

START_TEST(alternating_faults_do_not_hide_each_other)
{
    stay(&degraded, DELAY_MS / 2);
    stay(&at_risk, DELAY_MS / 2);
    ck_assert_str_eq(read_text("sent"), "at risk,");
}
END_TEST

START_TEST(only_a_fault_is_repeated_daily)
{
    stay(&healthy, NOTICE_SENDER_REMINDER_MS);
    stay(&degraded, DELAY_MS);
    stay(&degraded, NOTICE_SENDER_REMINDER_MS - 1);
    ck_assert_str_eq(read_text("sent"), "degraded,");
    stay(&degraded, 1);
    ck_assert_str_eq(read_text("sent"), "degraded,degraded,");
}
END_TEST

START_TEST(a_failed_command_is_retried_after_a_pause)
{
    sender.command = "exit 1";
    stay(&degraded, DELAY_MS);
    ck_assert_str_eq(read_text("state"), "");
    sender.command = COMMAND;
    stay(&degraded, NOTICE_SENDER_RETRY_MS_MIN - 1);
    ck_assert_str_eq(read_text("sent"), "");
    stay(&degraded, 1);
    ck_assert_str_eq(read_text("sent"), "degraded,");
}
END_TEST

START_TEST(a_restart_neither_repeats_nor_loses_a_change)
{
    stay(&at_risk, DELAY_MS);
    restart();
    stay(&at_risk, DELAY_MS);
    restart();
    stay(&healthy, DELAY_MS);
    ck_assert_str_eq(read_text("sent"), "at risk,healthy,");
}
END_TEST

START_TEST(a_foreign_state_file_is_kept_and_stops_nothing)
{
    ck_assert_int_eq(fd_replace_file(AT_FDCWD, "state", "key", 3), 0);
    restart();
    stay(&degraded, DELAY_MS);
    ck_assert_str_eq(read_text("sent"), "degraded,");
    ck_assert_str_eq(read_text("state"), "key");
}
END_TEST

START_TEST(a_server_that_keeps_failing_reports_it_once)
{
    notify_failure(COMMAND, "state", "no disk");
    notify_failure(COMMAND, "state", "still no disk");
    restart();
    stay(&healthy, DELAY_MS);
    ck_assert_str_eq(read_text("sent"), "unreachable,healthy,");
}
END_TEST

START_TEST(the_subject_is_one_line_of_literal_text)
{
    notify_failure("test \"$(cat)\" = \"$GABION_SUBJECT\" && "
                   "echo \"${GABION_SUBJECT#*: }\" >sent",
                   nullptr, "/ann's $HOME\r\nfiles");
    ck_assert_str_eq(read_text("sent"), "unreachable: /ann's $HOME??files\n");
}
END_TEST

START_TEST(a_command_that_hangs_is_ended)
{
    struct errmsg msg;

    ck_assert_int_eq(notify_shell_run("sleep 1000", &healthy, 50, &msg), -EIO);
    ck_assert_ptr_nonnull(strstr(msg.text, "timed out"));
}
END_TEST

START_TEST(without_sendmail_root_gets_mail_through_mail)
{
    static const char script[] = "#!/bin/sh\nread -r line\n"
                                 "echo \"$1|$2|$3|$line\" >sent\n";
    const struct notice notice = { .health = "degraded",
                                   .subject = { "a $b" } };
    int fd = open("mail", O_WRONLY | O_CREAT | O_CLOEXEC, 0700);
    struct errmsg msg;

    ck_assert_int_eq(write(fd, script, strlen(script)), strlen(script));
    ck_assert_int_eq(close(fd), 0);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): there is one thread */
    ck_assert_int_eq(setenv("PATH", dir, 1), 0);
    ck_assert_int_eq(notify_shell_run(notify_find_mailer(), &notice,
                                      NOTIFY_SHELL_TIMEOUT_MS, &msg),
                     0);
    ck_assert_str_eq(read_text("sent"), "-s|a $b|root|a $b\n");
    ck_assert_int_eq(unlink("mail"), 0);
    ck_assert_ptr_null(notify_find_mailer());
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("notice_sender");
    TCase *tc = tcase_create("notice_sender");

    tcase_set_timeout(tc, 120);
    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_add_test(tc, each_lasting_change_is_sent_once);
    tcase_add_test(tc, restarts_of_a_node_send_nothing);
    tcase_add_test(tc, alternating_faults_do_not_hide_each_other);
    tcase_add_test(tc, only_a_fault_is_repeated_daily);
    tcase_add_test(tc, a_failed_command_is_retried_after_a_pause);
    tcase_add_test(tc, a_restart_neither_repeats_nor_loses_a_change);
    tcase_add_test(tc, a_foreign_state_file_is_kept_and_stops_nothing);
    tcase_add_test(tc, a_server_that_keeps_failing_reports_it_once);
    tcase_add_test(tc, the_subject_is_one_line_of_literal_text);
    tcase_add_test(tc, a_command_that_hangs_is_ended);
    /* The machine's own sendmail would come first, and send real mail. */
    if (access("/usr/sbin/sendmail", X_OK) != 0 &&
        access("/usr/lib/sendmail", X_OK) != 0) {
        tcase_add_test(tc, without_sendmail_root_gets_mail_through_mail);
    }
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}

/* The fields that libsystemd is given for a line. No journald takes part. */
#include <errno.h>
#include <stdbool.h>
#include <string.h>
#include <sys/uio.h>

#include <check.h>

#include "storaged/journal.h"
#include "tests/run_suite.h"

static char sent[4096]; /* each field, and '|' */
static int n_sent;
static int send_rc;
static bool has_socket;

int __wrap_access(const char *path, int mode);
int __wrap_sd_journal_sendv(const struct iovec *fields, int n);

int __wrap_access(const char *path, int mode)
{
    (void)path;
    (void)mode;
    errno = ENOENT;
    return has_socket ? 0 : -1;
}

int __wrap_sd_journal_sendv(const struct iovec *fields, int n)
{
    for (n_sent = 0; n_sent < n; n_sent++) {
        (void)strncat(sent, fields[n_sent].iov_base, fields[n_sent].iov_len);
        (void)strcat(sent, "|");
    }
    return send_rc;
}

static void set_up(void)
{
    sent[0] = '\0';
    send_rc = 0;
    has_socket = true;
}

#define LINE(message, fields)                                               \
    {                                                                       \
        message, "MESSAGE=" message "|PRIORITY=4|SYSLOG_FACILITY=3|" fields \
    }

static const struct {
    const char *message;
    const char *fields;
} lines[] = {
    LINE("", ""),
    LINE("disk full", "GABION_EVENT=disk full|"),
    LINE("is up node=3 p99_ms=x",
         "GABION_EVENT=is up|GABION_NODE=3|GABION_P99_MS=x|"),
    LINE("why=\"a b=c\" d=e=f", "GABION_WHY=a b=c|GABION_D=e=f|"),
    LINE("a= b=\"\" and c=", "GABION_A=|GABION_B=|GABION_C=|"),
    LINE("why=\"cut sho", "GABION_WHY=cut sho|"),
    LINE("= --a=b PRIORITY=0", "GABION_EVENT== --a=b PRIORITY=0|"),
    LINE("priority=0", "GABION_PRIORITY=0|"),
};

START_TEST(pairs_become_fields)
{
    ck_assert_int_eq(journal_send(4, lines[_i].message), 0);
    ck_assert_str_eq(sent, lines[_i].fields);
}
END_TEST

START_TEST(too_many_pairs_stay_in_the_message)
{
    char message[512] = "many";

    for (unsigned i = 0; i < 2 * JOURNAL_PAIRS_MAX; i++) {
        (void)strcat(message, " a=1");
    }
    ck_assert_int_eq(journal_send(4, message), 0);
    ck_assert_int_eq(n_sent, 4 + JOURNAL_PAIRS_MAX);
    ck_assert_ptr_nonnull(strstr(sent, message));
}
END_TEST

START_TEST(a_line_that_does_not_arrive_is_an_error)
{
    send_rc = -EMFILE;
    ck_assert_int_eq(journal_send(4, "lost"), -EMFILE);
    has_socket = false;
    ck_assert_int_eq(journal_send(4, "lost"), -ENOENT);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("journal");
    TCase *tcase = tcase_create("journal");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, NULL);
    tcase_add_loop_test(tcase, pairs_become_fields, 0,
                        sizeof lines / sizeof *lines);
    tcase_add_test(tcase, too_many_pairs_stay_in_the_message);
    tcase_add_test(tcase, a_line_that_does_not_arrive_is_an_error);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

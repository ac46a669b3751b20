/* Running other programs. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "ctl/util/program.h"
#include "tests/run_suite.h"

/* Elsewhere in Gabion, ENOEXEC is an error of SQLite. */
START_TEST(a_file_that_is_no_program_is_reported_as_such)
{
    char path[] = "/tmp/gabion-program-XXXXXX";
    const char *const argv[] = { path, nullptr };
    struct errmsg msg = { "" };
    int fd = mkstemp(path);
    int rc;

    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(fchmod(fd, 0700), 0);
    ck_assert_int_eq(close(fd), 0);
    rc = program_run(argv, -1, &msg);
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_int_eq(rc, -ENOEXEC);
    ck_assert_msg(strstr(msg.text, "Exec format error") != nullptr, "%s",
                  msg.text);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("program");
    TCase *tcase = tcase_create("program");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, a_file_that_is_no_program_is_reported_as_such);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

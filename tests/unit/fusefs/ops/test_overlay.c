/* Which kernels may use TMPFILE in overlays. */
#include <check.h>

#include "fusefs/ops/overlay.h"
#include "tests/run_suite.h"

static const struct {
    const char *release;
    bool has_tmpfile;
} kernels[] = {
    { "6.1.0-50-amd64", false },
    { "6.8.0-31-generic", false },
    { "6.12.95+deb12-amd64", false },
    { "6.12.101+deb13-amd64", true },
    { "6.13.0", false },
    { "7.1.3", false },
    { "7.2.0", true },
    { "7.10.1-arch1-1", true },
    { "10.0.0", true },
};

START_TEST(releases_are_compared_by_number)
{
    ck_assert_int_eq(overlay_has_tmpfile(kernels[_i].release),
                     kernels[_i].has_tmpfile);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("overlay");
    TCase *tcase = tcase_create("overlay");

    tcase_add_loop_test(tcase, releases_are_compared_by_number, 0,
                        (int)(sizeof kernels / sizeof *kernels));
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

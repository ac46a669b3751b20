/* What shows how far a long command is. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <check.h>

#include "common/terminal/progress.h"
#include "tests/run_suite.h"

#define WORDS "3 objects in repair, 12 MiB/s"

/* What a terminal of so many columns gets; it is drawn once. */
static void draw(unsigned short columns, char text[256])
{
    struct winsize size = { .ws_row = 24, .ws_col = columns };
    struct progress progress;
    int terminal = posix_openpt(O_RDWR | O_NOCTTY);
    int line;
    FILE *file;
    ssize_t n;

    ck_assert_int_ge(terminal, 0);
    ck_assert_int_eq(grantpt(terminal), 0);
    ck_assert_int_eq(unlockpt(terminal), 0);
    ck_assert_int_eq(ioctl(terminal, TIOCSWINSZ, &size), 0);
    /* Not ours to be hung up by: a test may lead its session. */
    line = open(ptsname(terminal), O_RDWR | O_NOCTTY);
    ck_assert_int_ge(line, 0);
    file = fdopen(line, "r+");
    ck_assert_ptr_nonnull(file);
    progress_init(&progress, file);
    progress_show(&progress, 1, 2, WORDS);
    n = read(terminal, text, 255);
    ck_assert_int_gt(n, 0);
    text[n] = '\0';
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_int_eq(close(terminal), 0);
}

static const struct {
    unsigned short columns;
    const char *line;
} lines[] = {
    { 200, "[###############               ]  50 %  " WORDS },
    { 50, "[#####     ]  50 %  " WORDS },
    { 40, " 50 %  " WORDS },
    { 20, " 50 %  3 objects in" },
    { 0, "[###############               ]  50 %  " WORDS }, /* not known */
};

START_TEST(line_is_never_wider_than_the_terminal)
{
    char text[256];

    draw(lines[_i].columns, text);
    ck_assert_str_eq(text + strlen("\r\033[K"), lines[_i].line);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("progress");
    TCase *tcase = tcase_create("progress");

    tcase_add_loop_test(tcase, line_is_never_wider_than_the_terminal, 0,
                        (int)(sizeof lines / sizeof *lines));
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

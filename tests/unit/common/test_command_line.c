/* Command-line parsing. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <check.h>

#include "common/command_line.h"
#include "tests/run_suite.h"

constexpr int N_WORDS_MAX = 12;
constexpr int TEXT_SIZE = 128;

static const struct option options[] = {
    { "config", required_argument, nullptr, 'c' },
    { "force", no_argument, nullptr, 'f' },
    { nullptr, 0, nullptr, 0 },
};

/* Split `text` at its spaces. Returns argc. */
static int split(char *text, char **argv)
{
    int argc = 0;

    while (text != nullptr) {
        argv[argc++] = strsep(&text, " ");
    }
    argv[argc] = nullptr;
    return argc;
}

/* Each result is "KEY" or "KEY(VALUE)"; the key of an operand is '.'. */
static const struct {
    const char *line;
    const char *results;
    const char *error;
} lines[] = {
    { "x", "", "" },
    { "x a --config b c --force", ".(a)c(b).(c)f", "" },
    { "x --config=a=b --config= -", "c(a=b)c().(-)", "" },
    { "x --config --force", "c(--force)", "" },
    { "x --config", "c()", "" },
    { "x -fv -oa -o b", "fvo(a)o(b)", "" },
    { "x -f -- --force --", "f.(--force).(--)", "" },
    { "x --", "", "" },
    { "x -o", "", "-o needs a value" },
    { "x a -fzv", ".(a)f", "unknown option '-fzv': see --help" },
    { "x -c a", "", "unknown option '-c': see --help" },
    { "x --forc", "",
      "unknown option '--forc' (did you mean '--force'?): see --help" },
    { "x --conf a", "",
      "unknown option '--conf' (did you mean '--config'?): see --help" },
    { "x --conf", "",
      "unknown option '--conf' (did you mean '--config'?): see --help" },
    { "x --force=1", "",
      "unknown option '--force=1' (did you mean '--force'?): see --help" },
};

static void check_line(size_t i)
{
    char text[TEXT_SIZE];
    char results[TEXT_SIZE] = "";
    char *argv[N_WORDS_MAX];
    struct command_line line;
    struct errmsg msg = { "" };
    int key;

    (void)snprintf(text, sizeof text, "%s", lines[i].line);
    command_line_init(&line, split(text, argv), argv, "fvo:", options);
    while ((key = command_line_next(&line, &msg)) > 0) {
        size_t n = strlen(results);

        results[n++] = (char)(key == COMMAND_LINE_OPERAND ? '.' : key);
        if (line.value != nullptr) {
            (void)snprintf(results + n, sizeof results - n, "(%s)", line.value);
        }
    }
    ck_assert_str_eq(results, lines[i].results);
    ck_assert_str_eq(msg.text, lines[i].error);
    ck_assert_int_eq(key, lines[i].error[0] != '\0' ? -EINVAL : 0);
}

/* In one process, so that state left over from a line would show. */
START_TEST(arguments_are_returned_in_order)
{
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        check_line(i);
    }
}
END_TEST

START_TEST(help_is_found_anywhere_but_in_the_program_name)
{
    char with[] = "x --unknown --config -h";
    char without[] = "--help --helpful";
    char *argv[N_WORDS_MAX];

    ck_assert(command_line_has_help(split(with, argv), argv));
    ck_assert(!command_line_has_help(split(without, argv), argv));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("command_line");
    TCase *tcase = tcase_create("command_line");

    tcase_add_test(tcase, arguments_are_returned_in_order);
    tcase_add_test(tcase, help_is_found_anywhere_but_in_the_program_name);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

#include "tests/run_suite.h"

#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#define MARKS_EXACT 10000u
#define MARK_PERIOD 1000u

/* The linker's --wrap sends all calls of _mark_point() to mark_in_main(). */
void mark_in_check(const char *file, int line) __asm__("__real__mark_point");
void mark_in_main(const char *file, int line) __asm__("__wrap__mark_point");

/* The forks between this process and the one that runs the test. */
static int n_forks;

static void count_fork(void)
{
    n_forks++;
}

/* Each assertion that holds records its position in a file. With CK_FORK=no,
 * Check replaces that file after a fixture's set-up, without regard to threads
 * that the fixture has started. They must therefore not write to it. Nor must
 * a test's child: if it is killed, half a record may stay, and Check exits.
 *
 * A record costs three system calls, and serves only to locate a crash or a
 * timeout. So a test with very many assertions records only some of them. */
void mark_in_main(const char *file, int line)
{
    static _Thread_local unsigned n_marks;

    if (++n_marks > MARKS_EXACT && n_marks % MARK_PERIOD != 0) {
        return;
    }
    if (n_forks <= 0 && gettid() == getpid()) {
        mark_in_check(file, line);
    }
}

int run_suite(Suite *suite)
{
    SRunner *runner = srunner_create(suite);
    int n_failed;

    n_forks = srunner_fork_status(runner) == CK_FORK ? -1 : 0;
    if (pthread_atfork(NULL, NULL, count_fork) != 0) {
        abort();
    }
    srunner_run_all(runner, CK_ENV);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

unsigned test_sized(unsigned short_form, unsigned long_form)
{
    const char *text = getenv("GABION_TEST_LONG");

    return text != NULL && text[0] != '\0' ? long_form : short_form;
}

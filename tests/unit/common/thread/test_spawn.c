/* What a started program inherits. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>

#include "common/thread/spawn.h"
#include "tests/run_suite.h"

static int run_shell(const char *command, struct spawn spawn)
{
    const char *const argv[] = { "sh", "-c", command, nullptr };

    spawn.argv = argv;
    return spawn_run(&spawn);
}

START_TEST(a_status_differs_from_an_error)
{
    ck_assert_int_eq(run_shell("exit 2", (struct spawn){ 0 }),
                     W_EXITCODE(2, 0));
    ck_assert_int_eq(run_shell("", (struct spawn){ .program = "/nothing" }),
                     -ENOENT);
}
END_TEST

START_TEST(it_gets_the_descriptors_directory_and_variables)
{
    const struct spawn_fd fds[] = {
        { open("/dev/zero", O_RDONLY | O_CLOEXEC), 3 }, { -1, 4 }
    };
    char variable[] = "WORD=given";
    char *variables[] = { variable, nullptr };

    ck_assert_int_eq(dup2(fds[0].fd, 50), 50);
    ck_assert_int_eq(run_shell("[ fd/3 -ef /dev/zero ] && [ ! -e fd/50 ] && "
                               "[ $WORD = given ]",
                               (struct spawn){ .variables = variables,
                                               .directory = "/dev",
                                               .fds = fds,
                                               .n_fds = 2,
                                               .close_from = 4 }),
                     0);
    ck_assert_int_eq(run_shell("[ -e /dev/fd/50 ]", (struct spawn){ 0 }), 0);
    ck_assert_int_eq(close(fds[0].fd) | close(50), 0);
}
END_TEST

START_TEST(signals_are_reset_only_on_request)
{
    const struct spawn reset = { .flags = POSIX_SPAWN_SETSIGMASK |
                                          POSIX_SPAWN_SETSIGDEF };
    sigset_t blocked;

    (void)sigemptyset(&blocked);
    (void)sigaddset(&blocked, SIGPIPE);
    (void)pthread_sigmask(SIG_BLOCK, &blocked, nullptr);
    (void)signal(SIGPIPE, SIG_IGN);
    ck_assert_int_eq(run_shell("kill -PIPE $$", (struct spawn){ 0 }), 0);
    ck_assert_int_eq(run_shell("kill -PIPE $$", reset), W_EXITCODE(0, SIGPIPE));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("spawn");
    TCase *tcase = tcase_create("spawn");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, a_status_differs_from_an_error);
    tcase_add_test(tcase, it_gets_the_descriptors_directory_and_variables);
    tcase_add_test(tcase, signals_are_reset_only_on_request);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

/* The monotonic clock of a process that skips its pauses. */
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "common/clock_pause.h"
#include "tests/run_suite.h"

constexpr int PAUSE_MS = 2000;

/* Stop this process for PAUSE_MS. */
static void be_paused(void)
{
    pid_t self = getpid();
    pid_t child = fork();

    ck_assert_int_ge(child, 0);
    if (child == 0) {
        (void)kill(self, SIGSTOP);
        (void)usleep(PAUSE_MS * 1000);
        (void)kill(self, SIGCONT);
        _exit(0);
    }
    ck_assert_int_eq(waitpid(child, nullptr, 0), child);
}

START_TEST(pause_counts_for_leases_but_not_for_deadlines)
{
    pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    pthread_cond_t cond;
    int64_t boot_ms = clock_boot_ms();
    int64_t mono_ms;
    int64_t skipped_ms;

    ck_assert_int_eq(clock_skip_pauses(), 0);
    mono_ms = clock_mono_ms();
    be_paused();
    skipped_ms = mono_ms - clock_mono_ms();
    skipped_ms += clock_boot_ms() - boot_ms;
    ck_assert_int_ge(skipped_ms, (PAUSE_MS - CLOCK_PAUSE_COUNTED_MS) / 2);

    /* The clock goes on, and waits last until their deadline in it. */
    mono_ms = clock_mono_ms() + 500;
    clock_cond_init(&cond);
    (void)pthread_mutex_lock(&lock);
    while (clock_cond_wait(&cond, &lock, mono_ms)) {
    }
    (void)pthread_mutex_unlock(&lock);
    ck_assert_int_ge(clock_mono_ms(), mono_ms);
    ck_assert_int_gt(clock_system_ms(mono_ms), mono_ms);
    ck_assert_int_eq(clock_system_ms(INT64_MAX), INT64_MAX);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("clock_pause");
    TCase *tcase = tcase_create("clock_pause");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, pause_counts_for_leases_but_not_for_deadlines);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

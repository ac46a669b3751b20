/* Wake-ups, timers and stopping of the background worker. */
#include <semaphore.h>

#include <check.h>

#include "common/clock.h"
#include "common/thread/worker.h"
#include "tests/run_suite.h"

struct probe {
    struct worker worker;
    sem_t entered;    /* posted by each step */
    sem_t go;         /* awaited by each step */
    int64_t delay_ms; /* returned by each step */
    bool was_current; /* the result of worker_is_current() */
    unsigned n_steps;
    char name[16];
};

static void wait_for(sem_t *sem)
{
    while (sem_wait(sem) != 0) {
    }
}

static int64_t step(void *context)
{
    struct probe *probe = context;

    probe->n_steps++;
    probe->was_current = worker_is_current(&probe->worker);
    (void)pthread_getname_np(pthread_self(), probe->name, sizeof probe->name);
    (void)sem_post(&probe->entered);
    wait_for(&probe->go);
    return probe->delay_ms;
}

/* Returns once the first step has begun. */
static void start(struct probe *probe, int64_t pause_ms)
{
    (void)sem_init(&probe->entered, 0, 0);
    (void)sem_init(&probe->go, 0, 0);
    ck_assert_int_eq(
        worker_start(&probe->worker, "probe", step, probe, pause_ms), 0);
    wait_for(&probe->entered);
}

static void next_step(struct probe *probe)
{
    (void)sem_post(&probe->go);
    wait_for(&probe->entered);
}

static void stop(struct probe *probe)
{
    worker_request_stop(&probe->worker);
    (void)sem_post(&probe->go);
    worker_stop(&probe->worker);
}

START_TEST(a_wake_up_during_a_step_causes_another_step)
{
    struct probe probe = { .delay_ms = WORKER_NO_TIMER };

    start(&probe, 0);
    worker_wake(&probe.worker);
    next_step(&probe);
    worker_wake(&probe.worker); /* dropped by the stop */
    stop(&probe);
    ck_assert_uint_eq(probe.n_steps, 2);
    ck_assert_str_eq(probe.name, "probe");
    ck_assert(probe.was_current && !worker_is_current(&probe.worker));
}
END_TEST

START_TEST(the_timer_causes_a_step_after_its_delay)
{
    struct probe probe = { .delay_ms = 20 };
    int64_t before_ms = clock_mono_ms();

    start(&probe, 0);
    next_step(&probe);
    ck_assert_int_ge(clock_mono_ms(), before_ms + 20);
    stop(&probe);
}
END_TEST

START_TEST(a_wake_up_overrides_the_timer_but_not_the_pause)
{
    struct probe probe = { .delay_ms = INT64_MAX };
    int64_t before_ms = clock_mono_ms();

    start(&probe, 30);
    worker_wake(&probe.worker);
    next_step(&probe);
    ck_assert_int_ge(clock_mono_ms(), before_ms + 30);
    stop(&probe);
}
END_TEST

START_TEST(a_worker_that_is_not_running_can_be_woken_and_stopped)
{
    struct worker unused = { 0 };
    struct probe probe = { .delay_ms = WORKER_NO_TIMER };

    worker_wake(&unused);
    ck_assert(!worker_is_stopping(&unused));
    worker_stop(&unused);
    ck_assert(worker_is_stopping(&unused));

    worker_wake(&probe.worker);
    start(&probe, 0);
    stop(&probe);
    worker_wake(&probe.worker);
    worker_stop(&probe.worker);
    ck_assert_uint_eq(probe.n_steps, 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("worker");
    TCase *tcase = tcase_create("worker");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, a_wake_up_during_a_step_causes_another_step);
    tcase_add_test(tcase, the_timer_causes_a_step_after_its_delay);
    tcase_add_test(tcase, a_wake_up_overrides_the_timer_but_not_the_pause);
    tcase_add_test(tcase,
                   a_worker_that_is_not_running_can_be_woken_and_stopped);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

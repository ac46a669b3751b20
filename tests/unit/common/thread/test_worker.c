/* Wake-ups, timers and stopping of the background worker. */
#include <semaphore.h>
#include <sys/stat.h>
#include <unistd.h>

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
    bool is_released;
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

enum threads {
    OWN,
    SHARED
};

/* Returns once the first step has begun. */
static void start(struct probe *probe, enum threads threads, int64_t pause_ms)
{
    (void)sem_init(&probe->entered, 0, 0);
    (void)sem_init(&probe->go, 0, 0);
    ck_assert_int_eq((threads == OWN ? worker_start : worker_start_shared)(
                         &probe->worker, "probe", step, probe, pause_ms),
                     0);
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

    start(&probe, _i, 0);
    worker_wake(&probe.worker);
    next_step(&probe);
    worker_wake(&probe.worker); /* dropped by the stop */
    stop(&probe);
    ck_assert_uint_eq(probe.n_steps, 2);
    ck_assert_str_eq(probe.name, "probe");
    ck_assert(probe.was_current == (_i == OWN));
    ck_assert(!worker_is_current(&probe.worker));
}
END_TEST

START_TEST(the_timer_causes_a_step_after_its_delay)
{
    struct probe probe = { .delay_ms = 20 };
    int64_t before_ms = clock_mono_ms();

    start(&probe, _i, 0);
    next_step(&probe);
    ck_assert_int_ge(clock_mono_ms(), before_ms + 20);
    stop(&probe);
}
END_TEST

START_TEST(a_wake_up_overrides_the_timer_but_not_the_pause)
{
    struct probe probe = { .delay_ms = INT64_MAX };
    int64_t before_ms = clock_mono_ms();

    start(&probe, _i, 30);
    worker_wake(&probe.worker);
    next_step(&probe);
    ck_assert_int_ge(clock_mono_ms(), before_ms + 30);
    stop(&probe);
}
END_TEST

START_TEST(the_earliest_of_delayed_wake_ups_causes_a_step)
{
    struct probe probe = { .delay_ms = WORKER_NO_TIMER };
    int64_t before_ms = clock_mono_ms();

    start(&probe, _i, 0);
    worker_wake_in(&probe.worker, INT32_MAX);
    worker_wake_in(&probe.worker, 20);
    worker_wake_in(&probe.worker, INT32_MAX);
    next_step(&probe);
    ck_assert_int_ge(clock_mono_ms(), before_ms + 20);
    (void)sem_post(&probe.go);
    (void)usleep(20000); /* the worker is probably asleep now */
    worker_wake_in(&probe.worker, 1);
    wait_for(&probe.entered);
    stop(&probe);
    ck_assert_uint_eq(probe.n_steps, 3);
}
END_TEST

START_TEST(a_worker_that_is_not_running_can_be_woken_and_stopped)
{
    struct worker unused = { 0 };
    struct probe probe = { .delay_ms = WORKER_NO_TIMER };

    worker_wake(&unused);
    worker_wake_in(&unused, 0);
    ck_assert(!worker_is_stopping(&unused));
    worker_stop(&unused);
    ck_assert(worker_is_stopping(&unused));

    worker_wake(&probe.worker);
    start(&probe, _i, 0);
    stop(&probe);
    worker_wake(&probe.worker);
    worker_stop(&probe.worker);
    ck_assert_uint_eq(probe.n_steps, 1);
}
END_TEST

static struct job_local local;

static void note_release(void *value)
{
    ((struct probe *)value)->is_released = true;
}

/* Keeps the probe in `local`, and counts the steps that find it there. */
static int64_t local_step(void *context)
{
    struct probe *probe = context;

    if (job_local_get(&local) == nullptr) {
        ck_assert_int_eq(job_local_set(&local, probe), 0);
    } else {
        probe->n_steps += job_local_get(&local) == probe;
    }
    (void)sem_post(&probe->entered);
    return WORKER_NO_TIMER;
}

START_TEST(a_worker_keeps_its_local_value_until_it_stops)
{
    struct probe probes[2] = { 0 };

    ck_assert_int_eq(job_local_init(&local, note_release), 0);
    for (size_t i = 0; i < 2; i++) {
        (void)sem_init(&probes[i].entered, 0, 0);
        ck_assert_int_eq(
            (_i == OWN ? worker_start : worker_start_shared)(
                &probes[i].worker, "probe", local_step, &probes[i], 0),
            0);
        wait_for(&probes[i].entered);
    }
    for (size_t i = 0; i < 20; i++) {
        worker_wake(&probes[i % 2].worker);
        wait_for(&probes[i % 2].entered);
    }
    for (size_t i = 0; i < 2; i++) {
        ck_assert(!probes[i].is_released);
        worker_stop(&probes[i].worker);
        ck_assert(probes[i].is_released);
        ck_assert_uint_eq(probes[i].n_steps, 10);
    }
    job_local_close(&local);
}
END_TEST

static unsigned count_threads(void)
{
    struct stat attr;

    ck_assert_int_eq(stat("/proc/self/task", &attr), 0);
    return (unsigned)attr.st_nlink - 2;
}

static void await_threads(unsigned n_max)
{
    int64_t end_ms = clock_mono_ms() + 30000;

    while (count_threads() > n_max) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(1000);
    }
}

START_TEST(shared_threads_grow_while_steps_block_and_then_shrink)
{
    enum {
        N = 40
    };
    struct probe probes[N] = { 0 };
    unsigned n_before = count_threads();

    for (size_t i = 0; i < N; i++) {
        probes[i].delay_ms = WORKER_NO_TIMER;
        start(&probes[i], SHARED, 0);
    }
    for (size_t i = 0; i < N; i++) {
        (void)sem_post(&probes[i].go);
    }
    await_threads(n_before + 4);
    for (size_t i = 0; i < N; i++) {
        worker_wake(&probes[i].worker);
        wait_for(&probes[i].entered);
    }
    for (size_t i = 0; i < N; i++) {
        stop(&probes[i]);
        ck_assert_uint_eq(probes[i].n_steps, 2);
    }
    await_threads(n_before);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("worker");
    TCase *tcase = tcase_create("worker");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, a_wake_up_during_a_step_causes_another_step, OWN,
                        SHARED + 1);
    tcase_add_loop_test(tcase, the_timer_causes_a_step_after_its_delay, OWN,
                        SHARED + 1);
    tcase_add_loop_test(tcase, a_wake_up_overrides_the_timer_but_not_the_pause,
                        OWN, SHARED + 1);
    tcase_add_loop_test(tcase, the_earliest_of_delayed_wake_ups_causes_a_step,
                        OWN, SHARED + 1);
    tcase_add_loop_test(tcase,
                        a_worker_that_is_not_running_can_be_woken_and_stopped,
                        OWN, SHARED + 1);
    tcase_add_test(tcase,
                   shared_threads_grow_while_steps_block_and_then_shrink);
    tcase_add_loop_test(tcase, a_worker_keeps_its_local_value_until_it_stops,
                        OWN, SHARED + 1);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

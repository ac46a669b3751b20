#include <semaphore.h>

#include <check.h>

#include "storaged/meta/shard/shard_job.h"
#include "tests/run_suite.h"

static sem_t stepped;
static bool has_led;
static unsigned n_closed;

static int64_t lead(void *state)
{
    ck_assert(!shard_job_should_abort(state));
    has_led = true;
    (void)sem_post(&stepped);
    return WORKER_NO_TIMER;
}

static int64_t follow(void *state)
{
    ck_assert(shard_job_should_abort(state));
    has_led = false;
    (void)sem_post(&stepped);
    return WORKER_NO_TIMER;
}

static int fail_init(void *)
{
    return -EINVAL;
}

static void count_close(void *)
{
    n_closed++;
}

static const struct shard_job_type type = { .name = "test",
                                            .size = sizeof(struct shard_job),
                                            .lead = lead,
                                            .follow = follow,
                                            .close = count_close };

START_TEST(the_step_depends_on_the_leadership)
{
    struct shard_jobs jobs = { .term = 0 };
    struct shard_job *job = shard_job_new(&jobs, &type);

    (void)sem_init(&stepped, 0, 0);
    ck_assert_int_eq(shard_jobs_start(&jobs), 0);
    ck_assert(sem_wait(&stepped) == 0 && !has_led);
    jobs.term = 2;
    worker_wake(&job->worker);
    ck_assert(sem_wait(&stepped) == 0 && has_led);
    shard_jobs_stop(&jobs);
    ck_assert(shard_job_should_abort(job));
    shard_jobs_free(&jobs);
}
END_TEST

START_TEST(the_queue_is_ordered_and_bounded)
{
    static char rpcs[SHARD_JOB_REQUESTS_MAX];
    struct shard_job_request taken[SHARD_JOB_REQUESTS_MAX];
    struct shard_jobs jobs = { .term = 0 };
    struct shard_job *job = shard_job_new(&jobs, &type);

    for (size_t i = 0; i < sizeof rpcs; i++) {
        ck_assert_int_eq(shard_job_enqueue(job, (void *)&rpcs[i]), 0);
    }
    ck_assert_int_eq(shard_job_enqueue(job, nullptr), -EAGAIN);
    ck_assert_uint_eq(shard_job_take(job, 2, taken), 2);
    ck_assert_ptr_eq(taken[1].rpc, &rpcs[1]);
    ck_assert_uint_eq(shard_job_take(job, sizeof rpcs, taken), sizeof rpcs - 2);
    ck_assert_ptr_eq(taken[0].rpc, &rpcs[2]);
    shard_jobs_stop(&jobs);
    ck_assert_int_eq(shard_job_enqueue(job, nullptr), -ECANCELED);
    shard_jobs_free(&jobs);
}
END_TEST

START_TEST(a_failed_job_is_closed_and_no_other_follows)
{
    struct shard_job_type failing = type;
    struct shard_jobs jobs = { .term = 0 };

    n_closed = 0;
    failing.init = fail_init;
    ck_assert_ptr_null(shard_job_new(&jobs, &failing));
    ck_assert_ptr_null(shard_job_new(&jobs, &type));
    ck_assert_int_eq(jobs.rc, -EINVAL);
    shard_jobs_free(&jobs);
    ck_assert_uint_eq(n_closed, 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("shard_job");
    TCase *tcase = tcase_create("shard_job");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, the_step_depends_on_the_leadership);
    tcase_add_test(tcase, the_queue_is_ordered_and_bounded);
    tcase_add_test(tcase, a_failed_job_is_closed_and_no_other_follows);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

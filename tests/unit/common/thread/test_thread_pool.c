/* Jobs and tasks of the thread pool. */
#include <errno.h>
#include <pthread.h>
#include <semaphore.h>

#include <check.h>

#include "common/clock.h"
#include "common/container.h"
#include "common/thread/thread_pool.h"
#include "tests/run_suite.h"

constexpr unsigned TASKS = 16;
constexpr unsigned POSTS = 1000;
constexpr unsigned THREADS = 4;

static struct thread_pool *pool;

struct counted {
    struct pool_task task;
    sem_t entered;     /* posted by each run */
    sem_t go;          /* awaited by each run, if `held` */
    unsigned n_runs;   /* atomic */
    unsigned n_inside; /* atomic: runs at the moment */
    bool held;
    bool has_met_other; /* atomic: two at once */
    unsigned posts;     /* of itself, still to come */
};

static void run(struct pool_task *task)
{
    struct counted *c = CONTAINER_OF(task, struct counted, task);

    if (__atomic_add_fetch(&c->n_inside, 1, __ATOMIC_SEQ_CST) > 1) {
        __atomic_store_n(&c->has_met_other, true, __ATOMIC_SEQ_CST);
    }
    (void)__atomic_add_fetch(&c->n_runs, 1, __ATOMIC_SEQ_CST);
    (void)sem_post(&c->entered);
    if (c->held) {
        while (sem_wait(&c->go) != 0) {
        }
    }
    if (c->posts > 0) {
        c->posts--;
        pool_task_post(task);
    }
    (void)__atomic_sub_fetch(&c->n_inside, 1, __ATOMIC_SEQ_CST);
}

static void init(struct counted *c, unsigned number)
{
    *c = (struct counted){ 0 };
    (void)sem_init(&c->entered, 0, 0);
    (void)sem_init(&c->go, 0, 0);
    pool_task_init(&c->task, pool, number, run);
}

static unsigned n_runs(struct counted *c)
{
    return __atomic_load_n(&c->n_runs, __ATOMIC_SEQ_CST);
}

static void wait_for(sem_t *sem)
{
    while (sem_wait(sem) != 0) {
    }
}

static void setup(void)
{
    ck_assert_int_eq(thread_pool_new("test", 2, &pool), 0);
}

static void teardown(void)
{
    thread_pool_free(pool);
    thread_pool_free(nullptr);
}

START_TEST(a_task_waits_for_the_earliest_of_its_times)
{
    int64_t before_ms = clock_mono_ms();
    struct counted late;
    struct counted soon;

    init(&late, 0);
    init(&soon, 0);
    pool_task_post_later(&late.task, 3600000);
    pool_task_post_later(&soon.task, 20);
    pool_task_post_later(&soon.task, 3600000);
    wait_for(&soon.entered);
    ck_assert_int_ge(clock_mono_ms(), before_ms + 20);
    ck_assert_uint_eq(n_runs(&late), 0);
    pool_task_post(&late.task);
    wait_for(&late.entered);
    pool_task_cancel(&late.task);
    pool_task_cancel(&soon.task);
}
END_TEST

START_TEST(what_is_posted_while_it_waits_runs_once)
{
    struct counted first;
    struct counted second;

    init(&first, 0);
    init(&second, 2); /* of the same thread */
    first.held = true;
    pool_task_post(&first.task);
    wait_for(&first.entered);
    for (unsigned i = 0; i < POSTS; i++) {
        pool_task_post(&second.task);
    }
    ck_assert_uint_eq(n_runs(&second), 0);
    (void)sem_post(&first.go);
    wait_for(&second.entered);
    pool_task_cancel(&second.task);
    ck_assert_uint_eq(n_runs(&second), 1);
    pool_task_cancel(&first.task);
}
END_TEST

START_TEST(what_is_posted_while_it_runs_runs_again)
{
    struct counted c;

    init(&c, 0);
    c.held = true;
    pool_task_post(&c.task);
    wait_for(&c.entered);
    pool_task_post(&c.task);
    (void)sem_post(&c.go);
    wait_for(&c.entered);
    (void)sem_post(&c.go);
    pool_task_cancel(&c.task);
    ck_assert_uint_eq(n_runs(&c), 2);
}
END_TEST

START_TEST(threads_do_not_wait_for_one_another)
{
    struct counted first;
    struct counted other;

    init(&first, 0);
    init(&other, 1);
    first.held = true;
    pool_task_post(&first.task);
    wait_for(&first.entered);
    pool_task_post(&other.task);
    wait_for(&other.entered);
    (void)sem_post(&first.go);
    pool_task_cancel(&first.task);
    pool_task_cancel(&other.task);
}
END_TEST

START_TEST(a_task_that_posts_itself_can_be_cancelled)
{
    struct counted c;

    init(&c, 1);
    c.posts = UINT32_MAX;
    pool_task_post(&c.task);
    wait_for(&c.entered);
    pool_task_cancel(&c.task);
    ck_assert_uint_eq(__atomic_load_n(&c.n_inside, __ATOMIC_SEQ_CST), 0);
}
END_TEST

static void *post_many(void *context)
{
    struct counted *tasks = context;

    for (unsigned i = 0; i < POSTS; i++) {
        pool_task_post(&tasks[i % TASKS].task);
    }
    return nullptr;
}

START_TEST(no_task_runs_beside_itself)
{
    static struct counted tasks[TASKS];
    pthread_t threads[THREADS];

    for (unsigned i = 0; i < TASKS; i++) {
        init(&tasks[i], i);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        ck_assert_int_eq(pthread_create(&threads[i], nullptr, post_many, tasks),
                         0);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        (void)pthread_join(threads[i], nullptr);
    }
    for (unsigned i = 0; i < TASKS; i++) {
        wait_for(&tasks[i].entered);
        pool_task_cancel(&tasks[i].task);
        ck_assert(!tasks[i].has_met_other);
    }
}
END_TEST

struct named_job {
    struct pool_job job;
    char name;
    unsigned n_repeats; /* submits itself again so often, then records */
};

static char job_order[16];
static size_t n_jobs_run;
static sem_t job_entered;
static sem_t job_go;

static void record(struct pool_job *job)
{
    struct named_job *named = CONTAINER_OF(job, struct named_job, job);

    if (named->n_repeats > 0) {
        named->n_repeats--;
        thread_pool_submit(pool, job);
    } else {
        job_order[n_jobs_run++] = named->name;
    }
}

static void block(struct pool_job *)
{
    (void)sem_post(&job_entered);
    wait_for(&job_go);
}

/* Replace the pool by one of `n_threads`, and block each thread in a job. */
static void block_threads(struct pool_job *jobs, unsigned n_threads)
{
    thread_pool_free(pool);
    ck_assert_int_eq(thread_pool_new("test", n_threads, &pool), 0);
    n_jobs_run = 0;
    (void)sem_init(&job_entered, 0, 0);
    (void)sem_init(&job_go, 0, 0);
    for (unsigned i = 0; i < n_threads; i++) {
        jobs[i].run = block;
        thread_pool_submit(pool, &jobs[i]);
    }
    for (unsigned i = 0; i < n_threads; i++) {
        wait_for(&job_entered);
    }
}

static void drain(unsigned n_threads)
{
    for (unsigned i = 0; i < n_threads; i++) {
        (void)sem_post(&job_go);
    }
    thread_pool_free(pool);
    pool = nullptr;
    job_order[n_jobs_run] = '\0';
}

START_TEST(jobs_use_every_thread)
{
    struct pool_job jobs[THREADS];

    block_threads(jobs, THREADS);
    drain(THREADS);
    ck_assert_int_eq(thread_pool_new("test", 0, &pool), -EINVAL);
}
END_TEST

START_TEST(jobs_keep_their_order)
{
    static const char names[] = "abcdXY";
    struct named_job jobs[sizeof names - 1];
    struct pool_job blocker;

    block_threads(&blocker, 1);
    for (unsigned i = 0; i < sizeof names - 1; i++) {
        jobs[i] = (struct named_job){ .job.run = record, .name = names[i] };
        thread_pool_submit(pool, &jobs[i].job);
    }
    drain(1);
    ck_assert_str_eq(job_order, names);
}
END_TEST

START_TEST(a_resized_pool_runs_that_many_jobs_at_a_time)
{
    struct named_job last = { .job.run = record, .name = 'a' };
    struct pool_job jobs[THREADS + 1];

    thread_pool_free(pool);
    ck_assert_int_eq(thread_pool_new_resizable("test", THREADS, &pool), 0);
    n_jobs_run = 0;
    (void)sem_init(&job_entered, 0, 0);
    (void)sem_init(&job_go, 0, 0);
    for (unsigned i = 0; i <= THREADS; i++) {
        jobs[i].run = block;
        thread_pool_submit(pool, &jobs[i]);
    }
    thread_pool_submit(pool, &last.job);
    thread_pool_resize(pool, THREADS);
    for (unsigned i = 0; i < THREADS; i++) {
        wait_for(&job_entered);
    }
    ck_assert_int_ne(sem_trywait(&job_entered), 0);
    thread_pool_resize(pool, 1);
    drain(THREADS + 1);
    ck_assert_str_eq(job_order, "a");
}
END_TEST

START_TEST(free_runs_the_jobs_that_jobs_submit)
{
    struct named_job job = { .job.run = record,
                             .name = 'a',
                             .n_repeats = 1000000 };
    struct pool_job blocker;

    block_threads(&blocker, 1);
    thread_pool_submit(pool, &job.job);
    drain(1);
    ck_assert_str_eq(job_order, "a");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("thread_pool");
    TCase *tcase = tcase_create("thread_pool");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_task_waits_for_the_earliest_of_its_times);
    tcase_add_test(tcase, what_is_posted_while_it_waits_runs_once);
    tcase_add_test(tcase, what_is_posted_while_it_runs_runs_again);
    tcase_add_test(tcase, threads_do_not_wait_for_one_another);
    tcase_add_test(tcase, a_task_that_posts_itself_can_be_cancelled);
    tcase_add_test(tcase, no_task_runs_beside_itself);
    tcase_add_test(tcase, jobs_use_every_thread);
    tcase_add_test(tcase, jobs_keep_their_order);
    tcase_add_test(tcase, a_resized_pool_runs_that_many_jobs_at_a_time);
    tcase_add_test(tcase, free_runs_the_jobs_that_jobs_submit);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

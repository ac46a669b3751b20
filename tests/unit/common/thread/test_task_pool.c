/* Tasks on their threads. */
#include <pthread.h>
#include <semaphore.h>
#include <stdbool.h>

#include <check.h>

#include "common/clock.h"
#include "common/container.h"
#include "common/thread/task_pool.h"
#include "tests/run_suite.h"

#define TASKS   16u
#define POSTS   1000u
#define THREADS 4u

static struct task_pool *pool;

struct counted {
    struct task task;
    sem_t entered; /* posted by each run */
    sem_t go;      /* awaited by each run, if `held` */
    bool held;
    unsigned n_runs;    /* atomic */
    unsigned n_inside;  /* atomic: runs at the moment */
    bool has_met_other; /* atomic: two at once */
    unsigned posts;     /* of itself, still to come */
};

static void run(struct task *task)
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
        task_post(task);
    }
    (void)__atomic_sub_fetch(&c->n_inside, 1, __ATOMIC_SEQ_CST);
}

static void init(struct counted *c, unsigned number)
{
    *c = (struct counted){ 0 };
    (void)sem_init(&c->entered, 0, 0);
    (void)sem_init(&c->go, 0, 0);
    task_init(&c->task, pool, number, run);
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
    ck_assert_int_eq(task_pool_new(2, &pool), 0);
}

static void teardown(void)
{
    task_pool_free(pool);
    task_pool_free(NULL);
}

START_TEST(a_task_waits_for_the_earliest_of_its_times)
{
    int64_t before_ms = clock_mono_ms();
    struct counted late;
    struct counted soon;

    init(&late, 0);
    init(&soon, 0);
    task_post_later(&late.task, 3600000);
    task_post_later(&soon.task, 20);
    task_post_later(&soon.task, 3600000);
    wait_for(&soon.entered);
    ck_assert_int_ge(clock_mono_ms(), before_ms + 20);
    ck_assert_uint_eq(n_runs(&late), 0);
    task_post(&late.task);
    wait_for(&late.entered);
    task_cancel(&late.task);
    task_cancel(&soon.task);
}
END_TEST

START_TEST(what_is_posted_while_it_waits_runs_once)
{
    struct counted first;
    struct counted second;

    init(&first, 0);
    init(&second, 2); /* of the same thread */
    first.held = true;
    task_post(&first.task);
    wait_for(&first.entered);
    for (unsigned i = 0; i < POSTS; i++) {
        task_post(&second.task);
    }
    ck_assert_uint_eq(n_runs(&second), 0);
    (void)sem_post(&first.go);
    wait_for(&second.entered);
    task_cancel(&second.task);
    ck_assert_uint_eq(n_runs(&second), 1);
    task_cancel(&first.task);
}
END_TEST

START_TEST(what_is_posted_while_it_runs_runs_again)
{
    struct counted c;

    init(&c, 0);
    c.held = true;
    task_post(&c.task);
    wait_for(&c.entered);
    task_post(&c.task);
    (void)sem_post(&c.go);
    wait_for(&c.entered);
    (void)sem_post(&c.go);
    task_cancel(&c.task);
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
    task_post(&first.task);
    wait_for(&first.entered);
    task_post(&other.task);
    wait_for(&other.entered);
    (void)sem_post(&first.go);
    task_cancel(&first.task);
    task_cancel(&other.task);
}
END_TEST

START_TEST(a_task_that_posts_itself_can_be_cancelled)
{
    struct counted c;

    init(&c, 1);
    c.posts = UINT32_MAX;
    task_post(&c.task);
    wait_for(&c.entered);
    task_cancel(&c.task);
    ck_assert_uint_eq(__atomic_load_n(&c.n_inside, __ATOMIC_SEQ_CST), 0);
}
END_TEST

static void *post_many(void *context)
{
    struct counted *tasks = context;

    for (unsigned i = 0; i < POSTS; i++) {
        task_post(&tasks[i % TASKS].task);
    }
    return NULL;
}

START_TEST(no_task_runs_beside_itself)
{
    static struct counted tasks[TASKS];
    pthread_t threads[THREADS];

    for (unsigned i = 0; i < TASKS; i++) {
        init(&tasks[i], i);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        ck_assert_int_eq(pthread_create(&threads[i], NULL, post_many, tasks),
                         0);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        (void)pthread_join(threads[i], NULL);
    }
    for (unsigned i = 0; i < TASKS; i++) {
        wait_for(&tasks[i].entered);
        task_cancel(&tasks[i].task);
        ck_assert(!tasks[i].has_met_other);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("task_pool");
    TCase *tcase = tcase_create("task_pool");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_task_waits_for_the_earliest_of_its_times);
    tcase_add_test(tcase, what_is_posted_while_it_waits_runs_once);
    tcase_add_test(tcase, what_is_posted_while_it_runs_runs_again);
    tcase_add_test(tcase, threads_do_not_wait_for_one_another);
    tcase_add_test(tcase, a_task_that_posts_itself_can_be_cancelled);
    tcase_add_test(tcase, no_task_runs_beside_itself);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

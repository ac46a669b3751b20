#include "common/thread/task_pool.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "common/clock.h"

struct worker {
    pthread_t thread;
    pthread_mutex_t lock; /* guards all below, and the tasks of the thread */
    pthread_cond_t work;  /* a task was posted, or is_ending */
    pthread_cond_t idle;  /* a run has ended */
    struct task *queue;   /* borrowed, linked: posted tasks in order */
    struct task **queue_end;
    bool is_ending;
};

struct task_pool {
    struct worker *workers; /* owned */
    unsigned n_workers;     /* of them, those that run */
};

static void remove_locked(struct worker *worker, struct task *task)
{
    struct task **place = &worker->queue;

    while (*place != task) {
        place = &(*place)->next;
    }
    *place = task->next;
    if (task->next == NULL) {
        worker->queue_end = place;
    }
    task->is_posted = false;
}

/* The first task that is due; else NULL, and when the next one is. */
static struct task *find_due_locked(const struct worker *worker,
                                    int64_t *ret_next_ms)
{
    int64_t now_ms = clock_mono_ms();
    struct task *task = worker->queue;

    *ret_next_ms = INT64_MAX;
    for (; task != NULL && task->due_ms > now_ms; task = task->next) {
        if (task->due_ms < *ret_next_ms) {
            *ret_next_ms = task->due_ms;
        }
    }
    return task;
}

static void *worker_main(void *context)
{
    struct worker *worker = context;

    (void)pthread_mutex_lock(&worker->lock);
    while (!worker->is_ending) {
        int64_t next_ms;
        struct task *task = find_due_locked(worker, &next_ms);

        if (task == NULL) {
            (void)clock_cond_wait(&worker->work, &worker->lock, next_ms);
            continue;
        }
        remove_locked(worker, task);
        task->is_running = true;
        (void)pthread_mutex_unlock(&worker->lock);
        task->run(task);
        (void)pthread_mutex_lock(&worker->lock);
        task->is_running = false;
        (void)pthread_cond_broadcast(&worker->idle);
    }
    (void)pthread_mutex_unlock(&worker->lock);
    return NULL;
}

static int worker_start(struct worker *worker)
{
    worker->queue_end = &worker->queue;
    (void)pthread_mutex_init(&worker->lock, NULL);
    clock_cond_init(&worker->work);
    (void)pthread_cond_init(&worker->idle, NULL);
    return -pthread_create(&worker->thread, NULL, worker_main, worker);
}

int task_pool_new(unsigned n_threads, struct task_pool **ret_pool)
{
    struct task_pool *pool = calloc(1, sizeof *pool);
    int rc = pool == NULL ? -ENOMEM : 0;

    assert(n_threads > 0);
    if (rc == 0) {
        pool->workers = calloc(n_threads, sizeof *pool->workers);
        rc = pool->workers == NULL ? -ENOMEM : 0;
    }
    for (unsigned i = 0; i < n_threads && rc == 0; i++) {
        rc = worker_start(&pool->workers[i]);
        pool->n_workers += rc == 0;
    }
    if (rc != 0) {
        task_pool_free(pool);
        return rc;
    }
    *ret_pool = pool;
    return 0;
}

void task_pool_free(struct task_pool *pool)
{
    if (pool == NULL) {
        return;
    }
    for (unsigned i = 0; i < pool->n_workers; i++) {
        struct worker *worker = &pool->workers[i];

        (void)pthread_mutex_lock(&worker->lock);
        assert(worker->queue == NULL);
        worker->is_ending = true;
        (void)pthread_cond_signal(&worker->work);
        (void)pthread_mutex_unlock(&worker->lock);
        (void)pthread_join(worker->thread, NULL);
        (void)pthread_cond_destroy(&worker->idle);
        (void)pthread_cond_destroy(&worker->work);
        (void)pthread_mutex_destroy(&worker->lock);
    }
    free(pool->workers);
    free(pool);
}

void task_init(struct task *task,
               struct task_pool *pool,
               unsigned number,
               void (*run)(struct task *task))
{
    *task = (struct task){ .run = run,
                           .pool = pool,
                           .thread = number % pool->n_workers };
}

static void post(struct task *task, int64_t due_ms)
{
    struct worker *worker = &task->pool->workers[task->thread];

    (void)pthread_mutex_lock(&worker->lock);
    if (!task->is_posted || due_ms < task->due_ms) {
        task->due_ms = due_ms;
        (void)pthread_cond_signal(&worker->work);
    }
    if (!task->is_posted) {
        task->is_posted = true;
        task->next = NULL;
        *worker->queue_end = task;
        worker->queue_end = &task->next;
    }
    (void)pthread_mutex_unlock(&worker->lock);
}

void task_post(struct task *task)
{
    post(task, 0);
}

void task_post_later(struct task *task, int64_t ms)
{
    post(task, clock_mono_ms() + ms);
}

void task_cancel(struct task *task)
{
    struct worker *worker = &task->pool->workers[task->thread];

    (void)pthread_mutex_lock(&worker->lock);
    assert(!pthread_equal(pthread_self(), worker->thread));
    while (task->is_posted || task->is_running) {
        if (task->is_posted) {
            remove_locked(worker, task);
        }
        if (task->is_running) {
            (void)pthread_cond_wait(&worker->idle, &worker->lock);
        }
    }
    (void)pthread_mutex_unlock(&worker->lock);
}

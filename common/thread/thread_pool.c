/* Each thread of a pool is a worker, so a job or a task wakes exactly one
 * thread. */
#include "common/thread/thread_pool.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

struct pool_thread {
    struct thread_pool *pool; /* borrowed */
    struct worker worker;
    bool is_idle;                  /* waiting, and not woken yet */
    TAILQ_HEAD(, pool_task) tasks; /* borrowed: posted tasks, oldest first */
};

struct thread_pool {
    const char *name; /* borrowed */
    typeof(worker_start) *start;
    unsigned n_max;       /* elements of `threads` */
    pthread_mutex_t lock; /* guards the fields below, and all tasks */
    pthread_cond_t done;  /* a task has run, or a thread has become idle */
    unsigned n_threads;   /* started */
    unsigned n_active;    /* the first so many threads take jobs */
    STAILQ_HEAD(, pool_job) jobs; /* borrowed */
    struct pool_thread threads[];
};

/* If the thread is idle, returns its worker, which the caller must wake. */
static struct worker *claim_locked(struct pool_thread *thread)
{
    bool was_idle = thread->is_idle;

    thread->is_idle = false;
    return was_idle ? &thread->worker : nullptr;
}

/* The woken thread needs the lock at once. `worker` may be NULL. */
static void unlock_and_wake(struct thread_pool *pool, struct worker *worker)
{
    (void)pthread_mutex_unlock(&pool->lock);
    if (worker != nullptr) {
        worker_wake(worker);
    }
}

/* Run one job, without the lock. Returns false if the thread has none to run.
 */
static bool run_job_locked(struct pool_thread *thread)
{
    struct thread_pool *pool = thread->pool;
    struct pool_job *job = STAILQ_FIRST(&pool->jobs);

    if (job == nullptr || thread - pool->threads >= pool->n_active) {
        return false;
    }
    STAILQ_REMOVE_HEAD(&pool->jobs, link);
    (void)pthread_mutex_unlock(&pool->lock);
    job->run(job);
    (void)pthread_mutex_lock(&pool->lock);
    return true;
}

static void dequeue_locked(struct pool_task *task)
{
    TAILQ_REMOVE(&task->thread->tasks, task, link);
    task->is_posted = false;
}

/* Run the first task that is due, without the lock. Returns the time until one
 * is due, or WORKER_NO_TIMER; 0 if one has run. */
static int64_t run_task_locked(struct pool_thread *thread)
{
    struct thread_pool *pool = thread->pool;
    struct pool_task *task = TAILQ_FIRST(&thread->tasks);
    int64_t now_ms = task != nullptr ? clock_mono_ms() : 0;
    int64_t next_ms = INT64_MAX;

    for (; task != nullptr && task->due_ms > now_ms;
         task = TAILQ_NEXT(task, link)) {
        next_ms = task->due_ms < next_ms ? task->due_ms : next_ms;
    }
    if (task == nullptr) {
        return next_ms == INT64_MAX ? WORKER_NO_TIMER : next_ms - now_ms;
    }
    dequeue_locked(task);
    task->is_running = true;
    (void)pthread_mutex_unlock(&pool->lock);
    task->run(task);
    (void)pthread_mutex_lock(&pool->lock);
    task->is_running = false;
    (void)pthread_cond_broadcast(&pool->done);
    return 0;
}

/* A worker_step: run everything that is due. */
static int64_t run_due(void *context)
{
    struct pool_thread *thread = context;
    struct thread_pool *pool = thread->pool;
    int64_t delay_ms = 0;

    LOCK_GUARD(&pool->lock);
    thread->is_idle = false;
    while (delay_ms == 0) {
        delay_ms = run_job_locked(thread) ? 0 : run_task_locked(thread);
    }
    thread->is_idle = true;
    (void)pthread_cond_broadcast(&pool->done);
    return delay_ms;
}

/* Errors: -EAGAIN */
static int add_thread_locked(struct thread_pool *pool)
{
    struct pool_thread *thread = &pool->threads[pool->n_threads];

    *thread = (struct pool_thread){ .pool = pool };
    TAILQ_INIT(&thread->tasks);
    if (pool->start(&thread->worker, pool->name, run_due, thread, 0) != 0) {
        return -EAGAIN;
    }
    pool->n_threads++;
    return 0;
}

/* Start `n_threads` of at most `n_max` threads. */
static int new_pool(const char *name,
                    unsigned n_threads,
                    unsigned n_max,
                    typeof(worker_start) *start,
                    struct thread_pool **ret_pool)
{
    struct thread_pool *pool;
    int rc = 0;

    if (n_max == 0) {
        return -EINVAL;
    }
    pool = calloc(1, sizeof *pool + n_max * sizeof pool->threads[0]);
    if (pool == nullptr) {
        return -ENOMEM;
    }
    pool->name = name;
    pool->start = start;
    pool->n_max = n_max;
    pool->n_active = n_threads;
    (void)pthread_mutex_init(&pool->lock, nullptr);
    (void)pthread_cond_init(&pool->done, nullptr);
    STAILQ_INIT(&pool->jobs);
    (void)pthread_mutex_lock(&pool->lock);
    while (rc == 0 && pool->n_threads < n_threads) {
        rc = add_thread_locked(pool);
    }
    (void)pthread_mutex_unlock(&pool->lock);
    if (rc != 0) {
        thread_pool_free(pool);
        return rc;
    }
    *ret_pool = pool;
    return 0;
}

int thread_pool_new(const char *name,
                    unsigned n_threads,
                    struct thread_pool **ret_pool)
{
    return new_pool(name, n_threads, n_threads, worker_start, ret_pool);
}

int thread_pool_new_shared(const char *name,
                           unsigned n_threads,
                           struct thread_pool **ret_pool)
{
    return new_pool(name, n_threads, n_threads, worker_start_shared, ret_pool);
}

int thread_pool_new_resizable(const char *name,
                              unsigned n_max,
                              struct thread_pool **ret_pool)
{
    return new_pool(name, 1, n_max, worker_start, ret_pool);
}

/* No job is queued or running: a submitted job wakes an idle thread. */
static bool is_idle_locked(const struct thread_pool *pool)
{
    for (unsigned i = 0; i < pool->n_threads; i++) {
        if (!pool->threads[i].is_idle) {
            return false;
        }
    }
    return true;
}

void thread_pool_free(struct thread_pool *pool)
{
    if (pool == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&pool->lock);
    while (!is_idle_locked(pool)) {
        (void)pthread_cond_wait(&pool->done, &pool->lock);
    }
    (void)pthread_mutex_unlock(&pool->lock);
    for (unsigned i = 0; i < pool->n_threads; i++) {
        assert(TAILQ_EMPTY(&pool->threads[i].tasks));
        worker_stop(&pool->threads[i].worker);
    }
    (void)pthread_cond_destroy(&pool->done);
    (void)pthread_mutex_destroy(&pool->lock);
    free(pool);
}

/* Claim an idle thread for a job, or start one. Returns NULL if all that may
 * run jobs are busy, or no thread can be created. */
static struct worker *claim_any_locked(struct thread_pool *pool)
{
    for (unsigned i = 0; i < MIN(pool->n_threads, pool->n_active); i++) {
        if (pool->threads[i].is_idle) {
            return claim_locked(&pool->threads[i]);
        }
    }
    return pool->n_threads < pool->n_active && add_thread_locked(pool) == 0
               ? &pool->threads[pool->n_threads - 1].worker
               : nullptr;
}

/* Threads are called when the pool shrinks too, because one that was woken for
 * a job may no longer take it. */
void thread_pool_resize(struct thread_pool *pool, unsigned n_threads)
{
    const struct pool_job *job;
    struct worker *worker;

    assert(n_threads >= 1 && n_threads <= pool->n_max);
    LOCK_GUARD(&pool->lock);
    pool->n_active = n_threads;
    job = STAILQ_FIRST(&pool->jobs);
    while (job != nullptr && (worker = claim_any_locked(pool)) != nullptr) {
        worker_wake(worker);
        job = STAILQ_NEXT(job, link);
    }
}

void thread_pool_submit(struct thread_pool *pool, struct pool_job *job)
{
    (void)pthread_mutex_lock(&pool->lock);
    STAILQ_INSERT_TAIL(&pool->jobs, job, link);
    unlock_and_wake(pool, claim_any_locked(pool));
}

void pool_task_init(struct pool_task *task,
                    struct thread_pool *pool,
                    unsigned number,
                    void (*run)(struct pool_task *task))
{
    *task = (struct pool_task){ .run = run,
                                .thread =
                                    &pool->threads[number % pool->n_threads] };
}

static void post(struct pool_task *task, int64_t due_ms)
{
    struct pool_thread *thread = task->thread;
    struct worker *worker = nullptr;

    (void)pthread_mutex_lock(&thread->pool->lock);
    if (!task->is_posted || due_ms < task->due_ms) {
        task->due_ms = due_ms;
        worker = claim_locked(thread);
    }
    if (!task->is_posted) {
        task->is_posted = true;
        TAILQ_INSERT_TAIL(&thread->tasks, task, link);
    }
    unlock_and_wake(thread->pool, worker);
}

void pool_task_post(struct pool_task *task)
{
    post(task, 0);
}

void pool_task_post_later(struct pool_task *task, int64_t ms)
{
    post(task, clock_mono_ms() + ms);
}

void pool_task_cancel(struct pool_task *task)
{
    struct thread_pool *pool = task->thread->pool;

    assert(!worker_is_current(&task->thread->worker));
    LOCK_GUARD(&pool->lock);
    while (task->is_posted || task->is_running) {
        if (task->is_posted) {
            dequeue_locked(task);
        }
        if (task->is_running) {
            (void)pthread_cond_wait(&pool->done, &pool->lock);
        }
    }
}

/* A number of threads that run blocking work. Thread-safe.
 *
 * A *job* runs once, on any thread. Jobs wait in a FIFO queue.
 *
 * A *task* runs each time it is posted, possibly after a delay. It is bound to
 * one thread, so it never runs concurrently with itself or with the other tasks
 * of that thread. A thread runs tasks only while no job is queued.
 *
 * The caller embeds jobs and tasks in the objects that they work on, so
 * submitting and posting cannot fail. */
#pragma once

#include <stdint.h>
#include <sys/queue.h>

#include "common/err.h"

struct thread_pool;

/* The caller sets `run` and keeps the job valid until `run` begins. `run` may
 * free the job or submit it again, but must not wait for a queued job. */
struct pool_job {
    void (*run)(struct pool_job *job);
    STAILQ_ENTRY(pool_job) link; /* private */
};

/* Set up by pool_task_init(). All fields are private. */
struct pool_task {
    void (*run)(struct pool_task *task);
    struct pool_thread *thread; /* borrowed */
    bool is_posted;
    bool is_running;
    int64_t due_ms; /* earliest time to run, clock_mono_ms() */
    TAILQ_ENTRY(pool_task) link;
};

/* Start `n_threads` threads. `name`, a string constant of at most 15 bytes, is
 * shown by top(1) and debuggers.
 *
 * Errors: -EINVAL  `n_threads` is 0.
 *         -EAGAIN  A thread cannot be created.
 *         -ENOMEM */
MUST_CHECK int thread_pool_new(const char *name,
                               unsigned n_threads,
                               struct thread_pool **ret_pool);

/* As thread_pool_new(), but the pool borrows its threads only while it has
 * work: see worker_start_shared(). For pools that are idle most of the time. */
MUST_CHECK int thread_pool_new_shared(const char *name,
                                      unsigned n_threads,
                                      struct thread_pool **ret_pool);

/* As thread_pool_new(), but the pool runs one job at a time until it is
 * resized, and starts further threads only when jobs need them. It must not be
 * used for tasks. */
MUST_CHECK int thread_pool_new_resizable(const char *name,
                                         unsigned n_max,
                                         struct thread_pool **ret_pool);

/* Run up to `n_threads` jobs at a time, 1..`n_max`. Running jobs continue. */
void thread_pool_resize(struct thread_pool *pool, unsigned n_threads);

/* Run the queued jobs and those that they submit, then stop the threads and
 * free the pool. All tasks must have been cancelled. NULL is allowed. */
void thread_pool_free(struct thread_pool *pool);

/* Append a job to the queue. */
void thread_pool_submit(struct thread_pool *pool, struct pool_job *job);

/* Bind a task to the thread `number` modulo the size of the pool. */
void pool_task_init(struct pool_task *task,
                    struct thread_pool *pool,
                    unsigned number,
                    void (*run)(struct pool_task *task));

/* Schedule a run of the task that begins after this call. Does nothing if such
 * a run is already due. */
void pool_task_post(struct pool_task *task);

/* Schedule a run of the task in `ms` milliseconds, unless it is already posted
 * for an earlier time. */
void pool_task_post_later(struct pool_task *task, int64_t ms);

/* Dequeue the task and wait until it is not running. If it is posted again
 * meanwhile, it is dequeued again. Must not be called on the task's thread. */
void pool_task_cancel(struct pool_task *task);

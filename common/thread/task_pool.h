/* A thread pool that runs tasks. Each task is bound to one thread, so it never
 * runs concurrently with itself or with other tasks of that thread.
 * Thread-safe. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

struct task_pool;

/* A task that can run repeatedly. Embed it in the object that it works on, and
 * set it up with task_init(). */
struct task {
    void (*run)(struct task *task);
    struct task_pool *pool; /* borrowed */
    unsigned thread;        /* private, like the fields below: thread index */
    bool is_posted;         /* queued to run */
    bool is_running;
    int64_t due_ms;    /* earliest time to run, clock_mono_ms() */
    struct task *next; /* in the thread's queue */
};

/* Errors: -ENOMEM; -EAGAIN a thread cannot be created */
MUST_CHECK int task_pool_new(unsigned n_threads, struct task_pool **ret_pool);

/* Free the pool. No task may be posted or running. NULL is allowed. */
void task_pool_free(struct task_pool *pool);

/* Bind a task to the pool. `number` selects its thread. */
void task_init(struct task *task,
               struct task_pool *pool,
               unsigned number,
               void (*run)(struct task *task));

/* Schedule one more run of the task, beginning after this call. Does nothing if
 * such a run is already queued. */
void task_post(struct task *task);

/* Schedule a run of the task in `ms` milliseconds, unless it is already posted
 * for an earlier time. */
void task_post_later(struct task *task, int64_t ms);

/* Dequeue the task and wait until it is not running. If it is posted again
 * meanwhile, it is dequeued again. Must not be called from a task on the same
 * thread. */
void task_cancel(struct task *task);

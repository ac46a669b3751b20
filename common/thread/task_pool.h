/* Threads that run tasks. A task belongs to one of the threads and so never
 * runs beside itself; tasks of one thread take turns. Thread-safe. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

struct task_pool;

/* Something to do again and again, embedded in what it is about. Set up by
 * task_init(). */
struct task {
    void (*run)(struct task *task);
    struct task_pool *pool; /* borrowed */
    unsigned thread;        /* private, as all that follows: its place */
    bool is_posted;         /* waits for its turn */
    bool is_running;
    int64_t due_ms;    /* its turn is not before; clock_mono_ms() */
    struct task *next; /* in the thread's queue */
};

/* Errors: -ENOMEM; -EAGAIN no more threads */
MUST_CHECK int task_pool_new(unsigned n_threads, struct task_pool **ret_pool);

/* No task is posted or running any more. NULL is allowed. */
void task_pool_free(struct task_pool *pool);

/* Bind a task to the pool, to the thread that `number` falls to. */
void task_init(struct task *task,
               struct task_pool *pool,
               unsigned number,
               void (*run)(struct task *task));

/* Have it run once more, from now on; does nothing when it is waiting for that
 * already. */
void task_post(struct task *task);

/* The same in `ms` milliseconds, unless it is posted for an earlier time. */
void task_post_later(struct task *task, int64_t ms);

/* Take it out of the queue and wait until it does not run. Not from a task of
 * the same thread. Whoever posts it again meanwhile has it taken out again. */
void task_cancel(struct task *task);

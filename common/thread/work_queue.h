/* A small thread pool that runs blocking work in FIFO order. Thread-safe. */
#pragma once

#include "common/err.h"

struct work_queue;

/* A work item. Embed it in the object that it works on. */
struct work {
    void (*run)(struct work *work); /* owns the work: it may free it, or push it
                                       again */
    struct work *next;              /* private to the queue */
};

/* Errors: -EINVAL `n_threads` is 0; -EAGAIN, -ENOMEM */
MUST_CHECK int work_queue_new(unsigned n_threads,
                              struct work_queue **ret_queue);

/* Run the queued work, then stop the threads and free the queue. No thread may
 * push any more. NULL is allowed. */
void work_queue_free(struct work_queue *queue);

void work_queue_push(struct work_queue *queue, struct work *work);

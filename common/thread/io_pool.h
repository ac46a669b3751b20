/* A small thread pool for data I/O: stripe writes and read-ahead. Thread-safe.
 *
 * The caller allocates a job and keeps it valid until its `run` begins; `run`
 * may free it. When jobs of both kinds are queued the kinds alternate, so that
 * neither starves. */
#pragma once

#include "common/err.h"

enum io_kind {
    IO_PUT,
    IO_READ,
    IO_KINDS
};

struct io_job {
    struct io_job *next;             /* private to the pool */
    void (*run)(struct io_job *job); /* may block on I/O, never on a job */
};

struct io_pool;

/* Errors: -ENOMEM; -EAGAIN a thread cannot be created */
MUST_CHECK int io_pool_new(unsigned n_threads, struct io_pool **ret_pool);

/* Run the queued jobs, then stop the threads and free the pool. NULL is
 * allowed. */
void io_pool_free(struct io_pool *pool);

void io_pool_submit(struct io_pool *pool,
                    struct io_job *job,
                    enum io_kind kind);

unsigned io_pool_threads(const struct io_pool *pool);

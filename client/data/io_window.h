/* The number of stripes that a mount transfers at a time in one direction, and
 * the threads that do so. Thread-safe.
 *
 * A thread blocks for the whole transfer of a stripe, so the window is the size
 * of a thread pool. It is about twice the *bandwidth-delay product*: the rate
 * at which transfers finish, times the latency of a transfer that meets no
 * queue. While the window limits the rate, each round trip therefore about
 * doubles it. Once the network, the disks or the processors do, more transfers
 * only wait longer and the product stays the same.
 *
 * A transfer that overtakes others shows that those wait for their own disks,
 * and not for the path. They count as if they had finished, so the window grows
 * until the other disks are busy too. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/thread/thread_pool.h"

constexpr unsigned IO_WINDOW_MIN = 3;
constexpr unsigned IO_WINDOW_MAX = 64;

struct io_window;

/* `name` is that of the threads, as for thread_pool_new(). The window grows to
 * at most `n_max`, which is brought within IO_WINDOW_MIN..IO_WINDOW_MAX.
 * Errors: -ENOMEM; -EAGAIN no thread */
MUST_CHECK int io_window_new(const char *name,
                             uint64_t n_max,
                             struct io_window **ret_window);

/* Run the queued jobs, then free the window. NULL is allowed. */
void io_window_free(struct io_window *window);

/* Queue a job. As many run at a time as the window allows, but only one for
 * two round trips in ten seconds, to measure the latency without a queue. */
void io_window_submit(struct io_window *window, struct pool_job *job);

unsigned io_window_size(struct io_window *window);

/* A transfer being measured. All fields are private. */
struct io_sample {
    int64_t begin_ns;
    uint64_t n_finished; /* of the window, at that time */
    unsigned n_running;  /* transfers in flight, including this one */
};

/* Call these around each transfer, on any thread, with clock_mono_ns().
 * `is_full` specifies that a whole stripe or chunk was transferred. Short and
 * failed transfers do not affect the window. */
struct io_sample io_window_begin(struct io_window *window, int64_t now_ns);
void io_window_end(struct io_window *window,
                   const struct io_sample *sample,
                   bool is_full,
                   int64_t now_ns);

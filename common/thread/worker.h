/* A background thread that calls a step function whenever it is woken or its
 * timer expires.
 *
 * Embed a zeroed `struct worker` in the object that it serves. worker_wake()
 * and worker_stop() may be called before worker_start() and after
 * worker_stop(), and there is nothing to free. The thread inherits the signal
 * mask of the thread that starts it. */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

/* Returned by a step: run again only after worker_wake(). */
#define WORKER_NO_TIMER INT64_C(-1)

/* Do one step of work, with no lock of the worker held. Returns the delay in
 * milliseconds after which to run again without a wake-up (0: immediately), or
 * WORKER_NO_TIMER. A long step polls worker_is_stopping(). */
typedef int64_t worker_step(void *context);

/* All fields are private. */
struct worker {
    const char *name; /* borrowed */
    worker_step *step;
    void *context; /* borrowed */
    int64_t pause_ms;
    pthread_t thread;
    bool is_started;        /* the thread exists and has not been joined */
    pthread_mutex_t lock;   /* held to change the two atomic flags below */
    pthread_cond_t changed; /* one of them has changed */
    bool is_up_to_date;     /* no wake-up since the last step began */
    bool is_stopping;
};

/* Start the thread, at most once; the first step runs immediately. `name`, a
 * string constant of at most 15 bytes, is shown by top(1) and debuggers. At
 * least `pause_ms` pass between two steps, even if the worker is woken.
 *
 * Errors: -EAGAIN  The thread cannot be created. */
MUST_CHECK int worker_start(struct worker *worker,
                            const char *name,
                            worker_step *step,
                            void *context,
                            int64_t pause_ms);

/* Let no further step begin, without waiting. Use it before cancelling whatever
 * a step blocks on, then call worker_stop(). */
void worker_request_stop(struct worker *worker);

/* Stop the thread and wait for the running step to finish. Pending wake-ups are
 * dropped. Must not be called from a step, or concurrently with itself or with
 * worker_start(). */
void worker_stop(struct worker *worker);

/* Request a step that begins after this call. Requests are coalesced. Cheap and
 * thread-safe; the caller may hold any lock. */
void worker_wake(struct worker *worker);

/* Whether a stop has been requested. Thread-safe. */
bool worker_is_stopping(const struct worker *worker);

/* Whether the caller runs on the worker's thread. */
bool worker_is_current(const struct worker *worker);

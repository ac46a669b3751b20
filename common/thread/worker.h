/* A background job whose step function is called whenever it is woken or its
 * timer expires. It runs on a thread of its own, or on shared threads.
 *
 * Embed a zeroed `struct worker` in the object that it serves. worker_wake(),
 * worker_wake_in() and worker_stop() may be called before worker_start() and
 * after worker_stop(), and there is nothing to free. The thread inherits the
 * signal mask of the thread that starts it. */
#pragma once

#include <pthread.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/err.h"
#include "common/thread/job_local.h"

/* Returned by a step: run again only when woken. */
constexpr int64_t WORKER_NO_TIMER = -1;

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
    bool is_started;       /* and not stopped */
    pthread_mutex_t *lock; /* `own_lock`, or that of the shared threads; held to
                              change the four fields below */
    bool is_up_to_date;    /* atomic: no wake-up since the last step began */
    bool is_stopping;      /* atomic */
    int64_t earliest_ms;   /* the end of the pause */
    int64_t timer_ms;      /* atomic: when to run without a wake-up */

    /* On a thread of its own. */
    pthread_t thread;
    pthread_mutex_t own_lock;
    pthread_cond_t changed; /* woken or stopping */

    /* On the shared threads; guarded by `lock`. */
    bool is_running;
    TAILQ_ENTRY(worker) link;
    struct job_values values; /* see job_local.h */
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

/* As worker_start(), but on threads that all such workers of the process share.
 * There are as many of them as steps run at a time, and a few more, so a step
 * may block. Use this unless requests wait for the worker, because a wake-up
 * costs one more thread switch. */
MUST_CHECK int worker_start_shared(struct worker *worker,
                                   const char *name,
                                   worker_step *step,
                                   void *context,
                                   int64_t pause_ms);

/* Let no further step begin, without waiting. Use it before cancelling whatever
 * a step blocks on, then call worker_stop(). */
void worker_request_stop(struct worker *worker);

/* Stop the worker and wait for the running step to finish. Pending wake-ups are
 * dropped. Must not be called from a step, or concurrently with itself or with
 * worker_start(). */
void worker_stop(struct worker *worker);

/* Request a step that begins after this call. Requests are coalesced. Cheap and
 * thread-safe; the caller may hold any lock. */
void worker_wake(struct worker *worker);

/* As worker_wake(), but the step may begin up to `delay_ms` later. A worker
 * that handles its work periodically can thus stop its timer while it has none:
 * whatever adds work calls this, which wakes no thread if the timer is set. */
void worker_wake_in(struct worker *worker, int64_t delay_ms);

/* Whether a stop has been requested. Thread-safe. */
bool worker_is_stopping(const struct worker *worker);

/* Whether the caller runs on the worker's own thread. */
bool worker_is_current(const struct worker *worker);

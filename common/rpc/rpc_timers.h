/* A client's timers, on clock_mono_ms(), and the thread that runs them.
 *
 * gRPC converts every timed wait to the wall clock. When that is set back, its
 * timers and the timeouts of its queues are late by the size of the step.
 *
 * Thread-safe. For the rpc_* modules only. */
#pragma once

#include <stdint.h>

#include <grpc/grpc.h>

#include "common/err.h"

struct rpc_timers;

/* Embedded in its owner, which sets the first two fields. */
struct rpc_timer {
    /* Runs on the timers' thread with no lock held, and must not block. Returns
     * when to run again; INT64_MAX: only after rpc_timer_advance(). */
    int64_t (*run)(void *context, int64_t now_ms);
    void *context; /* borrowed, for run */

    /* Private. */
    struct rpc_timers *timers; /* borrowed */
    struct rpc_timer *next;    /* borrowed */
    int64_t due_ms;            /* atomic */
    bool is_listed;            /* atomic: in the list of timers that are set */
};

/* gRPC must be initialised. Errors: -ENOMEM; -EAGAIN no thread */
MUST_CHECK int rpc_timers_new(struct rpc_timers **ret_timers);

/* Stop the thread. Timers may be freed afterwards. NULL is allowed. */
void rpc_timers_stop(struct rpc_timers *timers);

/* After rpc_timers_stop(). Runs the remaining events of rpc_timers_cq(), whose
 * calls must have been cancelled. NULL is allowed. */
void rpc_timers_free(struct rpc_timers *timers);

/* Add a timer that is not due. It must stay valid until rpc_timers_stop(). */
void rpc_timers_add(struct rpc_timers *timers, struct rpc_timer *timer);

/* Have the timer run at `due_ms` or earlier. The caller may hold any lock. */
void rpc_timer_advance(struct rpc_timer *timer, int64_t due_ms);

/* A queue for calls that timers make. Its tags are of type struct rpc_event.
 * They wake no thread, but are run before the next timer. Borrowed. */
grpc_completion_queue *rpc_timers_cq(const struct rpc_timers *timers);

/* A channel on which every call fails at once. Borrowed. */
grpc_channel *rpc_timers_lame_channel(const struct rpc_timers *timers);

/* Like grpc_completion_queue_next(), but a step of the wall clock delays the
 * timeout only briefly. All threads that wait on `cq` must use this. `cq` must
 * not be shut down during the wait, unless the timers have been stopped. */
grpc_event rpc_timers_next_event(struct rpc_timers *timers,
                                 grpc_completion_queue *cq,
                                 int64_t deadline_ms);

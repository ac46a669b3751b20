/* gRPC transfers data, connects and replies to pings only while some thread
 * polls. Of the threads that wait inside gRPC, the first polls for all, and
 * must wake the others for their replies. That adds two context switches to a
 * small call, so this thread keeps out of the callers' way:
 *
 * - Without long polls it sleeps nearly all the time, and polls briefly only if
 *   no caller has waited since its previous step. That is enough for pings,
 *   whose timeouts are seconds.
 * - Calls to an unreachable peer fail without polling, and a connection attempt
 *   times out unless it is polled. For RECONNECT_MS after such a call the
 *   thread polls continuously, unless a caller is waiting.
 * - Long polls run on this thread's queue, and their replies can come at any
 *   time, so it polls continuously while there are any. It steps back during a
 *   steady run of calls, and then collects replies every STEP_BACK_MS. A mount
 *   that shares files could not afford that delay for each recall, so the
 *   thread does not step back for QUIET_MS after a long poll has begun. */
#include "common/rpc/rpc_standby.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_client_internal.h"
#include "common/rpc/rpc_event.h"
#include "common/rpc/rpc_timers.h"
#include "common/thread/worker.h"

#define POLL_PERIOD_MS 50
#define BRIEF_POLL_MS  2
#define RECONNECT_MS   1000
#define LONG_POLLS_MS  2000
#define STEP_BACK_MS   10
#define QUIET_MS       100

/* A steady run has this many waits, at most so far apart on average. */
#define RUN_LENGTH 32u
#define RUN_GAP_MS 4

struct rpc_standby {
    struct rpc_timers *timers;         /* borrowed */
    struct rpc_long_polls *long_polls; /* borrowed */
    grpc_completion_queue *cq;         /* owned */
    struct worker worker;
    atomic_uint n_waiting; /* callers, at this moment */
    atomic_uint n_waits;   /* since the previous step */
    _Atomic int64_t attentive_until_ms;
    atomic_bool is_interrupted; /* an event is on its way to `cq` */
    _Atomic int64_t reconnecting_until_ms;

    atomic_bool has_stepped_back;
    int64_t stepped_ms; /* only the worker uses it */
};

/* Handle events until the time is up or the poll is interrupted. Returns
 * whether it was. */
static bool poll_until(struct rpc_standby *standby, int64_t deadline_ms)
{
    for (;;) {
        grpc_event event =
            rpc_timers_next_event(standby->timers, standby->cq, deadline_ms);
        struct rpc_event *tag = event.tag;

        if (event.type != GRPC_OP_COMPLETE) {
            return false;
        }
        if (event.tag == standby) {
            standby->is_interrupted = false;
            return true;
        }
        tag->run(tag, event.success != 0);
    }
}

/* End the current poll, or else the next one. */
static void interrupt(struct rpc_standby *standby)
{
    if (!atomic_exchange(&standby->is_interrupted, true)) {
        rpc_timers_post(standby->timers, standby->cq, standby);
    }
}

static int64_t poll_for_pings(struct rpc_standby *standby, unsigned n_waits)
{
    int64_t now_ms = clock_mono_ms();

    if (standby->n_waiting == 0 && now_ms < standby->reconnecting_until_ms) {
        (void)poll_until(standby, now_ms + POLL_PERIOD_MS);
        return 0;
    }
    if (standby->n_waiting == 0 && n_waits == 0) {
        (void)poll_until(standby, now_ms + BRIEF_POLL_MS);
    }
    return POLL_PERIOD_MS;
}

/* worker_step */
static int64_t step(void *context)
{
    struct rpc_standby *standby = context;
    unsigned n_waits = atomic_exchange(&standby->n_waits, 0);
    int64_t now_ms = clock_mono_ms();

    standby->has_stepped_back =
        now_ms >= standby->attentive_until_ms &&
        (standby->has_stepped_back || n_waits >= RUN_LENGTH) &&
        (int64_t)n_waits * RUN_GAP_MS > now_ms - standby->stepped_ms;
    standby->stepped_ms = now_ms;
    if (!rpc_long_polls_check(standby->long_polls)) {
        return poll_for_pings(standby, n_waits);
    }
    if (standby->has_stepped_back) {
        while (poll_until(standby, 0)) {
        }
        return STEP_BACK_MS;
    }
    (void)poll_until(standby, now_ms + LONG_POLLS_MS);
    return 0;
}

int rpc_standby_new(struct rpc_timers *timers,
                    struct rpc_long_polls *long_polls,
                    struct rpc_standby **ret_standby)
{
    struct rpc_standby *standby = calloc(1, sizeof *standby);
    int rc;

    if (standby == NULL) {
        return -ENOMEM;
    }
    standby->timers = timers;
    standby->long_polls = long_polls;
    standby->cq = grpc_completion_queue_create_for_next(NULL);
    rc = worker_start(&standby->worker, "rpc-idle", step, standby, 0);
    if (rc != 0) {
        rpc_standby_free(standby);
        return rc;
    }
    *ret_standby = standby;
    return 0;
}

grpc_completion_queue *rpc_standby_cq(const struct rpc_standby *standby)
{
    return standby->cq;
}

void rpc_standby_free(struct rpc_standby *standby)
{
    if (standby != NULL) {
        worker_request_stop(&standby->worker);
        grpc_completion_queue_shutdown(standby->cq); /* ends a poll */
        worker_stop(&standby->worker);
        rpc_cq_free(standby->cq);
        free(standby);
    }
}

void rpc_standby_begin_wait(struct rpc_standby *standby)
{
    if (standby != NULL) {
        standby->n_waiting++;
        if (++standby->n_waits == RUN_LENGTH && !standby->has_stepped_back) {
            interrupt(standby);
        }
    }
}

void rpc_standby_end_wait(struct rpc_standby *standby)
{
    if (standby != NULL) {
        standby->n_waiting--;
    }
}

void rpc_standby_note_unreachable(struct rpc_standby *standby)
{
    if (standby != NULL) {
        standby->reconnecting_until_ms = clock_mono_ms() + RECONNECT_MS;
    }
}

void rpc_standby_note_long_poll(struct rpc_standby *standby)
{
    if (standby != NULL) {
        standby->attentive_until_ms = clock_mono_ms() + QUIET_MS;
        worker_wake(&standby->worker);
    }
}

void rpc_standby_wake(struct rpc_standby *standby)
{
    if (standby != NULL) {
        worker_wake(&standby->worker);
        interrupt(standby);
    }
}

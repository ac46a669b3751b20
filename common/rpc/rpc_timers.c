#include "common/rpc/rpc_timers.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>

#include "common/clock.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_event.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

/* A wait that is this late is interrupted. */
constexpr int OVERDUE_MS = 250;

/* A thread in rpc_timers_next_event(). */
struct wait {
    LIST_ENTRY(wait) link;
    grpc_completion_queue *cq; /* borrowed */
    int64_t overdue_ms;
};

struct rpc_timers {
    struct worker worker;
    grpc_completion_queue *cq; /* owned */
    grpc_channel *lame;        /* owned */
    struct rpc_timer wait_timer;
    /* Atomic and borrowed: the timers that are set. Most links of a large
     * cluster have none. */
    struct rpc_timer *first;
    pthread_mutex_t lock;    /* guards what follows */
    LIST_HEAD(, wait) waits; /* borrowed */
};

/* ------------------------------------------------------------------- timers */

/* Returns whether the timer has become due earlier. */
static bool lower(struct rpc_timer *timer, int64_t due_ms)
{
    int64_t old_ms = __atomic_load_n(&timer->due_ms, __ATOMIC_SEQ_CST);

    while (due_ms < old_ms &&
           !__atomic_compare_exchange_n(&timer->due_ms, &old_ms, due_ms, true,
                                        __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST)) {
    }
    return due_ms < old_ms;
}

static void enlist(struct rpc_timer *timer)
{
    struct rpc_timer **first = &timer->timers->first;

    if (__atomic_exchange_n(&timer->is_listed, true, __ATOMIC_SEQ_CST)) {
        return;
    }
    timer->next = __atomic_load_n(first, __ATOMIC_SEQ_CST);
    while (!__atomic_compare_exchange_n(first, &timer->next, timer, true,
                                        __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST)) {
    }
}

static int64_t delay_until(int64_t due_ms)
{
    int64_t now_ms = clock_mono_ms();

    return due_ms > now_ms ? due_ms - now_ms : 0;
}

void rpc_timer_advance(struct rpc_timer *timer, int64_t due_ms)
{
    if (lower(timer, due_ms)) {
        enlist(timer);
        worker_wake_in(&timer->timers->worker, delay_until(due_ms));
    }
}

void rpc_timers_add(struct rpc_timers *timers, struct rpc_timer *timer)
{
    timer->timers = timers;
    timer->due_ms = INT64_MAX;
    timer->is_listed = false;
}

static void run_events(struct rpc_timers *timers, gpr_timespec deadline)
{
    grpc_event event;

    while ((event = grpc_completion_queue_next(timers->cq, deadline, nullptr))
               .type == GRPC_OP_COMPLETE) {
        struct rpc_event *tag = event.tag;

        tag->run(tag, event.success != 0);
    }
}

/* A worker_step. The time is read first, so that a timer sees all events from
 * before its `now_ms`. */
static int64_t run_timers(void *context)
{
    struct rpc_timers *timers = context;
    int64_t now_ms = clock_mono_ms();
    int64_t next_ms = INT64_MAX;
    struct rpc_timer *rest;

    run_events(timers, gpr_inf_past(GPR_CLOCK_MONOTONIC));
    rest = __atomic_exchange_n(&timers->first, nullptr, __ATOMIC_SEQ_CST);
    while (rest != nullptr) {
        struct rpc_timer *timer = rest;
        int64_t due_ms;

        rest = timer->next;
        __atomic_store_n(&timer->is_listed, false, __ATOMIC_SEQ_CST);
        due_ms = __atomic_load_n(&timer->due_ms, __ATOMIC_SEQ_CST);
        if (due_ms <= now_ms) {
            __atomic_store_n(&timer->due_ms, INT64_MAX, __ATOMIC_SEQ_CST);
            due_ms = timer->run(timer->context, now_ms);
            (void)lower(timer, due_ms);
        }
        if (due_ms != INT64_MAX) {
            enlist(timer);
        }
        next_ms = MIN(next_ms, due_ms);
    }
    return next_ms == INT64_MAX ? WORKER_NO_TIMER : delay_until(next_ms);
}

/* -------------------------------------------------------------------- waits */

/* Post an event with the tag `timers`: an empty batch completes at once. */
static void interrupt(struct rpc_timers *timers, grpc_completion_queue *cq)
{
    grpc_call *call =
        rpc_grpc_call(timers->lame, cq, RPC_PROBE_METHOD, INT64_MAX);

    (void)grpc_call_start_batch(call, nullptr, 0, timers, nullptr);
    grpc_call_unref(call);
}

/* This repeats, because another thread on the queue may take the event. */
static int64_t interrupt_overdue(void *context, int64_t now_ms)
{
    struct rpc_timers *timers = context;
    int64_t next_ms = INT64_MAX;
    struct wait *wait;

    LOCK_GUARD(&timers->lock);
    LIST_FOREACH (wait, &timers->waits, link) {
        if (wait->overdue_ms <= now_ms) {
            interrupt(timers, wait->cq);
            wait->overdue_ms = now_ms + OVERDUE_MS;
        }
        next_ms = MIN(next_ms, wait->overdue_ms);
    }
    return next_ms;
}

/* Only the infinite past has passed on every setting of the wall clock. */
static grpc_event next_event(const struct rpc_timers *timers,
                             grpc_completion_queue *cq,
                             int64_t deadline_ms)
{
    grpc_event event;

    do {
        gpr_timespec deadline = deadline_ms > clock_mono_ms()
                                    ? rpc_deadline(deadline_ms)
                                    : gpr_inf_past(GPR_CLOCK_MONOTONIC);

        event = grpc_completion_queue_next(cq, deadline, nullptr);
    } while (event.type == GRPC_OP_COMPLETE && event.tag == timers);
    return event;
}

grpc_event rpc_timers_next_event(struct rpc_timers *timers,
                                 grpc_completion_queue *cq,
                                 int64_t deadline_ms)
{
    struct wait wait = { .cq = cq };
    grpc_event event;

    if (deadline_ms <= 0 || deadline_ms >= INT64_MAX - OVERDUE_MS) {
        return next_event(timers, cq, deadline_ms);
    }
    wait.overdue_ms = deadline_ms + OVERDUE_MS;
    (void)pthread_mutex_lock(&timers->lock);
    LIST_INSERT_HEAD(&timers->waits, &wait, link);
    (void)pthread_mutex_unlock(&timers->lock);
    rpc_timer_advance(&timers->wait_timer, deadline_ms + OVERDUE_MS);
    event = next_event(timers, cq, deadline_ms);
    (void)pthread_mutex_lock(&timers->lock);
    LIST_REMOVE(&wait, link);
    (void)pthread_mutex_unlock(&timers->lock);
    return event;
}

/* --------------------------------------------------------------- life cycle */

int rpc_timers_new(struct rpc_timers **ret_timers)
{
    struct rpc_timers *timers = calloc(1, sizeof *timers);
    int rc;

    if (timers == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&timers->lock, nullptr);
    timers->cq = grpc_completion_queue_create_for_next(nullptr);
    timers->lame = grpc_lame_client_channel_create(
        "none", GRPC_STATUS_UNAVAILABLE, "no connection");
    timers->wait_timer.run = interrupt_overdue;
    timers->wait_timer.context = timers;
    rpc_timers_add(timers, &timers->wait_timer);
    rc = worker_start(&timers->worker, "rpc-timers", run_timers, timers, 0);
    if (rc != 0) {
        rpc_timers_free(timers);
        return rc;
    }
    *ret_timers = timers;
    return 0;
}

void rpc_timers_stop(struct rpc_timers *timers)
{
    if (timers != nullptr) {
        worker_stop(&timers->worker);
    }
}

void rpc_timers_free(struct rpc_timers *timers)
{
    if (timers == nullptr) {
        return;
    }
    grpc_completion_queue_shutdown(timers->cq);
    run_events(timers, gpr_inf_future(GPR_CLOCK_MONOTONIC));
    grpc_completion_queue_destroy(timers->cq);
    grpc_channel_destroy(timers->lame);
    (void)pthread_mutex_destroy(&timers->lock);
    free(timers);
}

grpc_completion_queue *rpc_timers_cq(const struct rpc_timers *timers)
{
    return timers->cq;
}

grpc_channel *rpc_timers_lame_channel(const struct rpc_timers *timers)
{
    return timers->lame;
}

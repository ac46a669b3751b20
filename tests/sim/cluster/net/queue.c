/* Completion queues, gRPC's clock, and the library as a whole. */
#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include <grpc/support/alloc.h>
#include <grpc/support/time.h>

#include "tests/sim/cluster/net/transport.h"
#include "tests/sim/cluster/run/report.h"

struct event {
    grpc_event value;
    STAILQ_ENTRY(event) link;
};

struct grpc_completion_queue {
    STAILQ_HEAD(, event) events; /* owned */
    size_t n_expected;           /* including those in `events` */
    bool is_shut_down;
    struct wait_queue waiters;
};

void grpc_init(void)
{
}

void grpc_shutdown_blocking(void)
{
}

void *gpr_zalloc(size_t size)
{
    return sim_alloc(size);
}

void gpr_free(void *ptr)
{
    free(ptr);
}

/* --------------------------------------------------------------------- time */

int64_t deadline_to_ns(gpr_timespec deadline)
{
    const struct timespec time = { deadline.tv_sec, deadline.tv_nsec };

    assert(deadline.clock_type == GPR_CLOCK_MONOTONIC);
    return machine_deadline_ns(CLOCK_MONOTONIC, &time);
}

gpr_timespec deadline_from_ns(const struct process *process, int64_t ns)
{
    if (ns == NEVER) {
        return gpr_inf_future(GPR_CLOCK_MONOTONIC);
    }
    ns += machine_clock_ns(process->machine, CLOCK_MONOTONIC) - now_ns();
    return (gpr_timespec){ ns / SECOND, (int32_t)(ns % SECOND),
                           GPR_CLOCK_MONOTONIC };
}

gpr_timespec gpr_inf_future(gpr_clock_type type)
{
    return (gpr_timespec){ INT64_MAX, 0, type };
}

gpr_timespec gpr_inf_past(gpr_clock_type type)
{
    return (gpr_timespec){ INT64_MIN, 0, type };
}

gpr_timespec gpr_now(gpr_clock_type clock)
{
    assert(clock == GPR_CLOCK_MONOTONIC);
    return deadline_from_ns(process_self(), now_ns());
}

gpr_timespec gpr_time_from_millis(int64_t ms, gpr_clock_type clock_type)
{
    return (gpr_timespec){ ms / 1000, (int32_t)(ms % 1000 * MILLISECOND),
                           clock_type };
}

int32_t gpr_time_to_millis(gpr_timespec timespec)
{
    return (int32_t)MIN(timespec.tv_sec * 1000 + timespec.tv_nsec / MILLISECOND,
                        INT32_MAX);
}

gpr_timespec gpr_convert_clock_type(gpr_timespec t, gpr_clock_type clock_type)
{
    assert(clock_type == GPR_TIMESPAN);
    return gpr_time_from_millis((deadline_to_ns(t) - now_ns()) / MILLISECOND,
                                clock_type);
}

/* ------------------------------------------------------------------- queues */

grpc_completion_queue *grpc_completion_queue_create_for_next(void *reserved)
{
    grpc_completion_queue *cq = sim_alloc(sizeof *cq);

    assert(reserved == nullptr);
    STAILQ_INIT(&cq->events);
    return cq;
}

const grpc_completion_queue_factory *grpc_completion_queue_factory_lookup(
    const grpc_completion_queue_attributes *)
{
    return nullptr;
}

grpc_completion_queue *grpc_completion_queue_create(
    const grpc_completion_queue_factory *factory,
    const grpc_completion_queue_attributes *attributes,
    void *reserved)
{
    assert(factory == nullptr &&
           attributes->cq_completion_type == GRPC_CQ_NEXT);
    return grpc_completion_queue_create_for_next(reserved);
}

void queue_expect(grpc_completion_queue *cq)
{
    assert(!cq->is_shut_down || cq->n_expected > 0);
    cq->n_expected++;
}

void queue_post(grpc_completion_queue *cq, void *tag, bool is_ok)
{
    struct event *event = malloc(sizeof *event);

    assert(event != nullptr);
    event->value = (grpc_event){ GRPC_OP_COMPLETE, is_ok, tag };
    STAILQ_INSERT_TAIL(&cq->events, event, link);
    thread_wake_all(&cq->waiters);
}

grpc_event grpc_completion_queue_next(grpc_completion_queue *cq,
                                      gpr_timespec deadline,
                                      void *reserved)
{
    int64_t until_ns = deadline_to_ns(deadline);
    struct event *event;
    grpc_event value;

    assert(reserved == nullptr);
    thread_point(POINT_LOCK);
    while ((event = STAILQ_FIRST(&cq->events)) == nullptr) {
        if (cq->is_shut_down && cq->n_expected == 0) {
            return (grpc_event){ .type = GRPC_QUEUE_SHUTDOWN };
        }
        if (until_ns <= now_ns() || !thread_wait(&cq->waiters, until_ns)) {
            return (grpc_event){ .type = GRPC_QUEUE_TIMEOUT };
        }
    }
    STAILQ_REMOVE_HEAD(&cq->events, link);
    cq->n_expected--;
    value = event->value;
    free(event);
    return value;
}

void grpc_completion_queue_shutdown(grpc_completion_queue *cq)
{
    cq->is_shut_down = true;
    thread_wake_all(&cq->waiters);
}

void grpc_completion_queue_destroy(grpc_completion_queue *cq)
{
    assert(cq->n_expected == 0 && LIST_EMPTY(&cq->waiters));
    free(cq);
}

#include "common/rpc/path/raw_call.h"

#include <assert.h>
#include <errno.h>

#include "common/container.h"

static void on_finished(struct rpc_event *event, bool)
{
    struct raw_call *call = CONTAINER_OF(event, struct raw_call, event);

    if (call->link != nullptr) {
        call->batch.status =
            rpc_link_end(call->link, &call->exchange, call->batch.status);
    }
    grpc_call_unref(call->exchange.call);
    rpc_dialer_free(call->dialer);
    call->is_running = false;
    call->done(call);
}

static void start_batch(struct rpc_exchange *exchange)
{
    struct raw_call *call = CONTAINER_OF(exchange, struct raw_call, exchange);

    rpc_batch_start(&call->batch, exchange->call, call->header, &call->event);
}

static void prepare(struct raw_call *call)
{
    assert(!call->is_running);
    call->is_running = true;
    call->event.run = on_finished;
    call->exchange.start = start_batch;
}

int raw_call_start(struct raw_call *call, struct rpc_link *link)
{
    int rc;

    prepare(call);
    call->link = link;
    rc = rpc_link_begin(link, &call->exchange);
    if (rc == 0) {
        start_batch(&call->exchange);
    } else if (rc != -EINPROGRESS) {
        call->is_running = false;
        call->batch.status = GRPC_STATUS_UNAVAILABLE;
        return rc;
    }
    return 0;
}

void raw_call_start_alone(struct raw_call *call, struct rpc_dialer *dialer)
{
    struct rpc_exchange *exchange = &call->exchange;

    prepare(call);
    call->dialer = dialer;
    exchange->call = rpc_grpc_call(rpc_dialer_channel(dialer), exchange->cq,
                                   exchange->method, exchange->deadline_ms);
    start_batch(exchange);
}

void raw_call_cancel(struct raw_call *call)
{
    if (call->link != nullptr) {
        rpc_link_cancel(call->link, &call->exchange);
    } else if (call->is_running) {
        (void)grpc_call_cancel(call->exchange.call, nullptr);
    }
}

void raw_call_abort(struct raw_call *call)
{
    raw_call_cancel(call);
    while (call->is_running) {
        grpc_event event = grpc_completion_queue_next(
            call->exchange.cq, gpr_inf_future(GPR_CLOCK_MONOTONIC), nullptr);
        struct rpc_event *tag = event.tag;

        tag->run(tag, event.success != 0);
    }
}

void raw_call_clear(struct raw_call *call)
{
    rpc_batch_clear(&call->batch);
}

#include "common/rpc/path/raw_call.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "common/container.h"

static void on_finished(struct rpc_event *event, bool is_ok)
{
    struct raw_call *call = CONTAINER_OF(event, struct raw_call, event);

    (void)is_ok; /* failures are reported in the status */
    if (call->link != nullptr) {
        call->status = rpc_link_end(call->link, &call->exchange, call->status);
    }
    grpc_metadata_array_destroy(&call->initial_metadata);
    grpc_metadata_array_destroy(&call->trailing_metadata);
    grpc_slice_unref(call->metadata.value);
    grpc_call_unref(call->exchange.call);
    rpc_dialer_free(call->dialer);
    call->is_running = false;
    call->done(call);
}

static void start_batch(struct rpc_exchange *exchange)
{
    struct raw_call *call = CONTAINER_OF(exchange, struct raw_call, exchange);
    grpc_op ops[6];
    grpc_call_error error;

    call->metadata = rpc_header(call->header);
    memset(ops, 0, sizeof ops);
    ops[0].op = GRPC_OP_SEND_INITIAL_METADATA;
    ops[0].data.send_initial_metadata.count = 1;
    ops[0].data.send_initial_metadata.metadata = &call->metadata;
    ops[1].op = GRPC_OP_SEND_CLOSE_FROM_CLIENT;
    ops[2].op = GRPC_OP_RECV_INITIAL_METADATA;
    ops[2].data.recv_initial_metadata.recv_initial_metadata =
        &call->initial_metadata;
    ops[3].op = GRPC_OP_RECV_MESSAGE;
    ops[3].data.recv_message.recv_message = &call->received;
    ops[4].op = GRPC_OP_RECV_STATUS_ON_CLIENT;
    ops[4].data.recv_status_on_client.trailing_metadata =
        &call->trailing_metadata;
    ops[4].data.recv_status_on_client.status = &call->status;
    ops[4].data.recv_status_on_client.status_details = &call->details;
    ops[5].op = GRPC_OP_SEND_MESSAGE;
    ops[5].data.send_message.send_message = call->sent;
    error = grpc_call_start_batch(exchange->call, ops,
                                  call->sent != nullptr ? 6 : 5, &call->event,
                                  nullptr);
    assert(error == GRPC_CALL_OK);
}

static void prepare(struct raw_call *call)
{
    assert(!call->is_running);
    call->is_running = true;
    call->event.run = on_finished;
    call->exchange.start = start_batch;
    call->details = grpc_empty_slice();
    grpc_metadata_array_init(&call->initial_metadata);
    grpc_metadata_array_init(&call->trailing_metadata);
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
        call->status = GRPC_STATUS_UNAVAILABLE;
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
    grpc_byte_buffer_destroy(call->sent);
    grpc_byte_buffer_destroy(call->received);
    grpc_slice_unref(call->details);
    call->sent = call->received = nullptr;
    call->details = grpc_empty_slice();
}

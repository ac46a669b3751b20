#include "common/rpc/rpc_probe.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <grpc/byte_buffer.h>
#include <grpc/byte_buffer_reader.h>

#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_event.h"

struct rpc_probe {
    struct rpc_event event; /* the tag; first */
    unsigned n_refs;        /* atomic: the owner and the batch */
    struct rpc_dialer *own; /* owned; may be NULL */
    grpc_call *call;        /* owned */
    int rc;

    /* gRPC writes these until the batch has completed. */
    grpc_metadata_array initial_metadata;
    grpc_metadata_array trailing_metadata;
    grpc_status_code status;
    grpc_slice details;
    grpc_byte_buffer *received; /* owned; NULL: no message */
};

static void unref(struct rpc_probe *probe)
{
    if (__atomic_sub_fetch(&probe->n_refs, 1, __ATOMIC_ACQ_REL) > 0) {
        return;
    }
    grpc_metadata_array_destroy(&probe->initial_metadata);
    grpc_metadata_array_destroy(&probe->trailing_metadata);
    grpc_slice_unref(probe->details);
    if (probe->received != nullptr) {
        grpc_byte_buffer_destroy(probe->received);
    }
    grpc_call_unref(probe->call);
    rpc_dialer_free(probe->own);
    free(probe);
}

static void on_finished(struct rpc_event *event, bool is_ok)
{
    struct rpc_probe *probe = (struct rpc_probe *)event;

    (void)is_ok; /* failures are reported in the status */
    probe->rc = rpc_status_is_reply(probe->status) ? 0 : -EHOSTUNREACH;
    unref(probe);
}

static void start_batch(struct rpc_probe *probe)
{
    grpc_op ops[5];
    grpc_call_error error;

    memset(ops, 0, sizeof ops);
    ops[0].op = GRPC_OP_SEND_INITIAL_METADATA;
    ops[1].op = GRPC_OP_SEND_CLOSE_FROM_CLIENT;
    ops[2].op = GRPC_OP_RECV_INITIAL_METADATA;
    ops[2].data.recv_initial_metadata.recv_initial_metadata =
        &probe->initial_metadata;
    ops[3].op = GRPC_OP_RECV_STATUS_ON_CLIENT;
    ops[3].data.recv_status_on_client.trailing_metadata =
        &probe->trailing_metadata;
    ops[3].data.recv_status_on_client.status = &probe->status;
    ops[3].data.recv_status_on_client.status_details = &probe->details;
    ops[4].op = GRPC_OP_RECV_MESSAGE;
    ops[4].data.recv_message.recv_message = &probe->received;
    error = grpc_call_start_batch(probe->call, ops, sizeof ops / sizeof *ops,
                                  &probe->event, nullptr);
    assert(error == GRPC_CALL_OK);
}

struct rpc_probe *rpc_probe_start(grpc_channel *channel,
                                  struct rpc_dialer *own,
                                  grpc_completion_queue *cq,
                                  const char *method)
{
    struct rpc_probe *probe = calloc(1, sizeof *probe);

    if (probe == nullptr) {
        rpc_dialer_free(own);
        return nullptr;
    }
    probe->event.run = on_finished;
    probe->n_refs = 2;
    probe->own = own;
    probe->call = rpc_grpc_call(channel, cq, method, INT64_MAX);
    probe->rc = -EINPROGRESS;
    grpc_metadata_array_init(&probe->initial_metadata);
    grpc_metadata_array_init(&probe->trailing_metadata);
    probe->details = grpc_empty_slice();
    start_batch(probe);
    return probe;
}

int rpc_probe_result(const struct rpc_probe *probe)
{
    return probe->rc;
}

void rpc_probe_get_reply(const struct rpc_probe *probe,
                         void *ret_message,
                         size_t size,
                         struct rpc_probe_reply *ret_reply)
{
    grpc_byte_buffer_reader reader;
    grpc_slice whole;

    assert(probe->rc != -EINPROGRESS);
    *ret_reply = (struct rpc_probe_reply){ .status = probe->status };
    if (probe->status != GRPC_STATUS_OK || probe->received == nullptr ||
        grpc_byte_buffer_reader_init(&reader, probe->received) == 0) {
        return;
    }
    whole = grpc_byte_buffer_reader_readall(&reader);
    grpc_byte_buffer_reader_destroy(&reader);
    ret_reply->size = GRPC_SLICE_LENGTH(whole);
    if (ret_reply->size == size) {
        memcpy(ret_message, GRPC_SLICE_START_PTR(whole), size);
    }
    grpc_slice_unref(whole);
    rpc_caller_peer(probe->call, ret_reply->peer, sizeof ret_reply->peer);
}

void rpc_probe_free(struct rpc_probe *probe)
{
    if (probe != nullptr) {
        (void)grpc_call_cancel(probe->call, nullptr);
        unref(probe);
    }
}

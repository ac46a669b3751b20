#include "common/rpc/rpc_batch.h"

#include <assert.h>

#include "common/rpc/rpc_args.h"

void rpc_batch_start(struct rpc_batch *batch,
                     grpc_call *call,
                     const char *header,
                     struct rpc_event *tag)
{
    grpc_op ops[6] = {};
    grpc_call_error error;

    ops[0].op = GRPC_OP_SEND_INITIAL_METADATA;
    if (header != nullptr) {
        batch->header.key = grpc_slice_from_static_string(RPC_HEADER_KEY);
        batch->header.value = grpc_slice_from_copied_string(header);
        ops[0].data.send_initial_metadata.count = 1;
        ops[0].data.send_initial_metadata.metadata = &batch->header;
    }
    ops[1].op = GRPC_OP_SEND_CLOSE_FROM_CLIENT;
    ops[2].op = GRPC_OP_RECV_INITIAL_METADATA;
    ops[2].data.recv_initial_metadata.recv_initial_metadata =
        &batch->initial_metadata;
    ops[3].op = GRPC_OP_RECV_MESSAGE;
    ops[3].data.recv_message.recv_message = &batch->received;
    ops[4].op = GRPC_OP_RECV_STATUS_ON_CLIENT;
    ops[4].data.recv_status_on_client.trailing_metadata =
        &batch->trailing_metadata;
    ops[4].data.recv_status_on_client.status = &batch->status;
    ops[4].data.recv_status_on_client.status_details = &batch->details;
    ops[5].op = GRPC_OP_SEND_MESSAGE;
    ops[5].data.send_message.send_message = batch->sent;
    error = grpc_call_start_batch(call, ops, batch->sent != nullptr ? 6 : 5,
                                  tag, nullptr);
    assert(error == GRPC_CALL_OK);
}

void rpc_batch_clear(struct rpc_batch *batch)
{
    grpc_byte_buffer_destroy(batch->sent);
    grpc_byte_buffer_destroy(batch->received);
    grpc_slice_unref(batch->details);
    grpc_slice_unref(batch->header.value);
    grpc_metadata_array_destroy(&batch->initial_metadata);
    grpc_metadata_array_destroy(&batch->trailing_metadata);
    *batch = (struct rpc_batch){ .status = batch->status };
}

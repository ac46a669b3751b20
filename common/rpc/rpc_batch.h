/* The one batch of gRPC operations that makes up a unary call. */
#pragma once

#include <grpc/grpc.h>

#include "common/rpc/rpc_event.h"

/* The caller zeroes it, and may set `sent`. gRPC writes the rest until the
 * batch has completed. All members are owned. */
struct rpc_batch {
    grpc_byte_buffer *sent;     /* NULL: no message */
    grpc_byte_buffer *received; /* NULL: no message */
    grpc_status_code status;
    grpc_slice details;
    grpc_metadata header;
    grpc_metadata_array initial_metadata;
    grpc_metadata_array trailing_metadata;
};

/* `header` is NULL, or the value of RPC_HEADER_KEY in printable ASCII. */
void rpc_batch_start(struct rpc_batch *batch,
                     grpc_call *call,
                     const char *header,
                     struct rpc_event *tag);

/* Release and zero all members but `status`. */
void rpc_batch_clear(struct rpc_batch *batch);

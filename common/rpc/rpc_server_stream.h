/* The streams of an rpc_server. For the rpc_* modules only. */
#pragma once

#include <grpc/grpc.h>

#include "common/rpc/rpc_server.h"

struct rpc_server_streams;

/* `server` and `grpc` are borrowed. Errors: -ENOMEM */
MUST_CHECK int rpc_server_streams_new(struct rpc_server *server,
                                      grpc_server *grpc,
                                      struct rpc_server_streams **ret_streams);

/* Serve `binding`, registered as `handle`, on the poller of `cq`.
 * Errors: -ENOMEM */
MUST_CHECK int rpc_server_streams_add(struct rpc_server_streams *streams,
                                      const struct rpc_stream_binding *binding,
                                      void *handle,
                                      grpc_completion_queue *cq);

/* The binding with this path, borrowed, or NULL. */
const struct rpc_stream_binding *rpc_server_streams_find(
    const struct rpc_server_streams *streams,
    const char *path);

/* Pass a frame (borrowed) to the method as contiguous bytes, and return its
 * result. */
int rpc_server_stream_deliver(const struct rpc_stream_binding *binding,
                              void *state,
                              grpc_byte_buffer *frame);

/* Start accepting streams. Errors: -ENOMEM */
MUST_CHECK int rpc_server_streams_arm(struct rpc_server_streams *streams);

/* Cancel the open streams and accept no more. The pollers finish the
 * cleanup. */
void rpc_server_streams_end(struct rpc_server_streams *streams);

/* After the pollers have ended. NULL is allowed. */
void rpc_server_streams_free(struct rpc_server_streams *streams);

/* Shutting a gRPC server down without losing a call that is just arriving. */
#pragma once

#include <grpc/grpc.h>

/* Like grpc_server_shutdown_and_notify(). Must not be called from a handler. */
void rpc_shutdown_begin(grpc_server *server,
                        grpc_completion_queue *cq,
                        void *tag);

/* Whether a call has arrived, and gRPC has let this module see it. */
bool rpc_shutdown_is_guarded(void);

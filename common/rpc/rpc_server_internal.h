/* Server internals, private to the request and stream parts of rpc_server. */
#pragma once

#include <stdbool.h>

#include <grpc/grpc.h>

#include "common/rpc/rpc_server.h"

/* Register or unregister an operation whose events the server must wait for.
 * rpc_server_enter() returns false once the server has stopped waiting; nothing
 * may be started then. */
bool rpc_server_enter(struct rpc_server *server);
void rpc_server_leave(struct rpc_server *server);

/* Whether the server's guard lets the caller call `method`, a path.
 * Errors: -EACCES, with the reason in `why` */
MUST_CHECK int rpc_server_authorize(const struct rpc_server *server,
                                    grpc_call *call,
                                    const struct rpc_method *method,
                                    struct errmsg *why);

/* Like rpc_server_authorize(), for the caller of a unary request, which may
 * have been forwarded. */
MUST_CHECK int rpc_server_authorize_request(const struct rpc_server *server,
                                            const struct rpc_request *request,
                                            struct errmsg *why);

/* The unary method with this path, borrowed, or NULL. */
const struct rpc_binding *rpc_server_find_binding(
    const struct rpc_server *server,
    const char *path);

/* Server internals, private to the request and stream parts of rpc_server. */
#pragma once

#include <grpc/grpc.h>

#include "common/rpc/rpc_caller.h"
#include "common/rpc/rpc_server.h"

/* Register or unregister an operation whose events the server must wait for.
 * rpc_server_enter() returns false once the server has stopped waiting; nothing
 * may be started then. */
bool rpc_server_enter(struct rpc_server *server);
void rpc_server_leave(struct rpc_server *server);

/* Enclose the arming of a request. rpc_server_begin_arming() returns false once
 * the server is stopping; nothing may be armed then. */
bool rpc_server_begin_arming(struct rpc_server *server);
void rpc_server_end_arming(struct rpc_server *server);

/* Whether the server's guard lets the caller of a stream, as rpc_caller_find()
 * identifies it, go on. A stream can outlast its caller's certificate and
 * rights, so an approval lasts only until `*until_ms`, which is 0 at first.
 * Errors: -EACCES, -ENOMEM */
MUST_CHECK int rpc_server_authorize_stream(
    const struct rpc_server *server,
    grpc_call *call,
    const struct rpc_caller_record *record,
    const struct rpc_method *method,
    int64_t *until_ms);

/* Whether the guard admits a unary request, which may have been forwarded.
 * Errors: -EACCES or -ENOMEM, with the reason in `why` */
MUST_CHECK int rpc_server_authorize_request(const struct rpc_server *server,
                                            const struct rpc_request *request,
                                            struct errmsg *why);

/* The unary method with this path, borrowed, or NULL. */
const struct rpc_binding *rpc_server_find_binding(
    const struct rpc_server *server,
    const char *path);

/* The stream with this path, borrowed, or NULL. */
const struct rpc_stream_binding *rpc_server_find_stream(
    const struct rpc_server *server,
    const char *path);

/* A lane of the method with this path, or that of unknown methods if it is raw
 * or unknown. Borrowed. */
struct request_lane *rpc_server_find_lane(const struct rpc_server *server,
                                          const char *path);

/* Borrowed. */
struct express_server *rpc_server_express(const struct rpc_server *server);

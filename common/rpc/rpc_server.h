/* RPCs over gRPC C-core, server side: unary calls and one-way streams.
 *
 * A few poller threads decode requests and run handlers. A handler must not
 * block for long: it replies immediately or passes the request to another
 * thread, which replies later. Malformed requests never reach a handler: they
 * are rejected, and logged once per period. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include <protobuf-c/protobuf-c.h>

#include "common/buf.h"
#include "common/err.h"
#include "common/rpc/rpc_method.h"

struct identity;
struct metric_table;
struct rpc_caller; /* common/rpc/rpc_caller.h */
struct rpc_client;
struct rpc_queue; /* common/rpc/rpc_client.h */
struct rpc_server;
struct rpc_request; /* one call being served; owned by the handler until
                       rpc_reply() or rpc_reject() */

typedef void rpc_handler(struct rpc_request *request, void *context);

struct rpc_binding {
    const struct rpc_method *method; /* static */
    rpc_handler *handler;
    void *context; /* borrowed, for the handler */
};

constexpr unsigned RPC_BINDINGS_MAX = 128;

/* Collects the bindings of several modules for one server. Zero-initialize. */
struct rpc_bindings {
    struct rpc_binding items[RPC_BINDINGS_MAX];
    size_t n;
};

void rpc_bind(struct rpc_bindings *bindings,
              const struct rpc_method *method,
              rpc_handler *handler,
              void *context);

/* Bind each method of a generated list, RPCS_OF_..., to its handler. */
#define RPC_BIND_ALL(bindings, list, context) \
    do {                                      \
        list(RPC_BIND_ROW, bindings, context) \
    } while (0)
#define RPC_BIND_ROW(name, handler, bindings, context) \
    rpc_bind(bindings, &(name), handler, context);

/* Initialize an array, indexed by rpc_method.id, with the handlers of a list.
 */
#define RPC_HANDLERS(list)                  list(RPC_HANDLER_ROW, 0)
#define RPC_HANDLER_ROW(name, handler, ...) RPC_HANDLER_AT(name##_ID, handler)
#define RPC_HANDLER_AT(id, handler)         [id] = (handler),

/* A server's listen address, identity and authorization callback. */
struct rpc_guard {
    /* "host:port", where port 0 picks one; or "unix:/path", which replaces an
     * existing socket. */
    const char *listen;
    /* Borrowed: a node's identity. NULL: plain text, and `admit` is not
     * called. */
    struct identity *identity;

    /* Authorize `caller` for `method`. It is called again every second while a
     * stream delivers frames. Returns 0, or -EACCES or -ENOMEM with the reason
     * in `why`, which is sent to the caller. Runs on a poller and must be
     * short. If NULL, any peer may call any method, even without an identity.
     */
    int (*admit)(void *context,
                 const struct rpc_caller *caller,
                 const struct rpc_method *method,
                 struct errmsg *why);
    void *context; /* borrowed, for `admit` */
};

/* Bind the guard's address and prepare to serve `bindings` (copied). Nothing is
 * served before rpc_server_start(). A port in use is an error, described in
 * `msg`. `n_pollers` threads poll and run handlers. One is best up to about two
 * cores; a second adds a wake-up to every small call.
 *
 * With an identity, the server uses TLS, and serves only callers that have an
 * identity of the same cluster and that the guard admits. Without one it uses
 * plain text, so it listens on loopback only.
 *
 * Errors: -EADDRINUSE or another bind error, -EINVAL, -EPERM not loopback,
 * -ENOMEM */
MUST_CHECK int rpc_server_new(const struct rpc_guard *guard,
                              const struct rpc_binding *bindings,
                              size_t n_bindings,
                              unsigned n_pollers,
                              struct rpc_server **ret_server,
                              struct errmsg *msg);

/* Callbacks for one-way streams of frames (common/rpc/rpc_stream.h). All
 * callbacks of one stream run in order on one poller thread; different streams
 * may use different threads. The client counts as connected once its first
 * frame, which identifies it, has been accepted. The next frame is not received
 * until `frame` returns, so a slow callback delays its client and the
 * poller. */
struct rpc_stream_binding {
    const struct rpc_method *method; /* static */

    /* Called when a stream is opened. Returning -EINVAL, -EACCES, -EAGAIN or
     * -ENOMEM rejects the stream, and no further callback runs for it. */
    int (*opened)(void *context, void **ret_state);

    /* Called for each frame, of at most RPC_STREAM_FRAME_MAX bytes. `data` is
     * valid during the call. Returning one of the errors listed for `opened`
     * ends the stream. */
    int (*frame)(void *state, const uint8_t *data, size_t size);

    /* Called last, exactly once for each stream that was opened. */
    void (*closed)(void *state);
    void *context; /* borrowed, for opened */
};

/* Serve streams, too; before rpc_server_start(). `binding` is copied.
 * Errors: -EINVAL a method twice; -ENOMEM */
MUST_CHECK int rpc_server_add_stream(struct rpc_server *server,
                                     const struct rpc_stream_binding *binding);

MUST_CHECK int rpc_server_start(struct rpc_server *server);

/* Present `identity` on new connections, if the server already has an identity.
 * Existing connections stay open. Takes a reference. Thread-safe. */
void rpc_server_set_identity(struct rpc_server *server,
                             struct identity *identity);

/* The port bound. */
int rpc_server_port(const struct rpc_server *server);

/* Statistics of the unary calls served, keyed by path_last_name() and timed
 * from arrival to reply. Borrowed. */
const struct metric_table *rpc_server_calls(const struct rpc_server *server);

/* Create a queue for outgoing calls, for use with rpc_call_post() only. Their
 * `done` runs on the first poller, so the reply to a handler's call to another
 * node needs no thread switch. Like a handler, `done` must not block. Free the
 * queue from another thread before rpc_server_stop(), and start no call
 * afterwards. Errors: -ENOMEM */
MUST_CHECK int rpc_server_queue(struct rpc_server *server,
                                struct rpc_client *client,
                                struct rpc_queue **ret_queue);

/* Run the client's long polls (rpc_call_long_poll()) on this server's poller,
 * so that their threads do not intercept its events. Call this before the first
 * of them. The server must be running throughout each. */
void rpc_server_run_long_polls(struct rpc_server *server,
                               struct rpc_client *client);

/* Stop accepting calls, close the streams, wait up to `grace_ms` for the calls
 * being served, and cancel the rest. Then wait until the owner of every request
 * has replied, and stop the pollers. Must not be called from a handler. */
void rpc_server_stop(struct rpc_server *server, int64_t grace_ms);

/* After rpc_server_stop(), or never started. NULL is allowed. */
void rpc_server_free(struct rpc_server *server);

/* The decoded request, valid until the reply is sent. Its bytes field 15, if
 * any, is empty; see rpc_request_payload_iov(). */
const ProtobufCMessage *rpc_request_message(const struct rpc_request *request);

/* Identify the caller, if the server has an identity. The result is valid until
 * the reply is sent.
 *
 * Errors: -EACCES  The caller is not authenticated. Its address is still
 *                  available. */
MUST_CHECK int rpc_request_caller(const struct rpc_request *request,
                                  struct rpc_caller *ret_caller);

/* The method that was called. Static. */
const struct rpc_method *rpc_request_method(const struct rpc_request *request);

/* The server that received the request. */
const struct rpc_server *rpc_request_server(const struct rpc_request *request);

/* Access the payload (bytes field number 15) without copying. It is valid until
 * the reply is sent. It has at most RPC_PAYLOAD_IOV_MAX pieces
 * (common/rpc/rpc_message.h, 1024), none of them empty. */
size_t rpc_request_payload_size(const struct rpc_request *request);
size_t rpc_request_payload_iov(const struct rpc_request *request,
                               const struct iovec **ret_iov);

/* Send the reply. `reply` is packed before the call returns. `payload`, which
 * may be NULL, is sent without copying as the reply's bytes field 15; a
 * reference is taken. Callable from any thread; consumes the request. */
void rpc_reply(struct rpc_request *request,
               const ProtobufCMessage *reply,
               struct buf *payload,
               size_t payload_offset,
               size_t payload_size);

/* Refuse the call. `error` is -EINVAL, -EACCES, -ENOSYS, -ENOMEM or -EAGAIN;
 * the client sees it as it is, but -EAGAIN for -ENOMEM. `detail` is for the
 * client's debug log. Any thread; consumes the request. */
void rpc_reject(struct rpc_request *request, int error, const char *detail);

/* gRPC's status codes, with their numbers on the wire. */
enum rpc_code {
    RPC_CODE_INVALID_ARGUMENT = 3,
    RPC_CODE_NOT_FOUND = 5,
    RPC_CODE_ALREADY_EXISTS = 6,
    RPC_CODE_RESOURCE_EXHAUSTED = 8,
    RPC_CODE_FAILED_PRECONDITION = 9,
    RPC_CODE_ABORTED = 10,
    RPC_CODE_OUT_OF_RANGE = 11,
    RPC_CODE_INTERNAL = 13,
    RPC_CODE_UNAVAILABLE = 14,
};

/* As rpc_reject(), for a foreign protocol that prescribes the status code.
 * `error` is any negative errno, and only counts in the statistics. */
void rpc_reject_with(struct rpc_request *request,
                     int error,
                     enum rpc_code code,
                     const char *detail);

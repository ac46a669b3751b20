/* RPCs over gRPC C-core, server side: unary ones, and one-way streams.
 *
 * A few poller threads decode requests and run handlers. A handler must not
 * block for long: it answers at once or hands the request to another thread,
 * which answers later. Malformed requests never reach a handler: they are
 * refused and logged once per period. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include <protobuf-c/protobuf-c.h>

#include "common/buf.h"
#include "common/err.h"

struct identity;
struct metric_table;
struct rpc_caller; /* common/rpc/rpc_caller.h */
struct rpc_client;
struct rpc_queue; /* common/rpc/rpc_client.h */
struct rpc_server;
struct rpc_request; /* one call being served; owned by the handler until
                       rpc_reply() or rpc_refuse() */

typedef void rpc_handler(struct rpc_request *request, void *context);

struct rpc_method {
    const char *path; /* "/gabion.Block/PutBlock"; static */
    const ProtobufCMessageDescriptor *request_type;
    rpc_handler *handler;
    void *context; /* borrowed, for the handler */
};

/* Bind `listen` ("host:port", port 0 picks one) and prepare to serve `methods`
 * (copied). Nothing is served before rpc_server_start(). A port in use is an
 * error, told in `msg`. `n_pollers` threads poll and run handlers: one is best
 * up to about two cores; a second costs every small call a wake-up.
 *
 * This server speaks plain text, and so listens on loopback only.
 * Errors: -EADDRINUSE or another bind error, -EINVAL, -EPERM not loopback,
 * -ENOMEM */
MUST_CHECK int rpc_server_new(const char *listen,
                              const struct rpc_method *methods,
                              size_t n_methods,
                              unsigned n_pollers,
                              struct rpc_server **ret_server,
                              struct errmsg *msg);

/* Where a server is, who it is, and whom it serves. */
struct rpc_guard {
    const char *listen;        /* as for rpc_server_new() */
    struct identity *identity; /* borrowed: a node's. NULL: plain text, and
                                  `admit` is not asked */

    /* NULL: anybody may call everything, also without an identity; else whether
     * `caller` may call `method`, a path of rpc_method or
     * rpc_stream_method: 0, or -EACCES with the reason in `why`, which the
     * caller is told. On a poller; must be short. */
    int (*admit)(void *context,
                 const struct rpc_caller *caller,
                 const char *method,
                 struct errmsg *why);
    void *context; /* borrowed, for `admit` */
};

/* As rpc_server_new(), but with TLS and for those alone whom the guard admits:
 * they have an identity of the same cluster. */
MUST_CHECK int rpc_server_new_guarded(const struct rpc_guard *guard,
                                      const struct rpc_method *methods,
                                      size_t n_methods,
                                      unsigned n_pollers,
                                      struct rpc_server **ret_server,
                                      struct errmsg *msg);

/* One-way streams of frames (common/rpc/rpc_stream.h). All that concerns one
 * stream is called on one poller thread, in order; of two streams that may be
 * two threads. The client counts as connected once the first frame, by which it
 * introduces itself, has been accepted. No further frame is received before
 * `frame` has returned: a slow one holds up its client, and the poller. */
struct rpc_stream_method {
    const char *path; /* "/gabion.Raft/Messages"; static */

    /* A stream has been opened. Errors, -EINVAL, -EACCES, -EAGAIN or -ENOMEM,
     * refuse it; it is not heard of again. */
    int (*opened)(void *context, void **ret_state);

    /* A frame, of RPC_STREAM_FRAME_MAX bytes at most; valid during the call.
     * Errors, as above, end the stream. */
    int (*frame)(void *state, const uint8_t *data, size_t size);

    /* The stream has ended; called once for each that was opened, the last. */
    void (*closed)(void *state);
    void *context; /* borrowed, for opened */
};

/* Serve streams, too; before rpc_server_start(). `method` is copied.
 * Errors: -EINVAL a method twice; -ENOMEM */
MUST_CHECK int rpc_server_add_stream(struct rpc_server *server,
                                     const struct rpc_stream_method *method);

MUST_CHECK int rpc_server_start(struct rpc_server *server);

/* Show `identity` to those who connect from now on, if the server has had one.
 * Connections that are there stay. A reference is taken. Any thread. */
void rpc_server_identify(struct rpc_server *server, struct identity *identity);

/* The port bound. */
int rpc_server_port(const struct rpc_server *server);

/* The unary calls served, by rpc_metrics_name(), from their arrival to their
 * answer. Borrowed. */
const struct metric_table *rpc_server_calls(const struct rpc_server *server);

/* A queue for calls to others (rpc_call_post(), nothing else), whose `done`
 * runs on the first poller: what a handler asks of another node comes back
 * without a change of threads. Must not block, as handlers. Free it, from
 * another thread, before rpc_server_stop(), and start none afterwards. Errors:
 * -ENOMEM */
MUST_CHECK int rpc_server_queue(struct rpc_server *server,
                                struct rpc_client *client,
                                struct rpc_queue **ret_queue);

/* Stop taking calls, end the streams, wait up to `grace_ms` for those being
 * served, cancel the rest, wait until every request has been answered by its
 * owner, end the pollers. Not from a handler. */
void rpc_server_stop(struct rpc_server *server, int64_t grace_ms);

/* After rpc_server_stop(), or never started. NULL is allowed. */
void rpc_server_free(struct rpc_server *server);

/* The decoded request, valid until it is answered. Its bytes field 15, if any,
 * is empty here: see the payload. */
const ProtobufCMessage *rpc_request_message(const struct rpc_request *request);

/* Who has made the call, if the server has an identity. Good until the answer.
 * Errors: -EACCES nobody knows, but the address is there */
MUST_CHECK int rpc_request_caller(const struct rpc_request *request,
                                  struct rpc_caller *ret_caller);

/* The path of its method. Static. */
const char *rpc_request_method(const struct rpc_request *request);

/* The payload (bytes field number 15) as it lies in memory; valid until the
 * request is answered. The pieces, none empty, number RPC_PAYLOAD_IOV_MAX
 * (common/rpc/rpc_message.h, 1024) at most. */
size_t rpc_request_payload_size(const struct rpc_request *request);
size_t rpc_request_payload_iov(const struct rpc_request *request,
                               const struct iovec **ret_iov);

/* Answer. `reply` is packed before the call returns. `payload`, may be NULL, is
 * sent by reference as the reply's bytes field 15; a reference is taken. Any
 * thread; consumes the request. */
void rpc_reply(struct rpc_request *request,
               const ProtobufCMessage *reply,
               struct buf *payload,
               size_t payload_offset,
               size_t payload_size);

/* Refuse the call. `error` is -EINVAL, -EACCES, -ENOSYS, -ENOMEM or -EAGAIN;
 * the client sees it as it is, but -EAGAIN for -ENOMEM. `detail` is for the
 * client's debug log. Any thread; consumes the request. */
void rpc_refuse(struct rpc_request *request, int error, const char *detail);

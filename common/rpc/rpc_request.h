/* The unary requests of an rpc_server, from arrival to reply. For rpc_server.c
 * and the relay; the interface for handlers is in common/rpc/rpc_server.h. */
#pragma once

#include <grpc/grpc.h>

#include "common/log.h"
#include "common/rpc/rpc_server.h"

struct express_connection;
struct metric_calls;

/* The completions of one poller's replies. A completion only frees its request,
 * which is not worth waking the poller for after another thread has replied. No
 * thread waits on this queue; the poller collects from it after each event. */
struct reply_queue {
    grpc_completion_queue *cq; /* owned */
    unsigned n_pending;        /* atomic: replies started and not collected */
};

void reply_queue_init(struct reply_queue *replies);

/* Recycle the requests whose replies have been sent. Does not wait. */
void reply_queue_collect(struct reply_queue *replies);

/* After rpc_server_stop(). A zeroed queue is allowed. */
void reply_queue_close(struct reply_queue *replies);

/* The state of one method on one poller. Only that poller changes it. */
struct request_lane {
    struct rpc_server *server;         /* borrowed, like the pointers below */
    grpc_server *grpc;                 /* of the server */
    grpc_completion_queue *cq;         /* of the poller */
    struct reply_queue *replies;       /* of the poller */
    const struct rpc_binding *binding; /* NULL: unknown methods */
    void *handle;                      /* gRPC's handle of the method */
    struct metric_calls *calls;        /* of the method; may be NULL */
    struct log_limit *malformed_limit; /* limits logs of malformed requests */
    unsigned armed_max;                /* how many requests wait for calls */

    /* Zero at first. Only rpc_request.c changes these. */
    unsigned n_armed;
    unsigned n_serving;           /* being served or replied to */
    struct rpc_request *recycled; /* owned */
};

/* Start accepting calls. Errors: -ENOMEM fewer requests were armed than
 * wanted */
int rpc_request_arm(struct request_lane *lane);

/* Serve a request of an express connection on the calling thread, and take over
 * `message`. The reply goes to express_connection_reply(). */
void rpc_request_serve_express(struct request_lane *lane,
                               struct express_connection *connection,
                               grpc_byte_buffer *message);

/* Free the lane's recycled requests, after its poller has stopped. */
void rpc_request_free_recycled(struct request_lane *lane);

/* ------------------------------------------------------------- raw methods
 *
 * The handler of a method without a `request_type` uses these functions. */

/* The value of RPC_HEADER_KEY, or "". Borrowed. */
const char *rpc_request_header(const struct rpc_request *request);

/* Hand over the message. NULL: there is none. */
grpc_byte_buffer *rpc_request_take_raw(struct rpc_request *request);

/* The queue of the request's poller. Borrowed. */
grpc_completion_queue *rpc_request_cq(const struct rpc_request *request);

/* The deadline that the caller has sent, in clock_mono_ms() and at most 24 days
 * from now. It includes a margin, unless the call is to be forwarded. */
int64_t rpc_request_deadline_ms(const struct rpc_request *request);

/* Reply, and take over `message`. It and `text` may be NULL. */
void rpc_request_reply_raw(struct rpc_request *request,
                           grpc_status_code status,
                           const char *text,
                           grpc_byte_buffer *message);

/* Authorize and serve the request as a call of `method`, which must not be raw,
 * by a caller with this role, as text, this address, and the certificate with
 * this serial number. */
void rpc_request_serve_for(struct rpc_request *request,
                           const char *method,
                           const char *role,
                           const char *address,
                           const char *serial);

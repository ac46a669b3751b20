/* The unary requests of an rpc_server, from arrival to reply. For rpc_server.c
 * only; the interface for handlers is in common/rpc/rpc_server.h. */
#pragma once

#include <grpc/grpc.h>

#include "common/log.h"
#include "common/rpc/rpc_server.h"

struct metric_calls;

/* The state of one method on one poller. Only that poller accesses it. */
struct request_lane {
    struct rpc_server *server;         /* borrowed, like the pointers below */
    grpc_server *grpc;                 /* of the server */
    grpc_completion_queue *cq;         /* of the poller */
    const struct rpc_method *method;   /* NULL: unknown methods */
    void *handle;                      /* gRPC's handle of the method */
    struct metric_calls *calls;        /* of the method; may be NULL */
    struct log_limit *malformed_limit; /* limits logs of malformed requests */
    unsigned armed_max;                /* how many requests wait for calls */

    /* Private; zero. */
    unsigned n_armed;
    unsigned n_serving;        /* being served or replied to */
    struct rpc_request *spare; /* owned: recycled requests */
};

/* Start accepting calls. Errors: -ENOMEM fewer requests were armed than
 * wanted */
int rpc_request_arm(struct request_lane *lane);

/* Free the lane's recycled requests, after its poller has stopped. */
void rpc_request_free_spare(struct request_lane *lane);

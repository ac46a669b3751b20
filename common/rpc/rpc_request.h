/* The unary requests of an rpc_server, from their arrival to their answer. For
 * rpc_server.c only; handlers find theirs in common/rpc/rpc_server.h. */
#pragma once

#include <grpc/grpc.h>

#include "common/log.h"
#include "common/rpc/rpc_server.h"

struct metric_calls;

/* A method as one poller serves it: only that touches it. */
struct request_lane {
    struct rpc_server *server;       /* borrowed, as what follows */
    grpc_server *grpc;               /* of the server */
    grpc_completion_queue *cq;       /* of the poller */
    const struct rpc_method *method; /* NULL: unknown methods */
    void *handle;                    /* gRPC's name of the method */
    struct metric_calls *calls;      /* of the method; may be NULL */
    struct log_limit *garbage;       /* of the server */
    unsigned armed_max;              /* so many wait for calls */

    /* Private; zero. */
    unsigned n_armed;
    unsigned n_serving;        /* being served, or answered */
    struct rpc_request *spare; /* owned: recycled requests */
};

/* Take calls from now on. Errors: -ENOMEM not as many as wanted */
int rpc_request_arm(struct request_lane *lane);

/* Free what the lane has kept, after its poller has ended. */
void rpc_request_free_spare(struct request_lane *lane);

/* A unary call whose messages are not decoded. It is never relayed, and is not
 * counted in the metrics. For the modules of this folder only. */
#pragma once

#include <grpc/grpc.h>

#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_batch.h"
#include "common/rpc/rpc_event.h"
#include "common/rpc/rpc_link.h"

/* The caller zeroes it, and sets the fields up to `done`. */
struct raw_call {
    /* Set its method, its deadline, and a queue whose tags are of type struct
     * rpc_event. */
    struct rpc_exchange exchange;
    char header[RPC_HEADER_SIZE]; /* the value of RPC_HEADER_KEY */
    struct rpc_batch batch;       /* the request's message, and the results */
    /* Runs on the thread of the queue. It must call raw_call_clear(). */
    void (*done)(struct raw_call *call);

    bool is_running;

    /* Private. */
    struct rpc_event event;
    struct rpc_link *link;     /* borrowed; NULL with `dialer` */
    struct rpc_dialer *dialer; /* owned */
};

/* Start the call on a link, from the thread of its queue.
 * Errors: -ENOMEM `done` will not run, and the status is UNAVAILABLE */
int raw_call_start(struct raw_call *call, struct rpc_link *link);

/* Start the call on a dialer, which it takes over. The caller must enforce the
 * deadline. */
void raw_call_start_alone(struct raw_call *call, struct rpc_dialer *dialer);

/* `done` still runs. A call on a link may be cancelled from any thread. Does
 * nothing to a call that has ended or is zeroed. */
void raw_call_cancel(struct raw_call *call);

/* Cancel a call whose queue no thread serves any more, and wait for `done`. */
void raw_call_abort(struct raw_call *call);

/* Release the batch. Its status remains. */
void raw_call_clear(struct raw_call *call);

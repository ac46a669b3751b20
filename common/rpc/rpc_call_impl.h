/* What rpc_call.c and rpc_queue.c share. */
#pragma once

#include <pthread.h>
#include <sys/queue.h>

#include <grpc/grpc.h>

#include "common/rpc/rpc_batch.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_event.h"
#include "common/rpc/rpc_message.h"
#include "common/rpc/rpc_peer.h"
#include "common/thread/spin.h"

/* Further calls of a queue use gRPC. */
constexpr unsigned EXPRESS_CALLS_MAX = 64;

/* A queue with its own cq is used by one thread, except that another may cancel
 * a call. A queue on a server's cq is used by any thread. */
struct rpc_queue {
    struct rpc_client *client; /* borrowed */
    grpc_completion_queue *cq; /* owned, borrowed if is_shared */
    bool is_shared;            /* cq is a server's, whose poller waits */
    pthread_mutex_t lock;      /* guards in_flight */
    pthread_cond_t idle;       /* with lock: n_busy fell to 0 */
    size_t n_busy;             /* under lock: calls that have not ended */
    LIST_HEAD(, rpc_call_impl) in_flight; /* borrowed */
    struct rpc_call *unstarted; /* failed before gRPC, first in first out; */
    struct rpc_call **unstarted_end; /* borrowed */
    /* Borrowed: those in flight that have a wire, the oldest first. */
    struct rpc_call_impl *express[EXPRESS_CALLS_MAX];
    size_t n_express;
    struct spin spin;
    size_t n_in_flight; /* under lock */
};

struct rpc_call_impl {
    struct rpc_event event;         /* the tag; first */
    struct rpc_call *call;          /* borrowed */
    struct rpc_queue *queue;        /* borrowed */
    struct rpc_peer *peer;          /* borrowed */
    struct rpc_peer *relay;         /* borrowed; NULL: the call is direct */
    size_t lane;                    /* the index of its link */
    LIST_ENTRY(rpc_call_impl) link; /* in queue->in_flight */
    struct rpc_exchange exchange;
    int64_t started_ns;       /* clock_mono_ns() */
    struct rpc_message reply; /* its header is call->reply meanwhile */
    char *reason;             /* owned: see rpc_call_reason(); may be NULL */
    struct rpc_batch batch;
};

static inline struct rpc_link *rpc_call_link(const struct rpc_call_impl *impl)
{
    struct rpc_peer *first = impl->relay != nullptr ? impl->relay : impl->peer;

    return &first->links[impl->lane];
}

/* Mark the call as finished, and run its callback, which may free it. */
void rpc_call_run_done(struct rpc_call *call);

/* The call has its status. Take it out of its queue, set its results, and run
 * its callback. */
void rpc_call_finish(struct rpc_call_impl *impl);

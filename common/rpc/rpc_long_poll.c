/* Calls that wait long for their reply.
 *
 * Of the threads that wait inside gRPC, one polls the sockets for all. A thread
 * that always waits there gets that role most of the time, and must then wake
 * the server's poller for each request. In a process with a server, a long poll
 * therefore runs on the server's queue, and its thread waits outside gRPC. */
#include <errno.h>
#include <pthread.h>

#include "common/clock.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_client_internal.h"
#include "common/rpc/rpc_event.h"

/* How often a wait checks for cancellation. */
#define SLICE_MS 200

struct waiter {
    pthread_mutex_t lock;
    pthread_cond_t finished;
    bool is_finished; /* guarded by lock */
};

static void on_finished(struct rpc_call *call)
{
    struct waiter *waiter = call->context;

    (void)pthread_mutex_lock(&waiter->lock);
    waiter->is_finished = true;
    (void)pthread_cond_signal(&waiter->finished);
    (void)pthread_mutex_unlock(&waiter->lock);
}

/* Returns whether the call has finished. */
static bool wait_a_slice(struct waiter *waiter)
{
    int64_t end_ms = clock_mono_ms() + SLICE_MS;
    bool is_finished;

    (void)pthread_mutex_lock(&waiter->lock);
    while (!waiter->is_finished &&
           clock_cond_wait(&waiter->finished, &waiter->lock, end_ms)) {
    }
    is_finished = waiter->is_finished;
    (void)pthread_mutex_unlock(&waiter->lock);
    return is_finished;
}

static int run_on_server(struct rpc_client *client,
                         struct rpc_peer *peer,
                         struct rpc_call *call,
                         rpc_should_abort *should_abort,
                         void *context)
{
    struct waiter waiter = { .lock = PTHREAD_MUTEX_INITIALIZER };
    struct rpc_queue *queue;
    int rc = rpc_queue_new_on(client, rpc_client_server_cq(client), &queue);

    if (rc != 0) {
        return rc;
    }
    clock_cond_init(&waiter.finished);
    call->done = on_finished;
    call->context = &waiter;
    rc = rpc_call_post(queue, peer, call);
    while (rc == 0 && !wait_a_slice(&waiter) && !should_abort(context)) {
    }
    rpc_queue_free(queue); /* cancels the call, and waits for its end */
    call->done = NULL;
    call->context = NULL;
    (void)pthread_cond_destroy(&waiter.finished);
    return rc != 0 ? rc : call->rc;
}

int rpc_call_long_poll(struct rpc_client *client,
                       struct rpc_peer *peer,
                       struct rpc_call *call,
                       rpc_should_abort *should_abort,
                       void *context)
{
    struct rpc_queue *queue;

    if (rpc_client_server_cq(client) != NULL) {
        return run_on_server(client, peer, call, should_abort, context);
    }
    queue = rpc_client_thread_queue(client);
    if (queue == NULL) {
        return -ENOMEM;
    }
    rpc_call_start(queue, peer, call);
    while (!call->is_finished) {
        if (rpc_queue_wait(queue, clock_mono_ms() + SLICE_MS) != 0 &&
            should_abort(context)) {
            rpc_call_cancel(call);
        }
    }
    return call->rc;
}

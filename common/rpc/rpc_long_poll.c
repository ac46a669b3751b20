/* Calls that wait long for their reply.
 *
 * Of the threads that wait inside gRPC, one polls the sockets for all. A thread
 * that always waits there gets that role most of the time, and must then wake
 * the server's poller for each request. In a process with a server, a long poll
 * therefore runs on the server's queue, and its thread waits outside gRPC.
 *
 * A mount has several long polls at all times, and is mostly idle. In a client
 * with a thread of its own they therefore sleep until they end, and that thread
 * checks for all of them whether to abort. */
#include <errno.h>
#include <pthread.h>

#include "common/clock.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_client_internal.h"
#include "common/rpc/rpc_event.h"
#include "common/thread/lock_guard.h"

/* How often a long poll checks whether to abort, if no other thread does. */
constexpr int SLICE_MS = 200;

struct rpc_long_poll {
    struct rpc_queue *queue; /* borrowed */
    struct rpc_call *call;   /* borrowed */
    rpc_should_abort *should_abort;
    void *context; /* borrowed, for should_abort */
    LIST_ENTRY(rpc_long_poll) link;
};

struct waiter {
    pthread_mutex_t lock;
    pthread_cond_t finished;
    bool is_finished; /* guarded by lock */
};

static void on_finished(struct rpc_call *call)
{
    struct waiter *waiter = call->context;

    LOCK_GUARD(&waiter->lock);
    waiter->is_finished = true;
    (void)pthread_cond_signal(&waiter->finished);
}

/* Returns whether the call has finished. */
static bool wait_a_slice(struct waiter *waiter)
{
    int64_t end_ms = clock_mono_ms() + SLICE_MS;

    LOCK_GUARD(&waiter->lock);
    while (!waiter->is_finished &&
           clock_cond_wait(&waiter->finished, &waiter->lock, end_ms)) {
    }
    return waiter->is_finished;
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
    call->done = nullptr;
    call->context = nullptr;
    (void)pthread_cond_destroy(&waiter.finished);
    return rc != 0 ? rc : call->rc;
}

static void check(const struct rpc_long_poll *poll)
{
    if (poll->should_abort(poll->context)) {
        rpc_queue_cancel(poll->queue, poll->call);
    }
}

bool rpc_long_polls_check(struct rpc_long_polls *polls)
{
    const struct rpc_long_poll *poll;

    LOCK_GUARD(&polls->lock);
    LIST_FOREACH (poll, &polls->list, link) {
        check(poll);
    }
    return !LIST_EMPTY(&polls->list);
}

/* The first check covers changes from before the poll was listed. */
static void wait_listed(struct rpc_client *client, struct rpc_long_poll *poll)
{
    struct rpc_long_polls *polls = rpc_client_long_polls(client);

    (void)pthread_mutex_lock(&polls->lock);
    LIST_INSERT_HEAD(&polls->list, poll, link);
    check(poll);
    (void)pthread_mutex_unlock(&polls->lock);
    while (!poll->call->is_finished) {
        (void)rpc_queue_wait(poll->queue, INT64_MAX);
    }
    (void)pthread_mutex_lock(&polls->lock);
    LIST_REMOVE(poll, link);
    if (LIST_EMPTY(&polls->list)) {
        rpc_client_long_poll_ended(client);
    }
    (void)pthread_mutex_unlock(&polls->lock);
}

static void wait_in_slices(const struct rpc_long_poll *poll)
{
    while (!poll->call->is_finished) {
        if (rpc_queue_wait(poll->queue, clock_mono_ms() + SLICE_MS) != 0) {
            check(poll);
        }
    }
}

int rpc_call_long_poll(struct rpc_client *client,
                       struct rpc_peer *peer,
                       struct rpc_call *call,
                       rpc_should_abort *should_abort,
                       void *context)
{
    struct rpc_long_poll poll = { .call = call,
                                  .should_abort = should_abort,
                                  .context = context };

    if (rpc_client_server_cq(client) != nullptr) {
        return run_on_server(client, peer, call, should_abort, context);
    }
    poll.queue = rpc_client_thread_queue(client);
    if (poll.queue == nullptr) {
        return -ENOMEM;
    }
    rpc_call_start(poll.queue, peer, call);
    if (rpc_client_polls(client)) {
        wait_listed(client, &poll);
    } else {
        wait_in_slices(&poll);
    }
    return call->rc;
}

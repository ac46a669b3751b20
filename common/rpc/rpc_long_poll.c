/* Calls that wait long for their reply.
 *
 * Of the threads that wait inside gRPC, one polls the sockets for all. A thread
 * that always waits there gets that role most of the time, and must then wake
 * the others for each of their events. A long poll therefore runs on the queue
 * of the server's poller or of the standby, and its thread waits outside gRPC.
 *
 * A mount has several long polls at all times, and is mostly idle. They
 * therefore sleep until they end, and the standby checks for all of them
 * whether to abort. */
#include <errno.h>
#include <pthread.h>

#include "common/clock.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_client_internal.h"
#include "common/rpc/rpc_event.h"
#include "common/rpc/rpc_held.h"
#include "common/rpc/rpc_standby.h"
#include "common/thread/lock_guard.h"

/* How often a long poll checks whether to abort, if no other thread does. */
#define SLICE_MS 200

struct rpc_long_poll {
    struct rpc_queue *queue; /* borrowed */
    struct rpc_call *call;   /* borrowed */
    rpc_should_abort *should_abort;
    void *context;     /* borrowed, for should_abort */
    int64_t period_ms; /* of its own checks; 0: the standby makes all */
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
static bool wait_until(struct waiter *waiter, int64_t end_ms)
{

    LOCK_GUARD(&waiter->lock);
    while (!waiter->is_finished &&
           clock_cond_wait(&waiter->finished, &waiter->lock, end_ms)) {
    }
    return waiter->is_finished;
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

static void wait_for_end(const struct rpc_long_poll *poll,
                         struct waiter *waiter)
{
    while (!wait_until(waiter, poll->period_ms > 0
                                   ? clock_mono_ms() + poll->period_ms
                                   : INT64_MAX)) {
        check(poll);
    }
}

/* The first check covers changes from before the poll was listed. */
static void wait_listed(struct rpc_client *client,
                        struct rpc_long_poll *poll,
                        struct waiter *waiter)
{
    struct rpc_long_polls *polls = rpc_client_long_polls(client);

    (void)pthread_mutex_lock(&polls->lock);
    LIST_INSERT_HEAD(&polls->list, poll, link);
    check(poll);
    (void)pthread_mutex_unlock(&polls->lock);
    rpc_standby_note_long_poll(rpc_client_standby(client));
    wait_for_end(poll, waiter);
    LOCK_GUARD(&polls->lock);
    LIST_REMOVE(poll, link);
}

static int run_on_poller(struct rpc_client *client,
                         struct rpc_peer *peer,
                         struct rpc_long_poll *poll)
{
    struct grpc_completion_queue *server_cq = rpc_client_server_cq(client);
    struct waiter waiter = { .lock = PTHREAD_MUTEX_INITIALIZER };
    struct rpc_call *call = poll->call;
    int rc = rpc_queue_new_on(client,
                              server_cq != NULL
                                  ? server_cq
                                  : rpc_standby_cq(rpc_client_standby(client)),
                              &poll->queue);

    if (rc != 0) {
        return rc;
    }
    clock_cond_init(&waiter.finished);
    call->done = on_finished;
    call->context = &waiter;
    rc = rpc_call_post(poll->queue, peer, call);
    if (rc == 0 && server_cq == NULL) {
        wait_listed(client, poll, &waiter);
    } else if (rc == 0) {
        wait_for_end(poll, &waiter);
    }
    rpc_queue_free(poll->queue);
    call->done = NULL;
    call->context = NULL;
    (void)pthread_cond_destroy(&waiter.finished);
    return rc != 0 ? rc : call->rc;
}

static int run_alone(struct rpc_client *client,
                     struct rpc_peer *peer,
                     struct rpc_long_poll *poll)
{
    poll->queue = rpc_client_thread_queue(client);
    if (poll->queue == NULL) {
        return -ENOMEM;
    }
    rpc_call_start(poll->queue, peer, poll->call);
    while (!poll->call->is_finished) {
        if (rpc_queue_wait(poll->queue, clock_mono_ms() + poll->period_ms) !=
            0) {
            check(poll);
        }
    }
    return poll->call->rc;
}

void rpc_call_held(struct rpc_client *client,
                   struct rpc_peer *peer,
                   struct rpc_call *call,
                   rpc_should_abort *should_abort,
                   void *context,
                   int64_t period_ms)
{
    struct rpc_long_poll poll = { .call = call,
                                  .should_abort = should_abort,
                                  .context = context,
                                  .period_ms = period_ms };

    call->rc = rpc_client_server_cq(client) != NULL ||
                       rpc_client_standby(client) != NULL
                   ? run_on_poller(client, peer, &poll)
                   : run_alone(client, peer, &poll);
    call->is_finished = true;
}

int rpc_call_long_poll(struct rpc_client *client,
                       struct rpc_peer *peer,
                       struct rpc_call *call,
                       rpc_should_abort *should_abort,
                       void *context)
{
    bool is_listed = rpc_client_server_cq(client) == NULL &&
                     rpc_client_standby(client) != NULL;

    rpc_call_held(client, peer, call, should_abort, context,
                  is_listed ? 0 : SLICE_MS);
    return call->rc;
}

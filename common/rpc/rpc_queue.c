/* Client-side completion queues: a thread waits for its calls, on gRPC and on
 * express connections at once. */
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>

#include <grpc/grpc.h>
#include <grpc/slice.h>

#include "common/clock.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_call_impl.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_client_internal.h"
#include "common/rpc/rpc_event.h"
#include "common/rpc/rpc_peer.h"
#include "common/thread/lock_guard.h"
#include "common/thread/spin.h"

/* A thread cannot wait for gRPC and for wires at once, so it takes turns. */
constexpr int TURN_MS = 1;

/* A small read from a fast disk in the same network takes less than this. */
constexpr int SPIN_NS = 350000;

/* ------------------------------------------------------------------- queues */

int rpc_queue_new_on(struct rpc_client *client,
                     grpc_completion_queue *cq,
                     struct rpc_queue **ret_queue)
{
    struct rpc_queue *queue = calloc(1, sizeof *queue);

    if (queue == nullptr) {
        return -ENOMEM;
    }
    queue->client = client;
    queue->is_shared = cq != nullptr;
    queue->cq =
        cq != nullptr ? cq : grpc_completion_queue_create_for_next(nullptr);
    (void)pthread_mutex_init(&queue->lock, nullptr);
    (void)pthread_cond_init(&queue->idle, nullptr);
    queue->unstarted_end = &queue->unstarted;
    rpc_client_add_queue(client);
    *ret_queue = queue;
    return 0;
}

int rpc_queue_new(struct rpc_client *client, struct rpc_queue **ret_queue)
{
    return rpc_queue_new_on(client, nullptr, ret_queue);
}

static void cancel_all(struct rpc_queue *queue)
{
    struct rpc_call_impl *impl;

    LIST_FOREACH (impl, &queue->in_flight, link) {
        rpc_call_cancel(impl->call);
    }
}

/* Cancel the calls on a server's queue and wait until the poller has run their
 * callbacks. */
static void drain_shared(struct rpc_queue *queue)
{
    LOCK_GUARD(&queue->lock);
    cancel_all(queue);
    while (queue->n_busy > 0) {
        (void)pthread_cond_wait(&queue->idle, &queue->lock);
    }
}

static void drain_own(struct rpc_queue *queue)
{
    /* A callback may start further calls, which are cancelled in turn. */
    while (!LIST_EMPTY(&queue->in_flight) || queue->unstarted != nullptr) {
        cancel_all(queue);
        (void)rpc_queue_wait(queue, INT64_MAX);
    }
    rpc_cq_free(queue->cq);
}

void rpc_queue_free(struct rpc_queue *queue)
{
    if (queue == nullptr) {
        return;
    }
    if (queue->is_shared) {
        drain_shared(queue);
    } else {
        drain_own(queue);
    }
    rpc_client_remove_queue(queue->client);
    (void)pthread_cond_destroy(&queue->idle);
    (void)pthread_mutex_destroy(&queue->lock);
    free(queue);
}

void rpc_queue_cancel(struct rpc_queue *queue, struct rpc_call *call)
{
    struct rpc_call_impl *impl;

    LOCK_GUARD(&queue->lock);
    LIST_FOREACH (impl, &queue->in_flight, link) {
        if (impl->call == call) {
            rpc_call_cancel(call);
        }
    }
}

/* ------------------------------------------------------------------ waiting */

/* Each of the two polls returns a call that has ended, or NULL. */
static struct rpc_call_impl *poll_grpc(struct rpc_queue *queue,
                                       int64_t deadline_ms)
{
    grpc_event event;

    rpc_client_begin_wait(queue->client);
    event = rpc_timers_next_event(rpc_client_timers(queue->client), queue->cq,
                                  deadline_ms);
    rpc_client_end_wait(queue->client);
    return event.type == GRPC_OP_COMPLETE ? event.tag : nullptr;
}

/* Continue a call whose wire is ready. Returns whether it has its reply. */
static bool advance_express(struct rpc_call_impl *impl)
{
    struct express_wire *wire = impl->exchange.wire;
    struct express_frame reply;

    if (express_wire_flush(wire) == -ECONNRESET ||
        express_wire_receive(wire, &reply) != 0) {
        return false;
    }
    if (express_wire_is_sending(wire)) { /* a server must not reply so early */
        express_wire_break(wire, EXPRESS_LOST);
    }
    impl->batch.status = reply.status;
    impl->batch.details = grpc_slice_from_copied_string(reply.text);
    impl->batch.received = reply.message;
    return true;
}

static int64_t stall_ms_of(const struct rpc_call_impl *impl)
{
    return express_wire_progress_ms(impl->exchange.wire) + EXPRESS_STALL_MS;
}

/* Repeat a call whose wire is broken over gRPC, unless the call has been
 * aborted. Returns whether it has ended instead. */
static bool leave_wire(struct rpc_call_impl *impl)
{
    if (express_wire_fault(impl->exchange.wire) == EXPRESS_DAMAGED) {
        rpc_peer_note_damage(impl->peer);
    }
    if (rpc_link_fall_back(rpc_call_link(impl), &impl->exchange)) {
        impl->call->was_repeated = true;
        return false;
    }
    impl->batch.status = GRPC_STATUS_UNAVAILABLE;
    return true;
}

static bool is_ready(void *fd)
{
    return poll(fd, 1, 0) > 0;
}

static void await_wires(struct rpc_queue *queue,
                        struct pollfd *ret_fds,
                        int64_t deadline_ms)
{
    int64_t now_ms = clock_mono_ms();
    size_t n = queue->n_express;

    for (size_t i = 0; i < n; i++) {
        ret_fds[i] = express_wire_pollfd(queue->express[i]->exchange.wire);
        deadline_ms = MIN(deadline_ms, stall_ms_of(queue->express[i]));
    }
    if (n != 1 || deadline_ms <= now_ms ||
        queue->express[0]->lane != RPC_CONTROL ||
        !spin_until(&queue->spin, SPIN_NS, is_ready, ret_fds)) {
        (void)poll(ret_fds, n, (int)MAX(deadline_ms - now_ms, 0));
    }
}

/* A wire is judged only just after it was polled, because its thread may have
 * been busy elsewhere while heartbeats arrived. */
static struct rpc_call_impl *poll_express(struct rpc_queue *queue,
                                          int64_t deadline_ms)
{
    struct pollfd fds[EXPRESS_CALLS_MAX];
    int64_t polled_ms = clock_mono_ms();

    assert(queue->n_express > 0);
    await_wires(queue, fds, deadline_ms);
    for (size_t i = 0; i < queue->n_express; i++) {
        struct rpc_call_impl *impl = queue->express[i];
        struct express_wire *wire = impl->exchange.wire;
        bool has_reply = fds[i].revents != 0 && advance_express(impl);

        if (!has_reply && polled_ms >= stall_ms_of(impl)) {
            express_wire_break(wire, EXPRESS_STALLED);
        }
        if (has_reply || express_wire_fault(wire) != EXPRESS_SOUND) {
            memmove(&queue->express[i], &queue->express[i + 1],
                    (--queue->n_express - i) * sizeof(struct rpc_call_impl *));
            return has_reply || leave_wire(impl) ? impl : nullptr;
        }
    }
    return nullptr;
}

/* Either kind of call can be slow, so neither kind may shut out the other. */
static struct rpc_call_impl *poll_both(struct rpc_queue *queue,
                                       int64_t deadline_ms)
{
    int64_t turn_end_ms = clock_mono_ms() + TURN_MS;
    struct rpc_call_impl *impl = poll_grpc(queue, 0);

    if (impl == nullptr) {
        impl = poll_express(queue, 0);
    }
    return impl != nullptr ? impl
                           : poll_grpc(queue, MIN(deadline_ms, turn_end_ms));
}

int rpc_queue_wait(struct rpc_queue *queue, int64_t deadline_ms)
{
    struct rpc_call *call = queue->unstarted;
    struct rpc_call_impl *impl = nullptr;

    if (call != nullptr) {
        queue->unstarted = call->next;
        if (queue->unstarted == nullptr) {
            queue->unstarted_end = &queue->unstarted;
        }
        rpc_call_run_done(call);
        return 0;
    }
    for (bool is_last = false; impl == nullptr && !is_last;) {
        is_last = queue->n_express == 0;
        impl = is_last ? poll_grpc(queue, deadline_ms)
               : queue->n_express == queue->n_in_flight
                   ? poll_express(queue, deadline_ms)
                   : poll_both(queue, deadline_ms);
        is_last =
            is_last || (impl == nullptr && clock_mono_ms() >= deadline_ms);
    }
    if (impl == nullptr) {
        return -ETIMEDOUT;
    }
    rpc_call_finish(impl);
    return 0;
}

int rpc_call_sync(struct rpc_client *client,
                  struct rpc_peer *peer,
                  struct rpc_call *call)
{
    struct rpc_queue *queue = rpc_client_thread_queue(client);

    if (queue == nullptr) {
        call->rc = -ENOMEM;
        rpc_call_run_done(call);
        return call->rc;
    }
    rpc_call_start(queue, peer, call);
    while (!call->is_finished) {
        (void)rpc_queue_wait(queue, INT64_MAX);
    }
    return call->rc;
}

/* Client-side completion queues, and the life cycle of a call. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>

#include <grpc/byte_buffer.h>
#include <grpc/grpc.h>
#include <grpc/slice.h>
#include <grpc/support/time.h>

#include "common/clock.h"
#include "common/container.h"
#include "common/log.h"
#include "common/memory/slices.h"
#include "common/rpc/grpc/rpc_texts.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_client_internal.h"
#include "common/rpc/rpc_distance.h"
#include "common/rpc/rpc_event.h"
#include "common/rpc/rpc_message.h"
#include "common/rpc/rpc_metrics.h"
#include "common/rpc/rpc_peer.h"
#include "common/thread/lock_guard.h"
#include "common/thread/spin.h"

/* TCP takes at least 200 ms to repeat the last packet of a message. */
#define SLOW_NS INT64_C(190000000)

/* A call without a reply for this long was not just overtaken by another. */
#define STUCK_NS INT64_C(500000000)

/* Further calls of a queue use gRPC. */
#define EXPRESS_CALLS_MAX 64u

/* A thread cannot wait for gRPC and for wires at once, so it takes turns. */
#define TURN_MS 1

/* A small read from a fast disk in the same network takes less than this. */
#define SPIN_NS 350000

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

    /* gRPC writes these until the batch has completed. */
    grpc_metadata header;       /* with a relay */
    grpc_byte_buffer *sent;     /* owned */
    grpc_byte_buffer *received; /* owned; NULL when no message came */
    grpc_metadata_array initial_metadata;
    grpc_metadata_array trailing_metadata;
    grpc_status_code status;
    grpc_slice details;
    const char *
        error; /* owned, for gpr_free(): all causes of a failure; may be NULL */
};

/* ------------------------------------------------------------------- queues */

int rpc_queue_new_on(struct rpc_client *client,
                     grpc_completion_queue *cq,
                     struct rpc_queue **ret_queue)
{
    struct rpc_queue *queue = calloc(1, sizeof *queue);

    if (queue == NULL) {
        return -ENOMEM;
    }
    queue->client = client;
    queue->is_shared = cq != NULL;
    queue->cq = cq != NULL ? cq : grpc_completion_queue_create_for_next(NULL);
    (void)pthread_mutex_init(&queue->lock, NULL);
    (void)pthread_cond_init(&queue->idle, NULL);
    queue->unstarted_end = &queue->unstarted;
    rpc_client_add_queue(client);
    *ret_queue = queue;
    return 0;
}

int rpc_queue_new(struct rpc_client *client, struct rpc_queue **ret_queue)
{
    return rpc_queue_new_on(client, NULL, ret_queue);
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
    while (!LIST_EMPTY(&queue->in_flight) || queue->unstarted != NULL) {
        cancel_all(queue);
        (void)rpc_queue_wait(queue, INT64_MAX);
    }
    rpc_cq_free(queue->cq);
}

void rpc_queue_free(struct rpc_queue *queue)
{
    if (queue == NULL) {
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

/* --------------------------------------------------------- starting a call */

static struct rpc_link *link_of(const struct rpc_call_impl *impl)
{
    struct rpc_peer *first = impl->relay != NULL ? impl->relay : impl->peer;

    return &first->links[impl->lane];
}

static size_t choose_lane(const struct rpc_queue *queue,
                          const struct rpc_call_impl *impl)
{
    size_t n = impl->call->lane == RPC_DATA
                   ? rpc_client_n_data_links(queue->client)
                   : 1;
    size_t turn = n > 1 ? impl->peer->n_spread++ % n : 0;

    return turn > 0 ? RPC_RELAY_LANE + turn : (size_t)impl->call->lane;
}

/* See common/rpc/path/relay.c. */
static void add_relay_header(struct rpc_call_impl *impl, grpc_op *op)
{
    char text[RPC_HEADER_SIZE];

    (void)snprintf(text, sizeof text, "%" PRIu32 " %s", impl->peer->node,
                   impl->call->method->path);
    impl->header = rpc_header(text);
    op->data.send_initial_metadata.count = 1;
    op->data.send_initial_metadata.metadata = &impl->header;
}

static void start_batch(struct rpc_exchange *exchange)
{
    struct rpc_call_impl *impl =
        CONTAINER_OF(exchange, struct rpc_call_impl, exchange);
    grpc_op ops[6];
    grpc_call_error error;

    memset(ops, 0, sizeof ops);
    ops[0].op = GRPC_OP_SEND_INITIAL_METADATA;
    if (impl->relay != NULL) {
        add_relay_header(impl, &ops[0]);
    }
    ops[1].op = GRPC_OP_SEND_MESSAGE;
    ops[1].data.send_message.send_message = impl->sent;
    ops[2].op = GRPC_OP_SEND_CLOSE_FROM_CLIENT;
    ops[3].op = GRPC_OP_RECV_INITIAL_METADATA;
    ops[3].data.recv_initial_metadata.recv_initial_metadata =
        &impl->initial_metadata;
    ops[4].op = GRPC_OP_RECV_MESSAGE;
    ops[4].data.recv_message.recv_message = &impl->received;
    ops[5].op = GRPC_OP_RECV_STATUS_ON_CLIENT;
    ops[5].data.recv_status_on_client.trailing_metadata =
        &impl->trailing_metadata;
    ops[5].data.recv_status_on_client.status = &impl->status;
    ops[5].data.recv_status_on_client.status_details = &impl->details;
    error = grpc_call_start_batch(exchange->call, ops, sizeof ops / sizeof *ops,
                                  &impl->event, NULL);
    assert(error == GRPC_CALL_OK);
    (void)error;
}

static void run_event(struct rpc_event *event, bool is_ok);

/* The field `wait_ms` of a long poll, or NULL. */
static const uint32_t *find_wait(const struct rpc_call *call)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(
            call->method->request_type, "wait_ms");

    assert(field == NULL || field->type == PROTOBUF_C_TYPE_UINT32);
    return field != NULL
               ? (const void *)((const char *)call->request + field->offset)
               : NULL;
}

/* Returns whether the call has begun on an express connection. An error shows
 * when the wire is polled. The request is kept, in case it must be repeated. */
static bool begin_express(struct rpc_queue *queue, struct rpc_call_impl *impl)
{
    struct express_frame request = { .text = impl->exchange.method };

    if (queue->is_shared || queue->n_express == EXPRESS_CALLS_MAX ||
        impl->relay != NULL || !rpc_peer_is_up(impl->peer) ||
        !impl->exchange.is_prompt ||
        !rpc_link_begin_express(link_of(impl), &impl->exchange)) {
        return false;
    }
    queue->express[queue->n_express++] = impl;
    request.message = grpc_byte_buffer_copy(impl->sent);
    (void)express_wire_send(impl->exchange.wire, &request);
    return true;
}

/* The lock is held until the batch has started: the callback cannot run before
 * then, and after it the owner may free the call. Errors: -ENOMEM */
static int enter_queue(struct rpc_queue *queue, struct rpc_call_impl *impl)
{
    bool is_express;
    int rc;

    impl->lane = choose_lane(queue, impl);
    is_express = begin_express(queue, impl);
    (void)pthread_mutex_lock(&queue->lock);
    rc = is_express ? 0 : rpc_link_begin(link_of(impl), &impl->exchange);
    if (rc == 0 || rc == -EINPROGRESS) {
        impl->call->impl = impl;
        queue->n_busy++;
        queue->n_in_flight++;
        LIST_INSERT_HEAD(&queue->in_flight, impl, link);
    }
    if (rc == 0 && !is_express) {
        start_batch(&impl->exchange);
    }
    (void)pthread_mutex_unlock(&queue->lock);
    return rc == -EINPROGRESS ? 0 : rc;
}

/* A call whose deadline has passed is not sent. */
static int64_t extend_deadline(int64_t deadline_ms, const struct rpc_peer *peer)
{
    int64_t allowance_ms = rpc_peer_allowance_ms(peer);

    return allowance_ms == 0 || deadline_ms > INT64_MAX - allowance_ms ||
                   deadline_ms <= clock_mono_ms()
               ? deadline_ms
               : deadline_ms + allowance_ms;
}

static int try_start(struct rpc_queue *queue,
                     struct rpc_peer *peer,
                     struct rpc_call *call)
{
    struct rpc_call_impl *impl = calloc(1, sizeof *impl);
    const uint32_t *wait_ms = find_wait(call);
    int rc;

    assert(call->request->descriptor == call->method->request_type);
    if (impl == NULL) {
        return -ENOMEM;
    }
    rc = rpc_message_pack(call->request, call->payload, call->payload_offset,
                          call->payload_size, &impl->sent);
    if (rc != 0) {
        free(impl);
        return rc;
    }
    impl->event.run = run_event;
    impl->call = call;
    impl->queue = queue;
    impl->peer = peer;
    impl->relay = __atomic_load_n(&peer->relay, __ATOMIC_ACQUIRE);
    impl->started_ns = clock_mono_ns();
    grpc_metadata_array_init(&impl->initial_metadata);
    grpc_metadata_array_init(&impl->trailing_metadata);
    impl->details = grpc_empty_slice();
    impl->exchange = (struct rpc_exchange){
        .method = impl->relay != NULL ? RPC_FORWARD_METHOD : call->method->path,
        .cq = queue->cq,
        .deadline_ms = extend_deadline(call->deadline_ms, peer),
        .is_prompt = wait_ms == NULL,
        .held_ms = wait_ms != NULL ? *wait_ms : 0,
        .start = start_batch
    };
    rc = enter_queue(queue, impl);
    if (rc != 0) {
        grpc_byte_buffer_destroy(impl->sent);
        free(impl);
    }
    return rc;
}

static void reset_results(struct rpc_call *call)
{
    call->rc = 0;
    call->reply = NULL;
    call->impl = NULL;
    call->next = NULL;
    call->is_finished = false;
    call->was_repeated = false;
}

void rpc_call_start(struct rpc_queue *queue,
                    struct rpc_peer *peer,
                    struct rpc_call *call)
{
    assert(!queue->is_shared);
    reset_results(call);
    call->rc = try_start(queue, peer, call);
    if (call->rc != 0) {
        *queue->unstarted_end = call;
        queue->unstarted_end = &call->next;
    }
}

int rpc_call_post(struct rpc_queue *queue,
                  struct rpc_peer *peer,
                  struct rpc_call *call)
{
    assert(queue->is_shared);
    reset_results(call);
    return try_start(queue, peer, call);
}

void rpc_call_cancel(struct rpc_call *call)
{
    struct rpc_call_impl *impl = call->impl;

    if (impl != NULL) {
        rpc_link_cancel(link_of(impl), &impl->exchange);
    }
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

/* -------------------------------------------------------- finishing a call */

/* Map a status from gRPC or from rpc_request.c to a negative errno. */
static int status_error(const struct rpc_call_impl *impl)
{
    switch (impl->status) {
    case GRPC_STATUS_OK:
        return 0;
    case GRPC_STATUS_CANCELLED:
        return impl->exchange.abort_reason != NULL ? -ECANCELED : -EHOSTUNREACH;
    case GRPC_STATUS_DEADLINE_EXCEEDED:
        return -ETIMEDOUT;
    case GRPC_STATUS_UNAVAILABLE:
        return -EHOSTUNREACH;
    case GRPC_STATUS_UNIMPLEMENTED:
        return -ENOSYS;
    case GRPC_STATUS_RESOURCE_EXHAUSTED:
        return -EMSGSIZE;
    case GRPC_STATUS_PERMISSION_DENIED:
    case GRPC_STATUS_UNAUTHENTICATED:
        return -EACCES;
    case GRPC_STATUS_INVALID_ARGUMENT:
        return -EINVAL;
    case GRPC_STATUS_ABORTED:
        return -EAGAIN;
    default:
        return -EPROTO;
    }
}

static void note_failure(struct rpc_call_impl *impl)
{
    const char *own = impl->exchange.abort_reason;

    impl->reason =
        own != NULL ? strdup(own)
                    : strndup((const char *)GRPC_SLICE_START_PTR(impl->details),
                              GRPC_SLICE_LENGTH(impl->details));
    if (impl->status == GRPC_STATUS_UNAVAILABLE &&
        rpc_texts_find_cause(rpc_call_reason(impl->call)) == RPC_CAUSE_DAMAGE) {
        rpc_peer_note_damage(impl->relay != NULL ? impl->relay : impl->peer);
    }
    log_debug("rpc failed method=%s peer=%s error=%s status=%d detail=\"%s\"",
              impl->call->method->path, impl->peer->address,
              err_text(impl->call->rc), (int)impl->status,
              rpc_call_reason(impl->call));
}

static void decode_reply(struct rpc_call_impl *impl)
{
    struct rpc_call *call = impl->call;
    grpc_byte_buffer *received = impl->received;

    impl->received = NULL;
    call->rc =
        rpc_message_unpack(call->method->reply_type, received, &impl->reply);
    if (call->rc == -EBADMSG) {
        call->rc = -EPROTO;
    }
    call->reply = impl->reply.header;
}

/* A long poll is slow, and is cancelled, by design. */
static void note_symptoms(const struct rpc_call_impl *impl, int64_t duration_ns)
{
    bool is_broken = impl->status == GRPC_STATUS_UNAVAILABLE;
    bool is_stuck = duration_ns >= STUCK_NS;
    unsigned symptoms = RPC_SYMPTOM_SLOW;

    if (!impl->exchange.is_prompt || (is_broken && !is_stuck)) {
        symptoms = is_broken ? RPC_SYMPTOM_FAILED : 0;
    } else if (!rpc_status_is_reply(impl->status)) {
        symptoms |=
            RPC_SYMPTOM_UNANSWERED | (is_stuck ? RPC_SYMPTOM_FAILED : 0);
    }
    rpc_peer_suspect(impl->peer, symptoms);
    if (impl->relay != NULL) { /* its path may carry no other calls */
        rpc_peer_suspect(impl->relay, symptoms);
    }
}

/* A call also counts as failed if its reply contains an error. */
static void count_call(const struct rpc_call_impl *impl)
{
    const struct rpc_call *call = impl->call;
    int64_t duration_ns = clock_mono_ns() - impl->started_ns;

    if (duration_ns >= SLOW_NS ||
        (call->rc != 0 && !rpc_status_is_reply(impl->status))) {
        note_symptoms(impl, duration_ns);
    }
    rpc_client_count(impl->queue->client, rpc_metrics_name(call->method->path),
                     call->rc != 0 ? call->rc : rpc_metrics_error(call->reply),
                     duration_ns);
}

/* Release what is needed only while the call is in flight. */
static void end_grpc_call(struct rpc_call_impl *impl)
{
    grpc_metadata_array_destroy(&impl->initial_metadata);
    grpc_metadata_array_destroy(&impl->trailing_metadata);
    grpc_slice_unref(impl->details);
    if (impl->relay != NULL) {
        grpc_slice_unref(impl->header.value);
    }

    if (impl->received != NULL) {
        grpc_byte_buffer_destroy(impl->received);
        impl->received = NULL;
    }
    grpc_byte_buffer_destroy(impl->sent);
    impl->sent = NULL;
    if (impl->exchange.call != NULL) {
        grpc_call_unref(impl->exchange.call);
        impl->exchange.call = NULL;
    }
}

static void run_done(struct rpc_call *call)
{
    call->is_finished = true;
    if (call->done != NULL) {
        call->done(call);
    }
}

/* The call's last access to the queue, which may be freed afterwards. */
static void leave_queue(struct rpc_queue *queue)
{
    LOCK_GUARD(&queue->lock);
    queue->n_busy--;
    if (queue->is_shared && queue->n_busy == 0) {
        (void)pthread_cond_broadcast(&queue->idle);
    }
}

static void finish(struct rpc_call_impl *impl)
{
    struct rpc_queue *queue = impl->queue;
    struct rpc_call *call = impl->call;

    (void)pthread_mutex_lock(&queue->lock);
    LIST_REMOVE(impl, link);
    queue->n_in_flight--;
    (void)pthread_mutex_unlock(&queue->lock);
    impl->status = rpc_link_end(link_of(impl), &impl->exchange, impl->status);
    rpc_peer_record_status(impl->peer, impl->status);
    call->rc = status_error(impl);
    if (call->rc == 0) {
        decode_reply(impl);
    }
    count_call(impl);
    if (call->rc != 0) {
        note_failure(impl);
    }
    end_grpc_call(impl);
    run_done(call);
    leave_queue(queue);
}

/* Runs on a server's poller. */
static void run_event(struct rpc_event *event, bool is_ok)
{
    (void)is_ok; /* failures are reported in the status */
    finish((struct rpc_call_impl *)event);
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
    return event.type == GRPC_OP_COMPLETE ? event.tag : NULL;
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
    impl->status = reply.status;
    impl->details = grpc_slice_from_copied_string(reply.text);
    impl->received = reply.message;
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
    if (rpc_link_fall_back(link_of(impl), &impl->exchange)) {
        impl->call->was_repeated = true;
        return false;
    }
    impl->status = GRPC_STATUS_UNAVAILABLE;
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
            return has_reply || leave_wire(impl) ? impl : NULL;
        }
    }
    return NULL;
}

/* Either kind of call can be slow, so neither kind may shut out the other. */
static struct rpc_call_impl *poll_both(struct rpc_queue *queue,
                                       int64_t deadline_ms)
{
    int64_t turn_end_ms = clock_mono_ms() + TURN_MS;
    struct rpc_call_impl *impl = poll_grpc(queue, 0);

    if (impl == NULL) {
        impl = poll_express(queue, 0);
    }
    return impl != NULL ? impl
                        : poll_grpc(queue, MIN(deadline_ms, turn_end_ms));
}

int rpc_queue_wait(struct rpc_queue *queue, int64_t deadline_ms)
{
    struct rpc_call *call = queue->unstarted;
    struct rpc_call_impl *impl = NULL;

    if (call != NULL) {
        queue->unstarted = call->next;
        if (queue->unstarted == NULL) {
            queue->unstarted_end = &queue->unstarted;
        }
        run_done(call);
        return 0;
    }
    for (bool is_last = false; impl == NULL && !is_last;) {
        is_last = queue->n_express == 0;
        impl = is_last ? poll_grpc(queue, deadline_ms)
               : queue->n_express == queue->n_in_flight
                   ? poll_express(queue, deadline_ms)
                   : poll_both(queue, deadline_ms);
        is_last = is_last || (impl == NULL && clock_mono_ms() >= deadline_ms);
    }
    if (impl == NULL) {
        return -ETIMEDOUT;
    }
    finish(impl);
    return 0;
}

int rpc_call_sync(struct rpc_client *client,
                  struct rpc_peer *peer,
                  struct rpc_call *call)
{
    struct rpc_queue *queue = rpc_client_thread_queue(client);

    if (queue == NULL) {
        call->rc = -ENOMEM;
        run_done(call);
        return call->rc;
    }
    rpc_call_start(queue, peer, call);
    while (!call->is_finished) {
        (void)rpc_queue_wait(queue, INT64_MAX);
    }
    return call->rc;
}

/* ----------------------------------------------------------------- results */

const char *rpc_call_reason(const struct rpc_call *call)
{
    return call->impl != NULL && call->impl->reason != NULL ? call->impl->reason
                                                            : "";
}

size_t rpc_call_payload_size(const struct rpc_call *call)
{
    return call->impl != NULL ? call->impl->reply.payload_size : 0;
}

void rpc_call_copy_payload(const struct rpc_call *call, void *target)
{
    if (call->impl != NULL) {
        rpc_message_copy_payload(&call->impl->reply, target);
    }
}

ProtobufCMessage *rpc_call_take_reply(struct rpc_call *call)
{
    ProtobufCMessage *reply = call->reply;

    if (reply != NULL) {
        assert(call->impl->reply.header == reply);
        call->impl->reply.header = NULL;
        call->reply = NULL;
    }
    return reply;
}

static void free_impl(void *owner)
{
    struct rpc_call_impl *impl = owner;

    assert(impl->exchange.call == NULL);
    rpc_message_close(&impl->reply);
    free(impl->reason);
    free(impl);
}

bool rpc_call_take_payload(struct rpc_call *call,
                           size_t n_iov_max,
                           struct slices *ret_slices)
{
    struct rpc_call_impl *impl = call->impl;

    if (impl == NULL || impl->reply.n_iov > n_iov_max) {
        return false;
    }
    *ret_slices =
        (struct slices){ impl->reply.iov, impl->reply.n_iov, free_impl, impl };
    call->impl = NULL;
    return true;
}

void rpc_call_clear(struct rpc_call *call)
{
    if (call->impl != NULL) {
        free_impl(call->impl);
        call->impl = NULL;
    }
    call->reply = NULL;
    call->rc = 0;
}

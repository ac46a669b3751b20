/* The life cycle of a call: starting it, finishing it, and its results. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include <grpc/byte_buffer.h>
#include <grpc/grpc.h>
#include <grpc/slice.h>

#include "common/clock.h"
#include "common/container.h"
#include "common/log.h"
#include "common/memory/slices.h"
#include "common/rpc/grpc/rpc_texts.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_call_impl.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_client_internal.h"
#include "common/rpc/rpc_distance.h"
#include "common/rpc/rpc_event.h"
#include "common/rpc/rpc_message.h"
#include "common/rpc/rpc_metrics.h"
#include "common/rpc/rpc_peer.h"
#include "common/text/path.h"
#include "common/thread/lock_guard.h"

/* TCP takes at least 200 ms to repeat the last packet of a message. */
constexpr int64_t SLOW_NS = 190000000;

/* A call without a reply for this long was not just overtaken by another. */
constexpr int64_t STUCK_NS = 500000000;

/* --------------------------------------------------------- starting a call */

static size_t choose_lane(const struct rpc_queue *queue,
                          const struct rpc_call_impl *impl)
{
    size_t n = impl->call->lane == RPC_DATA
                   ? rpc_client_n_data_links(queue->client)
                   : 1;
    size_t turn = n > 1 ? impl->peer->n_spread++ % n : 0;

    return turn > 0 ? RPC_RELAY_LANE + turn : (size_t)impl->call->lane;
}

/* For the header, see common/rpc/path/relay.c. */
static void start_batch(struct rpc_exchange *exchange)
{
    struct rpc_call_impl *impl =
        CONTAINER_OF(exchange, struct rpc_call_impl, exchange);
    char header[RPC_HEADER_SIZE];

    if (impl->relay != nullptr) {
        (void)snprintf(header, sizeof header, "%" PRIu32 " %s",
                       impl->peer->node, impl->call->method->path);
    }
    rpc_batch_start(&impl->batch, exchange->call,
                    impl->relay != nullptr ? header : nullptr, &impl->event);
}

static void run_event(struct rpc_event *event, bool is_ok);

/* The field `wait_ms` of a long poll, or NULL. */
static const uint32_t *find_wait(const struct rpc_call *call)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(
            call->method->request_type, "wait_ms");

    assert(field == nullptr || field->type == PROTOBUF_C_TYPE_UINT32);
    return field != nullptr
               ? (const void *)((const char *)call->request + field->offset)
               : nullptr;
}

/* Returns whether the call has begun on an express connection. An error shows
 * when the wire is polled. The request is kept, in case it must be repeated. */
static bool begin_express(struct rpc_queue *queue, struct rpc_call_impl *impl)
{
    struct express_frame request = { .text = impl->exchange.method };

    if (queue->is_shared || queue->n_express == EXPRESS_CALLS_MAX ||
        impl->relay != nullptr || !rpc_peer_is_up(impl->peer) ||
        !impl->exchange.is_prompt ||
        !rpc_link_begin_express(rpc_call_link(impl), &impl->exchange)) {
        return false;
    }
    queue->express[queue->n_express++] = impl;
    request.message = grpc_byte_buffer_copy(impl->batch.sent);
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
    rc = is_express ? 0 : rpc_link_begin(rpc_call_link(impl), &impl->exchange);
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
    if (impl == nullptr) {
        return -ENOMEM;
    }
    rc = rpc_message_pack(call->request, call->payload, call->payload_offset,
                          call->payload_size, &impl->batch.sent);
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
    impl->exchange = (struct rpc_exchange){
        .method =
            impl->relay != nullptr ? RPC_FORWARD_METHOD : call->method->path,
        .cq = queue->cq,
        .deadline_ms = extend_deadline(call->deadline_ms, peer),
        .is_prompt = wait_ms == nullptr,
        .held_ms = wait_ms != nullptr ? *wait_ms : 0,
        .start = start_batch
    };
    rc = enter_queue(queue, impl);
    if (rc != 0) {
        grpc_byte_buffer_destroy(impl->batch.sent);
        free(impl);
    }
    return rc;
}

static void reset_results(struct rpc_call *call)
{
    call->rc = 0;
    call->reply = nullptr;
    call->impl = nullptr;
    call->next = nullptr;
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

    if (impl != nullptr) {
        rpc_link_cancel(rpc_call_link(impl), &impl->exchange);
    }
}

/* -------------------------------------------------------- finishing a call */

/* Map a status from gRPC or from rpc_request.c to a negative errno. */
static int status_error(const struct rpc_call_impl *impl)
{
    switch (impl->batch.status) {
    case GRPC_STATUS_OK:
        return 0;
    case GRPC_STATUS_CANCELLED:
        return impl->exchange.abort_reason != nullptr ? -ECANCELED
                                                      : -EHOSTUNREACH;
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
    struct rpc_peer *contacted =
        impl->relay != nullptr ? impl->relay : impl->peer;
    enum rpc_cause cause;

    impl->reason =
        own != nullptr
            ? strdup(own)
            : strndup((const char *)GRPC_SLICE_START_PTR(impl->batch.details),
                      GRPC_SLICE_LENGTH(impl->batch.details));
    cause = impl->batch.status == GRPC_STATUS_UNAVAILABLE
                ? rpc_texts_find_cause(rpc_call_reason(impl->call))
                : RPC_CAUSE_UNKNOWN;
    if (cause == RPC_CAUSE_DAMAGE) {
        rpc_peer_note_damage(contacted);
    } else if (cause == RPC_CAUSE_CERTIFICATE) {
        rpc_peer_note_untrusted(contacted);
    }
    log_debug("rpc failed method=%s peer=%s error=%s status=%d detail=\"%s\"",
              impl->call->method->path, impl->peer->address,
              err_text(impl->call->rc), (int)impl->batch.status,
              rpc_call_reason(impl->call));
}

static void decode_reply(struct rpc_call_impl *impl)
{
    struct rpc_call *call = impl->call;
    grpc_byte_buffer *received = impl->batch.received;

    impl->batch.received = nullptr;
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
    bool is_broken = impl->batch.status == GRPC_STATUS_UNAVAILABLE;
    bool is_stuck = duration_ns >= STUCK_NS;
    unsigned symptoms = RPC_SYMPTOM_SLOW;

    if (!impl->exchange.is_prompt || (is_broken && !is_stuck)) {
        symptoms = is_broken ? RPC_SYMPTOM_FAILED : 0;
    } else if (!rpc_status_is_reply(impl->batch.status)) {
        symptoms |=
            RPC_SYMPTOM_UNANSWERED | (is_stuck ? RPC_SYMPTOM_FAILED : 0);
    }
    rpc_peer_suspect(impl->peer, symptoms);
    if (impl->relay != nullptr) { /* its path may carry no other calls */
        rpc_peer_suspect(impl->relay, symptoms);
    }
}

/* A call also counts as failed if its reply contains an error. */
static void count_call(const struct rpc_call_impl *impl)
{
    const struct rpc_call *call = impl->call;
    int64_t duration_ns = clock_mono_ns() - impl->started_ns;

    if (duration_ns >= SLOW_NS ||
        (call->rc != 0 && !rpc_status_is_reply(impl->batch.status))) {
        note_symptoms(impl, duration_ns);
    }
    rpc_client_count(impl->queue->client, path_last_name(call->method->path),
                     call->rc != 0 ? call->rc : rpc_metrics_error(call->reply),
                     duration_ns);
}

/* Release what is needed only while the call is in flight. */
static void end_grpc_call(struct rpc_call_impl *impl)
{
    rpc_batch_clear(&impl->batch);
    if (impl->exchange.call != nullptr) {
        grpc_call_unref(impl->exchange.call);
        impl->exchange.call = nullptr;
    }
}

void rpc_call_run_done(struct rpc_call *call)
{
    call->is_finished = true;
    if (call->done != nullptr) {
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

void rpc_call_finish(struct rpc_call_impl *impl)
{
    struct rpc_queue *queue = impl->queue;
    struct rpc_call *call = impl->call;

    (void)pthread_mutex_lock(&queue->lock);
    LIST_REMOVE(impl, link);
    queue->n_in_flight--;
    (void)pthread_mutex_unlock(&queue->lock);
    impl->batch.status =
        rpc_link_end(rpc_call_link(impl), &impl->exchange, impl->batch.status);
    rpc_peer_record_status(impl->peer, impl->batch.status);
    call->rc = status_error(impl);
    if (call->rc == 0) {
        decode_reply(impl);
    }
    count_call(impl);
    if (call->rc != 0) {
        note_failure(impl);
    }
    end_grpc_call(impl);
    rpc_call_run_done(call);
    leave_queue(queue);
}

/* Runs on a server's poller. Failures are reported in the status. */
static void run_event(struct rpc_event *event, bool)
{
    rpc_call_finish((struct rpc_call_impl *)event);
}

/* ----------------------------------------------------------------- results */

const char *rpc_call_reason(const struct rpc_call *call)
{
    return call->impl != nullptr && call->impl->reason != nullptr
               ? call->impl->reason
               : "";
}

size_t rpc_call_payload_size(const struct rpc_call *call)
{
    return call->impl != nullptr ? call->impl->reply.payload_size : 0;
}

void rpc_call_copy_payload(const struct rpc_call *call, void *target)
{
    if (call->impl != nullptr) {
        rpc_message_copy_payload(&call->impl->reply, target);
    }
}

ProtobufCMessage *rpc_call_take_reply(struct rpc_call *call)
{
    ProtobufCMessage *reply = call->reply;

    if (reply != nullptr) {
        assert(call->impl->reply.header == reply);
        call->impl->reply.header = nullptr;
        call->reply = nullptr;
    }
    return reply;
}

static void free_impl(void *owner)
{
    struct rpc_call_impl *impl = owner;

    assert(impl->exchange.call == nullptr);
    rpc_message_close(&impl->reply);
    free(impl->reason);
    free(impl);
}

bool rpc_call_take_payload(struct rpc_call *call,
                           size_t n_iov_max,
                           struct slices *ret_slices)
{
    struct rpc_call_impl *impl = call->impl;

    if (impl == nullptr || impl->reply.n_iov > n_iov_max) {
        return false;
    }
    *ret_slices =
        (struct slices){ impl->reply.iov, impl->reply.n_iov, free_impl, impl };
    call->impl = nullptr;
    return true;
}

void rpc_call_clear(struct rpc_call *call)
{
    if (call->impl != nullptr) {
        free_impl(call->impl);
        call->impl = nullptr;
    }
    call->reply = nullptr;
    call->rc = 0;
}

/* The life cycle of a request. All steps but the handler's run on the poller
 * that owns the completion queue, so the pollers share no state:
 *
 *   arm ──▶ ARMED ──call arrives──▶ SERVING ──rpc_reply, rpc_reject──▶ REPLIED
 *              ▲              (decoded, with its handler)                 │
 *              └───────── recycle ◀──── batch completed ◀─────────────────┘
 *
 * Each poller keeps `armed_max` requests armed for each method, until
 * SERVING_MAX requests of the method are being served. Further calls then wait
 * inside gRPC, up to the stream limit of each connection. One more request is
 * armed for calls to unknown methods.
 *
 * The request of an express connection exists only while it is SERVING. */
#include "common/rpc/rpc_request.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <grpc/byte_buffer.h>
#include <grpc/grpc.h>
#include <grpc/slice.h>
#include <grpc/support/time.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/metrics.h"
#include "common/rpc/express/express_connection.h"
#include "common/rpc/express/express_server.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_caller.h"
#include "common/rpc/rpc_event.h"
#include "common/rpc/rpc_message.h"
#include "common/rpc/rpc_metrics.h"
#include "common/rpc/rpc_server_internal.h"

constexpr int SERVING_MAX = 256;

/* The limit for long polls (requests with a field `wait_ms`), of which every
 * mount has several in flight. */
constexpr int WAITING_MAX = 16384;

/* Malformed requests are logged at most this often. */
constexpr int MALFORMED_PERIOD_MS = 60000;

enum request_state {
    REQUEST_ARMED,
    REQUEST_SERVING,
    REQUEST_REPLIED
};

/* What only the request of a raw method has. */
struct envelope {
    char header[RPC_HEADER_SIZE];
    char role[ROLE_TEXT_SIZE]; /* of rpc_request_serve_for() */
    char address[RPC_CALLER_ADDRESS_SIZE];
    char serial[CERTIFICATE_SERIAL_SIZE];
};

struct rpc_request {
    struct rpc_event event;    /* gRPC's tag; must be first */
    struct request_lane *lane; /* borrowed */
    struct rpc_request *next;  /* in lane->recycled */
    /* Borrowed: that of the lane, unless the call has been forwarded. */
    const struct rpc_binding *binding;
    enum request_state state;
    grpc_call *call; /* owned from arrival until the reply is sent */
    struct express_connection *express; /* borrowed; replaces `call` */
    bool is_probe;              /* or for a ticket; not counted as a call */
    int64_t arrived_ns;         /* clock_mono_ns() */
    struct rpc_message message; /* decoded; empty after the reply */

    /* gRPC writes these while armed. */
    grpc_byte_buffer *received; /* owned until decoded; NULL: no message */
    grpc_metadata_array metadata;
    grpc_call_details details; /* unknown methods only */
    gpr_timespec deadline;

    /* gRPC uses these while it sends the reply. */
    grpc_byte_buffer *sent; /* owned; NULL: none */
    grpc_slice text;        /* of the status */
    int was_cancelled;

    struct envelope envelope[]; /* one if the lane's method is raw */
};

static bool is_raw(const struct rpc_binding *binding)
{
    return binding != nullptr && binding->method->request_type == nullptr;
}

/* ---------------------------------------------------------------- requests */

static void run_event(struct rpc_event *event, bool is_ok);

static struct rpc_request *take_request(struct request_lane *lane)
{
    struct rpc_request *request = lane->recycled;

    if (request != nullptr) {
        lane->recycled = request->next;
        return request;
    }
    request =
        calloc(1, sizeof *request +
                      (is_raw(lane->binding) ? sizeof *request->envelope : 0));
    if (request != nullptr) {
        request->event.run = run_event;
        request->lane = lane;
    }
    return request;
}

static void put_request(struct rpc_request *request)
{
    struct request_lane *lane = request->lane;

    request->next = lane->recycled;
    lane->recycled = request;
}

static int arm_one(struct request_lane *lane)
{
    struct rpc_request *request = take_request(lane);
    grpc_call_error error;

    if (request == nullptr) {
        return -ENOMEM;
    }
    request->state = REQUEST_ARMED;
    request->call = nullptr;
    request->received = nullptr;
    request->sent = nullptr;
    grpc_metadata_array_init(&request->metadata);
    if (lane->binding != nullptr) {
        error = grpc_server_request_registered_call(
            lane->grpc, lane->handle, &request->call, &request->deadline,
            &request->metadata, &request->received, lane->replies->cq, lane->cq,
            &request->event);
    } else {
        grpc_call_details_init(&request->details);
        error = grpc_server_request_call(
            lane->grpc, &request->call, &request->details, &request->metadata,
            lane->replies->cq, lane->cq, &request->event);
    }
    assert(error == GRPC_CALL_OK);
    lane->n_armed++;
    return 0;
}

static bool may_wait(const struct rpc_binding *binding)
{
    return is_raw(binding)
               ? strcmp(binding->method->path, RPC_DELIVER_METHOD) == 0
               : protobuf_c_message_descriptor_get_field_by_name(
                     binding->method->request_type, "wait_ms") != nullptr;
}

static bool has_room(const struct request_lane *lane)
{
    size_t n = lane->n_serving + lane->n_armed;

    return n < SERVING_MAX || (n < WAITING_MAX && lane->binding != nullptr &&
                               may_wait(lane->binding));
}

/* Arm requests up to the limit. After -ENOMEM, the next call makes up for
 * it. */
int rpc_request_arm(struct request_lane *lane)
{
    int rc = 0;

    while (rc == 0 && lane->n_armed < lane->armed_max && has_room(lane) &&
           rpc_server_begin_arming(lane->server)) {
        rc = arm_one(lane);
        rpc_server_end_arming(lane->server);
    }
    return rc;
}

void rpc_request_free_recycled(struct request_lane *lane)
{
    struct rpc_request *request;

    while ((request = lane->recycled) != nullptr) {
        lane->recycled = request->next;
        free(request);
    }
}

/* ----------------------------------------------------------------- replies */

static void count_call(const struct rpc_request *request, int error)
{
    if (request->lane->calls != nullptr && !request->is_probe) {
        metric_calls_add(request->lane->calls, error,
                         clock_mono_ns() - request->arrived_ns);
    }
}

static void reply_express(struct rpc_request *request,
                          grpc_status_code status,
                          const char *text)
{
    struct express_connection *connection = request->express;
    const struct express_frame reply = { status, text, request->sent };

    if (request->received != nullptr) {
        grpc_byte_buffer_destroy(request->received);
    }
    free(request);
    express_connection_reply(connection, &reply);
}

/* The replying thread's last access to the request: the poller may recycle it
 * before this returns. */
static void start_reply(struct rpc_request *request,
                        grpc_status_code status,
                        const char *text)
{
    grpc_op ops[4];
    grpc_call_error error;
    size_t n = 0;

    assert(request->state == REQUEST_SERVING);
    rpc_message_close(&request->message);
    if (request->express != nullptr) {
        reply_express(request, status, text);
        return;
    }
    request->state = REQUEST_REPLIED;
    request->text = text != nullptr ? grpc_slice_from_copied_string(text)
                                    : grpc_empty_slice();
    memset(ops, 0, sizeof ops);
    ops[n++].op = GRPC_OP_SEND_INITIAL_METADATA;
    if (request->sent != nullptr) {
        ops[n].op = GRPC_OP_SEND_MESSAGE;
        ops[n++].data.send_message.send_message = request->sent;
    }
    ops[n].op = GRPC_OP_SEND_STATUS_FROM_SERVER;
    ops[n].data.send_status_from_server.status = status;
    if (text != nullptr) {
        ops[n].data.send_status_from_server.status_details = &request->text;
    }
    n++;
    ops[n].op = GRPC_OP_RECV_CLOSE_ON_SERVER;
    ops[n++].data.recv_close_on_server.cancelled = &request->was_cancelled;
    (void)__atomic_add_fetch(&request->lane->replies->n_pending, 1,
                             __ATOMIC_RELAXED);
    error =
        grpc_call_start_batch(request->call, ops, n, &request->event, nullptr);
    assert(error == GRPC_CALL_OK);
}

void rpc_reply(struct rpc_request *request,
               const ProtobufCMessage *reply,
               struct buf *payload,
               size_t payload_offset,
               size_t payload_size)
{
    int rc = rpc_message_pack(reply, payload, payload_offset, payload_size,
                              &request->sent);

    count_call(request, rc == 0 ? rpc_metrics_error(reply) : rc);
    if (rc == 0) {
        start_reply(request, GRPC_STATUS_OK, nullptr);
    } else {
        request->sent = nullptr;
        start_reply(request, GRPC_STATUS_RESOURCE_EXHAUSTED,
                    "the reply is too large");
    }
}

static grpc_status_code refusal_status(int error)
{
    switch (error) {
    case -EINVAL:
        return GRPC_STATUS_INVALID_ARGUMENT;
    case -EACCES:
        return GRPC_STATUS_PERMISSION_DENIED;
    case -ENOSYS:
        return GRPC_STATUS_UNIMPLEMENTED;
    case -ENOMEM:
    case -EAGAIN:
        return GRPC_STATUS_ABORTED;
    default:
        return GRPC_STATUS_INTERNAL;
    }
}

void rpc_reject(struct rpc_request *request, int error, const char *detail)
{
    count_call(request, error);
    start_reply(request, refusal_status(error), detail);
}

void rpc_reject_with(struct rpc_request *request,
                     int error,
                     enum rpc_code code,
                     const char *detail)
{
    count_call(request, error);
    start_reply(request, (grpc_status_code)code, detail);
}

const ProtobufCMessage *rpc_request_message(const struct rpc_request *request)
{
    return request->message.header;
}

int rpc_request_caller(const struct rpc_request *request,
                       struct rpc_caller *ret_caller)
{
    if (request->express != nullptr) {
        return rpc_caller_find(nullptr, &request->express->caller, ret_caller);
    }
    if (request->binding == request->lane->binding || request->is_probe) {
        return rpc_caller_find(request->call, nullptr, ret_caller);
    }
    *ret_caller =
        (struct rpc_caller){ .call = request->call,
                             .forwarded_from = request->envelope->address,
                             .forwarded_serial = request->envelope->serial };
    return role_parse(request->envelope->role, &ret_caller->role) == 0
               ? 0
               : -EACCES;
}

const struct rpc_method *rpc_request_method(const struct rpc_request *request)
{
    return request->binding->method;
}

const struct rpc_server *rpc_request_server(const struct rpc_request *request)
{
    return request->lane->server;
}

size_t rpc_request_payload_size(const struct rpc_request *request)
{
    return request->message.payload_size;
}

size_t rpc_request_payload_iov(const struct rpc_request *request,
                               const struct iovec **ret_iov)
{
    *ret_iov = request->message.iov;
    return request->message.n_iov;
}

/* ----------------------------------------------------------------- serving */

static void log_malformed(const struct rpc_request *request)
{
    char peer[RPC_CALLER_ADDRESS_SIZE];
    struct rpc_caller caller;
    uint64_t n_dropped;

    if (log_limit_allow(request->lane->malformed_limit, MALFORMED_PERIOD_MS,
                        &n_dropped) == 0) {
        return;
    }
    (void)!rpc_request_caller(request, &caller); /* only for the address */
    rpc_caller_address(&caller, peer);
    log_warn("malformed request refused method=%s peer=%s more=%llu",
             request->binding->method->path, peer,
             (unsigned long long)n_dropped);
}

static void serve(struct rpc_request *request)
{
    const struct rpc_binding *binding = request->binding;
    grpc_byte_buffer *received = request->received;
    struct errmsg why;
    int rc;

    if (binding == nullptr) {
        rpc_reject(request, -ENOSYS, "no such method");
        return;
    }
    rc = rpc_server_authorize_request(request->lane->server, request, &why);
    if (rc != 0) {
        rpc_reject(request, rc, why.text);
        return;
    }
    if (received == nullptr && !is_raw(binding)) {
        /* The client cancelled before its message was complete. */
        count_call(request, -ECANCELED);
        start_reply(request, GRPC_STATUS_CANCELLED, nullptr);
        return;
    }
    if (received != nullptr &&
        grpc_byte_buffer_length(received) > RPC_MESSAGE_SIZE_MAX) {
        /* gRPC's own limit is that of streams. */
        count_call(request, -EMSGSIZE);
        start_reply(request, GRPC_STATUS_RESOURCE_EXHAUSTED,
                    "the request is too large");
        return;
    }
    if (!is_raw(binding)) {
        request->received = nullptr;
        rc = rpc_message_unpack(binding->method->request_type, received,
                                &request->message);
    }
    if (rc == -ENOMEM) {
        rpc_reject(request, rc, "out of memory");
    } else if (rc != 0) {
        log_malformed(request);
        rpc_reject(request, -EINVAL, "malformed request");
    } else {
        binding->handler(request, binding->context);
    }
}

void rpc_request_serve_express(struct request_lane *lane,
                               struct express_connection *connection,
                               grpc_byte_buffer *message)
{
    struct rpc_request *request = malloc(sizeof *request);

    assert(!is_raw(lane->binding));
    if (request == nullptr) {
        grpc_byte_buffer_destroy(message);
        express_connection_reply(
            connection, &(struct express_frame){ refusal_status(-ENOMEM),
                                                 "out of memory", nullptr });
        return;
    }
    *request = (struct rpc_request){ .lane = lane,
                                     .binding = lane->binding,
                                     .state = REQUEST_SERVING,
                                     .express = connection,
                                     .arrived_ns = clock_mono_ns(),
                                     .received = message };
    serve(request);
}

static void handle_ticket(struct rpc_request *request, void *)
{
    struct rpc_caller_record caller;
    struct express_ticket ticket;
    grpc_slice slice;
    int rc;

    rpc_caller_record(request->call, &caller);
    rc = express_server_issue(rpc_server_express(request->lane->server),
                              &caller, &ticket);
    if (rc != 0) {
        rpc_reject(request, rc, "no express connection is available");
        return;
    }
    slice = grpc_slice_from_copied_buffer((const char *)&ticket, sizeof ticket);
    explicit_bzero(&ticket, sizeof ticket);
    request->sent = grpc_raw_byte_buffer_create(&slice, 1);
    grpc_slice_unref(slice);
    start_reply(request, GRPC_STATUS_OK, nullptr);
}

/* Every server takes probes and issues tickets, without registering either. */
static void bind_unknown(struct rpc_request *request)
{
    static const struct rpc_method method = { .path = EXPRESS_TICKET_METHOD,
                                              .callers = RPC_FOR_MOUNTS };
    static const struct rpc_binding tickets = { &method, handle_ticket,
                                                nullptr };

    if (grpc_slice_str_cmp(request->details.method, method.path) == 0) {
        request->binding = &tickets;
    }
    request->is_probe =
        request->binding != nullptr ||
        grpc_slice_str_cmp(request->details.method, RPC_PROBE_METHOD) == 0;
}

/* Release what gRPC wrote while the request was armed. */
static void release_arrival(struct rpc_request *request)
{
    grpc_metadata_array_destroy(&request->metadata);
    if (request->lane->binding == nullptr) {
        grpc_call_details_destroy(&request->details);
    }
}

static void release_call(struct rpc_request *request)
{
    if (request->received != nullptr) {
        grpc_byte_buffer_destroy(request->received);
        request->received = nullptr;
    }
    if (request->call != nullptr) {
        grpc_call_unref(request->call);
        request->call = nullptr;
    }
}

static void copy_header(struct rpc_request *request)
{
    char *header = request->envelope->header;

    header[0] = '\0';
    for (size_t i = 0; i < request->metadata.count; i++) {
        const grpc_metadata *entry = &request->metadata.metadata[i];

        if (grpc_slice_str_cmp(entry->key, RPC_HEADER_KEY) == 0) {
            (void)snprintf(header, RPC_HEADER_SIZE, "%.*s",
                           (int)GRPC_SLICE_LENGTH(entry->value),
                           (const char *)GRPC_SLICE_START_PTR(entry->value));
        }
    }
}

static void on_arrival(struct rpc_request *request, bool is_ok)
{
    struct request_lane *lane = request->lane;

    lane->n_armed--;
    if (!is_ok || !rpc_server_enter(lane->server)) {
        /* Shutting down: not armed again. */
        release_arrival(request);
        release_call(request);
        put_request(request);
        return;
    }
    lane->n_serving++;
    (void)rpc_request_arm(lane);
    request->binding = lane->binding;
    if (lane->binding == nullptr) {
        bind_unknown(request);
    } else if (is_raw(lane->binding)) {
        copy_header(request);
    }
    release_arrival(request);
    request->state = REQUEST_SERVING;
    request->arrived_ns = clock_mono_ns();
    serve(request);
}

static void on_replied(struct rpc_request *request)
{
    struct request_lane *lane = request->lane;

    grpc_slice_unref(request->text);
    if (request->sent != nullptr) {
        grpc_byte_buffer_destroy(request->sent);
        request->sent = nullptr;
    }
    release_call(request);
    put_request(request);
    lane->n_serving--;
    (void)rpc_request_arm(lane);
    rpc_server_leave(lane->server);
}

static void run_event(struct rpc_event *event, bool is_ok)
{
    on_arrival((struct rpc_request *)event, is_ok);
}

/* ------------------------------------------------------------ reply queues */

void reply_queue_init(struct reply_queue *replies)
{
    const grpc_completion_queue_attributes attributes = {
        .version = GRPC_CQ_CURRENT_VERSION,
        .cq_completion_type = GRPC_CQ_NEXT,
        .cq_polling_type = GRPC_CQ_NON_POLLING,
    };

    replies->n_pending = 0;
    replies->cq = grpc_completion_queue_create(
        grpc_completion_queue_factory_lookup(&attributes), &attributes,
        nullptr);
}

void reply_queue_collect(struct reply_queue *replies)
{
    while (__atomic_load_n(&replies->n_pending, __ATOMIC_RELAXED) > 0) {
        grpc_event event = grpc_completion_queue_next(
            replies->cq, gpr_inf_past(GPR_CLOCK_MONOTONIC), nullptr);

        if (event.type != GRPC_OP_COMPLETE) {
            return;
        }
        (void)__atomic_sub_fetch(&replies->n_pending, 1, __ATOMIC_RELAXED);
        on_replied(event.tag);
    }
}

void reply_queue_close(struct reply_queue *replies)
{
    if (replies->cq != nullptr) {
        rpc_cq_free(replies->cq);
    }
}

/* ------------------------------------------------------------- raw methods */

const char *rpc_request_header(const struct rpc_request *request)
{
    assert(is_raw(request->binding));
    return request->envelope->header;
}

grpc_byte_buffer *rpc_request_take_raw(struct rpc_request *request)
{
    grpc_byte_buffer *received = request->received;

    request->received = nullptr;
    return received;
}

grpc_completion_queue *rpc_request_cq(const struct rpc_request *request)
{
    return request->lane->cq;
}

int64_t rpc_request_deadline_ms(const struct rpc_request *request)
{
    gpr_timespec left = gpr_convert_clock_type(request->deadline, GPR_TIMESPAN);

    return clock_mono_ms() + gpr_time_to_millis(left);
}

void rpc_request_reply_raw(struct rpc_request *request,
                           grpc_status_code status,
                           const char *text,
                           grpc_byte_buffer *message)
{
    request->sent = message;
    count_call(request, rpc_status_is_reply(status) ? 0 : -EHOSTUNREACH);
    start_reply(request, status, text);
}

void rpc_request_serve_for(struct rpc_request *request,
                           const char *method,
                           const char *role,
                           const char *address,
                           const char *serial)
{
    const struct rpc_binding *found =
        rpc_server_find_binding(request->lane->server, method);
    struct envelope *envelope = request->envelope;

    assert(is_raw(request->binding));
    (void)snprintf(envelope->role, sizeof envelope->role, "%s", role);
    (void)snprintf(envelope->address, sizeof envelope->address, "%s", address);
    (void)snprintf(envelope->serial, sizeof envelope->serial, "%s", serial);
    request->binding = is_raw(found) ? nullptr : found;
    serve(request);
}

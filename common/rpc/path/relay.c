/* The header of Forward is "NODE METHOD". That of Deliver is "METHOD ROLE
 * ADDRESS SERIAL". Without TLS the role is "-". The serial number of the
 * caller's certificate is missing then.
 *
 * A forwarded RPC_PROBE_METHOD asks whether this node can be the relay:
 *
 *   OK                   It can.
 *   FAILED_PRECONDITION  The target replies, but the path to it is faulty.
 *   any other status     The target does not reply. */
#include "common/rpc/path/relay.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "common/container.h"
#include "common/rpc/path/pace_query.h"
#include "common/rpc/path/path_watch.h"
#include "common/rpc/path/raw_call.h"
#include "common/rpc/path/wire_probe.h"
#include "common/rpc/rpc_caller.h"
#include "common/rpc/rpc_peer.h"
#include "common/rpc/rpc_request.h"
#include "common/thread/lock_guard.h"

constexpr int METHOD_SIZE = 64;

struct relay {
    struct rpc_client *client; /* borrowed */
    pthread_mutex_t lock;      /* guards what follows; taken before a link's */
    LIST_HEAD(, forward) forwards; /* owned */
    bool is_stopped;
};

/* A call between the relay and its target. */
struct forward {
    struct raw_call call;
    LIST_ENTRY(forward) link;
    struct relay *relay;         /* borrowed */
    struct rpc_request *request; /* owned */
    bool is_probe;
    bool is_sound; /* the path to the target */
};

/* ---------------------------------------------------------------- the relay */

static grpc_status_code status_for_caller(const struct forward *forward)
{
    grpc_status_code status = forward->call.batch.status;

    if (status == GRPC_STATUS_CANCELLED) {
        return GRPC_STATUS_UNAVAILABLE;
    }
    if (forward->is_probe && rpc_status_is_reply(status) &&
        (status != GRPC_STATUS_OK || !forward->is_sound)) {
        return GRPC_STATUS_FAILED_PRECONDITION;
    }
    return status;
}

static void on_forwarded(struct raw_call *call)
{
    struct forward *forward = CONTAINER_OF(call, struct forward, call);
    struct errmsg details;

    (void)pthread_mutex_lock(&forward->relay->lock);
    LIST_REMOVE(forward, link);
    (void)pthread_mutex_unlock(&forward->relay->lock);
    errmsg_set(&details, "%.*s", (int)GRPC_SLICE_LENGTH(call->batch.details),
               (const char *)GRPC_SLICE_START_PTR(call->batch.details));
    rpc_request_reply_raw(forward->request, status_for_caller(forward),
                          details.text, call->batch.received);
    call->batch.received = nullptr;
    raw_call_clear(call);
    free(forward);
}

static void describe_caller(const struct rpc_request *request,
                            const char method[METHOD_SIZE],
                            char ret_header[RPC_HEADER_SIZE])
{
    char address[RPC_CALLER_ADDRESS_SIZE];
    char role[ROLE_TEXT_SIZE] = "-";
    struct certificate certificate = { .serial = "" };
    struct rpc_caller caller;

    if (rpc_request_caller(request, &caller) == 0 &&
        rpc_caller_certificate(&caller, &certificate) == 0) {
        role_print(&caller.role, role);
    }
    rpc_caller_address(&caller, address);
    (void)snprintf(ret_header, RPC_HEADER_SIZE, "%.63s %s %.80s%s%s", method,
                   role, address, certificate.serial[0] != '\0' ? " " : "",
                   certificate.serial);
}

/* Forwarded calls have a connection of their own, so that they cannot delay
 * Raft. A probe prompts this node to examine its own path, in both directions,
 * because it may have the caller's fault too. */
static void start_forward(struct forward *forward, struct rpc_peer *target)
{
    struct relay *relay = forward->relay;
    struct rpc_link *link =
        &target->links[forward->is_probe ? RPC_CONTROL : RPC_RELAY_LANE];
    int rc;

    if (forward->is_probe) {
        rpc_peer_suspect(target, RPC_SYMPTOM_REPORTED);
    } else {
        forward->call.batch.sent = rpc_request_take_raw(forward->request);
    }
    (void)pthread_mutex_lock(&relay->lock);
    LIST_INSERT_HEAD(&relay->forwards, forward, link);
    rc = relay->is_stopped ? -ECANCELED : raw_call_start(&forward->call, link);
    (void)pthread_mutex_unlock(&relay->lock);
    if (rc != 0) {
        forward->call.batch.status = GRPC_STATUS_UNAVAILABLE;
        on_forwarded(&forward->call);
    }
}

/* The method has no spaces, so a caller cannot append a role to it. */
static void handle_forward(struct rpc_request *request, void *context)
{
    struct relay *relay = context;
    char method[METHOD_SIZE];
    char node[10];
    struct forward *forward;
    struct rpc_peer *target;
    bool is_sound = false;

    if (sscanf(rpc_request_header(request), "%9[0-9] %63[A-Za-z0-9./]", node,
               method) != 2) {
        rpc_reject(request, -EINVAL, "malformed relay header");
        return;
    }
    target = path_watch_find(relay->client,
                             (uint32_t)strtoul(node, nullptr, 10), &is_sound);
    forward = target != nullptr ? calloc(1, sizeof *forward) : nullptr;
    if (forward == nullptr) {
        rpc_request_reply_raw(request, GRPC_STATUS_UNAVAILABLE,
                              "cannot forward to that node", nullptr);
        return;
    }
    forward->relay = relay;
    forward->request = request;
    forward->is_probe = strcmp(method, RPC_PROBE_METHOD) == 0;
    forward->is_sound = is_sound;
    forward->call.exchange.method = RPC_DELIVER_METHOD;
    forward->call.exchange.cq = rpc_request_cq(request);
    forward->call.exchange.deadline_ms = rpc_request_deadline_ms(request);
    forward->call.done = on_forwarded;
    describe_caller(request, method, forward->call.header);
    start_forward(forward, target);
}

/* --------------------------------------------------------------- the target */

static void handle_deliver(struct rpc_request *request, void *)
{
    char address[RPC_CALLER_ADDRESS_SIZE];
    char method[METHOD_SIZE];
    char role[ROLE_TEXT_SIZE];
    char serial[CERTIFICATE_SERIAL_SIZE] = "";

    if (sscanf(rpc_request_header(request), "%63s %63s %127s %40s", method,
               role, address, serial) < 3) {
        rpc_reject(request, -EINVAL, "malformed relay header");
    } else if (strcmp(method, RPC_PROBE_METHOD) == 0) {
        rpc_request_reply_raw(request, GRPC_STATUS_OK, nullptr, nullptr);
    } else {
        rpc_request_serve_for(request, method, role, address, serial);
    }
}

static void handle_echo(struct rpc_request *request, void *)
{
    static const char filler[WIRE_LARGE_SIZE];
    grpc_slice slice = grpc_slice_from_static_buffer(filler, sizeof filler);

    rpc_request_reply_raw(request, GRPC_STATUS_OK, nullptr,
                          grpc_raw_byte_buffer_create(&slice, 1));
}

static void handle_pace(struct rpc_request *request, void *context)
{
    const struct relay *relay = context;
    struct own_pace *own = path_watch_own_pace(relay->client);

    if (own != nullptr &&
        strcmp(rpc_request_header(request), PACE_LAGGING) == 0) {
        own->is_suspected = true;
    }
    rpc_request_reply_raw(request,
                          own != nullptr && own->is_slow ? PACE_SLOW_STATUS
                                                         : GRPC_STATUS_OK,
                          "", nullptr);
}

/* --------------------------------------------------------------- life cycle */

int relay_new(struct rpc_client *client, struct relay **ret_relay)
{
    struct relay *relay = malloc(sizeof *relay);

    if (relay == nullptr) {
        return -ENOMEM;
    }
    *relay = (struct relay){ .client = client };
    (void)pthread_mutex_init(&relay->lock, nullptr);
    *ret_relay = relay;
    return 0;
}

void relay_bind(struct relay *relay, struct rpc_bindings *bindings)
{
    static const struct rpc_method forward = { .path = RPC_FORWARD_METHOD,
                                               .callers = RPC_FOR_MOUNTS };
    static const struct rpc_method deliver = { .path = RPC_DELIVER_METHOD,
                                               .callers = RPC_FOR_NODES };
    static const struct rpc_method echo = { .path = RPC_ECHO_METHOD,
                                            .callers = RPC_FOR_MOUNTS };
    static const struct rpc_method pace = { .path = PACE_METHOD,
                                            .callers = RPC_FOR_MOUNTS };

    rpc_bind(bindings, &forward, handle_forward, relay);
    rpc_bind(bindings, &deliver, handle_deliver, relay);
    rpc_bind(bindings, &echo, handle_echo, relay);
    rpc_bind(bindings, &pace, handle_pace, relay);
}

void relay_stop(struct relay *relay)
{
    struct forward *forward;

    LOCK_GUARD(&relay->lock);
    relay->is_stopped = true;
    LIST_FOREACH (forward, &relay->forwards, link) {
        raw_call_cancel(&forward->call);
    }
}

void relay_free(struct relay *relay)
{
    if (relay != nullptr) {
        assert(LIST_EMPTY(&relay->forwards));
        (void)pthread_mutex_destroy(&relay->lock);
        free(relay);
    }
}

#include "common/rpc/rpc_server.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include <grpc/grpc.h>
#include <grpc/support/time.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/metrics.h"
#include "common/rpc/express/express_server.h"
#include "common/rpc/grpc/rpc_shutdown.h"
#include "common/rpc/grpc/rpc_texts.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_caller.h"
#include "common/rpc/rpc_credentials.h"
#include "common/rpc/rpc_event.h"
#include "common/rpc/rpc_metrics.h"
#include "common/rpc/rpc_request.h"
#include "common/rpc/rpc_server_internal.h"
#include "common/rpc/rpc_server_stream.h"
#include "common/rpc_address.h"
#include "common/text/path.h"
#include "common/thread/lock_guard.h"

constexpr int ARMED_PER_METHOD = 32;

/* A poller without events collects replies this often. It does so sooner while
 * a method accepts no calls, because it is at its limit or the server stops. */
constexpr int COLLECT_MS = 500;
constexpr int COLLECT_SOON_MS = 1;

/* How long the authorization of a stream lasts. */
constexpr int AUTHORIZED_MS = 1000;

struct poller {
    struct rpc_server *server; /* borrowed */
    grpc_completion_queue *cq; /* owned */
    struct reply_queue replies;
    struct request_lane
        *lanes; /* owned: one per method, the last for unknown */
    size_t n_lanes;
    pthread_t thread;
    bool is_running; /* `thread` must be joined */
};

struct rpc_server {
    struct rpc_event shut_down;         /* gRPC's tag; must be first */
    grpc_server *grpc;                  /* owned */
    struct rpc_server_streams *streams; /* owned */
    struct express_server *express;     /* owned */
    struct rpc_binding *bindings;       /* owned */
    size_t n_bindings;
    struct rpc_guard guard; /* server_identity has the current identity */
    struct rpc_server_identity *server_identity; /* owned */
    struct metric_table *calls;                  /* owned */
    struct poller *pollers;                      /* owned */
    unsigned n_pollers;
    int port;
    bool is_started;
    struct log_limit malformed_limit;

    /* Stopping. The count and the flags are atomic, see rpc_server_enter(). */
    size_t n_serving;
    _Atomic unsigned n_arming;
    _Atomic bool is_stopping;
    bool is_closed; /* calls that still arrive are dropped */
    pthread_mutex_t lock;
    pthread_cond_t idle; /* with lock: n_serving fell to 0, or is_shut_down */
    bool is_shut_down;   /* under lock: gRPC has ended its listeners */
};

/* ------------------------------------------------------- requests in progress
 *
 * rpc_server_stop() must not close a queue on which a reply may still be
 * started. A poller counts a call and then reads is_closed; stop sets is_closed
 * and then reads the count, so at least one of them sees the other's write. */

void rpc_server_leave(struct rpc_server *server)
{
    if (__atomic_sub_fetch(&server->n_serving, 1, __ATOMIC_SEQ_CST) == 0 &&
        __atomic_load_n(&server->is_closed, __ATOMIC_SEQ_CST)) {
        (void)pthread_mutex_lock(&server->lock);
        (void)pthread_cond_broadcast(&server->idle);
        (void)pthread_mutex_unlock(&server->lock);
    }
}

bool rpc_server_enter(struct rpc_server *server)
{
    (void)__atomic_add_fetch(&server->n_serving, 1, __ATOMIC_SEQ_CST);
    if (__atomic_load_n(&server->is_closed, __ATOMIC_SEQ_CST)) {
        rpc_server_leave(server);
        return false;
    }
    return true;
}

/* gRPC checks that the server is running, and then stores the request. If the
 * shutdown completes in between, the request is never cancelled, and its queue
 * never ends. So stop sets is_stopping, and then waits for n_arming. */
bool rpc_server_begin_arming(struct rpc_server *server)
{
    server->n_arming++;
    if (server->is_stopping) {
        rpc_server_end_arming(server);
        return false;
    }
    return true;
}

void rpc_server_end_arming(struct rpc_server *server)
{
    assert(server->n_arming > 0);
    server->n_arming--;
}

static bool is_guarded(const struct rpc_server *server)
{
    return rpc_server_identity_is_secure(server->server_identity) &&
           server->guard.admit != nullptr;
}

/* `caller` is NULL if it has no role. */
static int admit(const struct rpc_server *server,
                 const struct rpc_caller *caller,
                 const struct rpc_method *method,
                 struct errmsg *why)
{
    if (caller == nullptr) {
        errmsg_set(why, "the client certificate has no Gabion role");
        return -EACCES;
    }
    return server->guard.admit(server->guard.context, caller, method, why);
}

int rpc_server_authorize_stream(const struct rpc_server *server,
                                grpc_call *call,
                                const struct rpc_caller_record *record,
                                const struct rpc_method *method,
                                int64_t *until_ms)
{
    int64_t now_ms = clock_mono_ms();
    struct rpc_caller caller;
    struct errmsg why;

    if (now_ms < *until_ms || !is_guarded(server)) {
        return 0;
    }
    *until_ms = now_ms + AUTHORIZED_MS;
    return admit(
        server, rpc_caller_find(call, record, &caller) == 0 ? &caller : nullptr,
        method, &why);
}

int rpc_server_authorize_request(const struct rpc_server *server,
                                 const struct rpc_request *request,
                                 struct errmsg *why)
{
    struct rpc_caller caller;

    if (!is_guarded(server)) {
        return 0;
    }
    return admit(server,
                 rpc_request_caller(request, &caller) == 0 ? &caller : nullptr,
                 rpc_request_method(request), why);
}

const struct rpc_binding *rpc_server_find_binding(
    const struct rpc_server *server,
    const char *path)
{
    for (size_t i = 0; i < server->n_bindings; i++) {
        if (strcmp(server->bindings[i].method->path, path) == 0) {
            return &server->bindings[i];
        }
    }
    return nullptr;
}

const struct rpc_stream_binding *rpc_server_find_stream(
    const struct rpc_server *server,
    const char *path)
{
    return rpc_server_streams_find(server->streams, path);
}

struct request_lane *rpc_server_find_lane(const struct rpc_server *server,
                                          const char *path)
{
    const struct rpc_binding *found = rpc_server_find_binding(server, path);
    size_t i = found != nullptr && found->method->request_type != nullptr
                   ? (size_t)(found - server->bindings)
                   : server->n_bindings;

    return &server->pollers[0].lanes[i];
}

struct express_server *rpc_server_express(const struct rpc_server *server)
{
    return server->express;
}

/* ----------------------------------------------------------------- pollers */

static void on_shut_down(struct rpc_event *event, bool)
{
    struct rpc_server *server = (struct rpc_server *)event;

    LOCK_GUARD(&server->lock);
    server->is_shut_down = true;
    (void)pthread_cond_broadcast(&server->idle);
}

/* When the poller must collect replies even if it has no event.
 *
 * A step of the wall clock can prolong gRPC's timed waits (rpc_timers.h). New
 * calls end such a wait, but a stopping server gets none, so it only polls. */
static gpr_timespec next_collection(const struct poller *poller)
{
    bool is_serving = false;
    bool is_refusing = false;

    for (size_t i = 0; i < poller->n_lanes; i++) {
        is_serving = is_serving || poller->lanes[i].n_serving > 0;
        is_refusing = is_refusing || poller->lanes[i].n_armed == 0;
    }
    if (is_serving && poller->server->is_stopping) {
        return gpr_inf_past(GPR_CLOCK_MONOTONIC);
    }
    return is_serving
               ? rpc_deadline(clock_mono_ms() +
                              (is_refusing ? COLLECT_SOON_MS : COLLECT_MS))
               : gpr_inf_future(GPR_CLOCK_MONOTONIC);
}

/* Handle one event, if there is one in time; false when the queue has ended. */
static bool poll_once(struct poller *poller)
{
    grpc_event event = grpc_completion_queue_next(
        poller->cq, next_collection(poller), nullptr);
    struct rpc_event *tag = event.tag;

    if (event.type == GRPC_QUEUE_SHUTDOWN) {
        return false;
    }
    if (event.type == GRPC_OP_COMPLETE) {
        tag->run(tag, event.success != 0);
    } else if (poller->server->is_stopping) {
        (void)poll(nullptr, 0, COLLECT_SOON_MS);
    }
    reply_queue_collect(&poller->replies);
    return true;
}

static void *poll_queue(void *context)
{
    while (poll_once(context)) {
    }
    return nullptr;
}

/* -------------------------------------------------------------- life cycle */

static bool is_socket_path(const char *listen)
{
    return strncmp(listen, "unix:/", strlen("unix:/")) == 0;
}

static int bind_port(struct rpc_server *server,
                     const char *listen,
                     struct errmsg *msg)
{
    char wildcard[RPC_TARGET_SIZE_MAX];
    grpc_server_credentials *credentials;
    int rc = rpc_credentials_server(server->server_identity, listen,
                                    &credentials, msg);

    if (rc != 0) {
        return rc;
    }
    if (rpc_server_identity_is_secure(server->server_identity)) {
        rpc_texts_watch_handshakes();
        listen = rpc_address_reachable(listen, wildcard);
    }
    server->port =
        grpc_server_add_http2_port(server->grpc, listen, credentials);
    grpc_server_credentials_release(credentials);
    if (server->port <= 0 && is_socket_path(listen)) {
        errmsg_set(msg,
                   "cannot listen on %s: its directory must exist and be "
                   "writable, and its path have at most 107 bytes",
                   listen);
        return -EADDRNOTAVAIL;
    }
    return server->port > 0 ? 0 : rpc_address_diagnose(listen, msg);
}

static int init_poller(struct rpc_server *server, struct poller *poller)
{
    poller->server = server;
    poller->cq = grpc_completion_queue_create_for_next(nullptr);
    grpc_server_register_completion_queue(server->grpc, poller->cq, nullptr);
    reply_queue_init(&poller->replies);
    poller->lanes = calloc(server->n_bindings + 1, sizeof *poller->lanes);
    if (poller->lanes == nullptr) {
        return -ENOMEM;
    }
    poller->n_lanes = server->n_bindings + 1;
    return 0;
}

static void init_lanes(struct rpc_server *server, size_t i, void *handle)
{
    const char *name = i < server->n_bindings
                           ? path_last_name(server->bindings[i].method->path)
                           : "unknown";
    struct metric_calls *calls = metric_table_get(server->calls, name);

    for (unsigned p = 0; p < server->n_pollers; p++) {
        bool is_known = i < server->n_bindings;

        server->pollers[p].lanes[i] = (struct request_lane){
            .server = server,
            .grpc = server->grpc,
            .cq = server->pollers[p].cq,
            .replies = &server->pollers[p].replies,
            .binding = is_known ? &server->bindings[i] : nullptr,
            .handle = handle,
            .calls = calls,
            .malformed_limit = &server->malformed_limit,
            .armed_max = is_known ? ARMED_PER_METHOD : 1,
        };
    }
}

/* Errors: -EINVAL a method is listed twice */
static int register_methods(struct rpc_server *server)
{
    for (size_t i = 0; i < server->n_bindings; i++) {
        void *handle = grpc_server_register_method(
            server->grpc, server->bindings[i].method->path, nullptr,
            GRPC_SRM_PAYLOAD_READ_INITIAL_BYTE_BUFFER, 0);

        if (handle == nullptr) {
            return -EINVAL;
        }
        init_lanes(server, i, handle);
    }
    init_lanes(server, server->n_bindings, nullptr);
    return 0;
}

void rpc_bind(struct rpc_bindings *bindings,
              const struct rpc_method *method,
              rpc_handler *handler,
              void *context)
{
    assert(bindings->n < RPC_BINDINGS_MAX);
    bindings->items[bindings->n++] =
        (struct rpc_binding){ method, handler, context };
}

static int copy_bindings(struct rpc_server *server,
                         const struct rpc_binding *bindings,
                         size_t n_bindings)
{
    server->bindings = calloc(n_bindings + 1, sizeof *bindings);
    if (server->bindings == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < n_bindings; i++) {
        server->bindings[i] = bindings[i];
    }
    server->n_bindings = n_bindings;
    return 0;
}

static struct rpc_server *alloc_server(unsigned n_pollers)
{
    struct rpc_server *server = calloc(1, sizeof *server);

    if (server == nullptr) {
        return nullptr;
    }
    server->pollers = calloc(n_pollers, sizeof *server->pollers);
    if (server->pollers == nullptr) {
        free(server);
        return nullptr;
    }
    server->n_pollers = n_pollers;
    (void)pthread_mutex_init(&server->lock, nullptr);
    clock_cond_init(&server->idle);
    server->shut_down.run = on_shut_down;
    rpc_grpc_ref();
    server->grpc = grpc_server_create(&rpc_args_server, nullptr);
    return server;
}

int rpc_server_new(const struct rpc_guard *guard,
                   const struct rpc_binding *bindings,
                   size_t n_bindings,
                   unsigned n_pollers,
                   struct rpc_server **ret_server,
                   struct errmsg *msg)
{
    const char *listen = guard->listen;
    struct rpc_server *server;
    int rc = is_socket_path(listen) ? 0 : rpc_address_check_listen(listen);

    if (rc != 0 || n_pollers == 0) {
        errmsg_set(msg, "cannot listen on %s: %s", listen,
                   rc != 0 ? "invalid address, expected host:port"
                           : "no pollers");
        return -EINVAL;
    }
    server = alloc_server(n_pollers);
    if (server == nullptr) {
        errmsg_set(msg, "cannot listen on %s: out of memory", listen);
        return -ENOMEM;
    }
    server->guard = *guard;
    rc = rpc_server_identity_new(guard->identity, guard->admit == nullptr,
                                 &server->server_identity);
    if (rc == 0) {
        rc = rpc_server_streams_new(server, server->grpc, &server->streams);
    }
    if (rc == 0) {
        rc = metric_table_new(&server->calls);
    }
    if (rc == 0) {
        rc = copy_bindings(server, bindings, n_bindings);
    }
    for (unsigned i = 0; rc == 0 && i < n_pollers; i++) {
        rc = init_poller(server, &server->pollers[i]);
    }
    if (rc == 0) {
        rc = register_methods(server);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot listen on %s: %s", listen, err_text(rc));
    } else {
        rc = bind_port(server, listen, msg);
    }
    if (rc != 0) {
        rpc_server_free(server);
        return rc;
    }
    *ret_server = server;
    return 0;
}

int rpc_server_add_stream(struct rpc_server *server,
                          const struct rpc_stream_binding *binding)
{
    void *handle;
    int rc = 0;

    assert(!server->is_started);
    handle = grpc_server_register_method(server->grpc, binding->method->path,
                                         nullptr, GRPC_SRM_PAYLOAD_NONE, 0);
    if (handle == nullptr) {
        return -EINVAL;
    }
    for (unsigned p = 0; rc == 0 && p < server->n_pollers; p++) {
        rc = rpc_server_streams_add(server->streams, binding, handle,
                                    server->pollers[p].cq);
    }
    return rc;
}

int rpc_server_start(struct rpc_server *server)
{
    int rc = express_server_new(
        server, server->n_pollers,
        rpc_server_identity_is_secure(server->server_identity),
        &server->express);

    assert(!server->is_started);
    server->is_started = true;
    grpc_server_start(server->grpc);
    for (unsigned p = 0; rc == 0 && p < server->n_pollers; p++) {
        struct poller *poller = &server->pollers[p];

        for (size_t i = 0; rc == 0 && i <= server->n_bindings; i++) {
            rc = rpc_request_arm(&poller->lanes[i]);
        }
    }
    if (rc == 0) {
        rc = rpc_server_streams_arm(server->streams);
    }
    for (unsigned p = 0; rc == 0 && p < server->n_pollers; p++) {
        struct poller *poller = &server->pollers[p];

        rc = -pthread_create(&poller->thread, nullptr, poll_queue, poller);
        poller->is_running = rc == 0;
    }
    if (rc != 0) {
        rpc_server_stop(server, 0);
        return -ENOMEM;
    }
    return 0;
}

void rpc_server_set_identity(struct rpc_server *server,
                             struct identity *identity)
{
    if (rpc_server_identity_is_secure(server->server_identity)) {
        rpc_server_identity_change(server->server_identity, identity);
    }
}

int rpc_server_port(const struct rpc_server *server)
{
    return server->port;
}

const struct metric_table *rpc_server_calls(const struct rpc_server *server)
{
    return server->calls;
}

int rpc_server_queue(struct rpc_server *server,
                     struct rpc_client *client,
                     struct rpc_queue **ret_queue)
{
    return rpc_queue_new_on(client, server->pollers[0].cq, ret_queue);
}

void rpc_server_run_long_polls(struct rpc_server *server,
                               struct rpc_client *client)
{
    rpc_client_set_server_cq(client, server->pollers[0].cq);
}

/* Wait until gRPC has shut down, `deadline_ms` at most. */
static void await_shut_down(struct rpc_server *server, int64_t deadline_ms)
{
    LOCK_GUARD(&server->lock);
    while (!server->is_shut_down &&
           clock_cond_wait(&server->idle, &server->lock, deadline_ms)) {
    }
}

/* Wait until gRPC has shut down and every reply has been sent. */
static void await_idle(struct rpc_server *server)
{
    __atomic_store_n(&server->is_closed, true, __ATOMIC_SEQ_CST);
    LOCK_GUARD(&server->lock);
    while (!server->is_shut_down ||
           __atomic_load_n(&server->n_serving, __ATOMIC_SEQ_CST) > 0) {
        (void)pthread_cond_wait(&server->idle, &server->lock);
    }
}

/* Stop the pollers. No further batch may be started on their queues. */
static void end_pollers(struct rpc_server *server)
{
    for (unsigned p = 0; p < server->n_pollers; p++) {
        struct poller *poller = &server->pollers[p];

        if (poller->cq == nullptr) {
            continue;
        }
        grpc_completion_queue_shutdown(poller->cq);
        if (poller->is_running) {
            (void)pthread_join(poller->thread, nullptr);
        } else {
            (void)poll_queue(poller);
        }
    }
}

void rpc_server_stop(struct rpc_server *server, int64_t grace_ms)
{
    struct poller *first = &server->pollers[0];
    int64_t deadline_ms = clock_mono_ms() + grace_ms;

    if (server->is_closed) {
        return;
    }
    server->is_stopping = true;
    while (server->n_arming > 0) {
        (void)poll(nullptr, 0, 1);
    }
    rpc_shutdown_begin(server->grpc, first->cq, &server->shut_down);
    rpc_server_streams_end(server->streams);
    express_server_drain(server->express);
    if (first->is_running) {
        await_shut_down(server, deadline_ms);
    }
    grpc_server_cancel_all_calls(server->grpc);
    /* Without a poller, this thread must handle the shutdown event. */
    while (!first->is_running && !server->is_shut_down) {
        (void)poll_once(first);
    }
    express_server_stop(server->express, deadline_ms);
    await_idle(server);
    end_pollers(server);
}

static void free_poller(struct poller *poller)
{
    if (poller->cq != nullptr) {
        grpc_completion_queue_destroy(poller->cq);
    }
    reply_queue_close(&poller->replies);
    for (size_t i = 0; i < poller->n_lanes; i++) {
        rpc_request_free_recycled(&poller->lanes[i]);
    }
    free(poller->lanes);
}

void rpc_server_free(struct rpc_server *server)
{
    if (server == nullptr) {
        return;
    }
    assert(!server->is_started || server->is_closed);
    if (server->pollers[0].cq != nullptr) {
        rpc_server_stop(server, 0);
    }
    express_server_free(server->express);
    grpc_server_destroy(server->grpc);
    for (unsigned p = 0; p < server->n_pollers; p++) {
        free_poller(&server->pollers[p]);
    }
    rpc_server_streams_free(server->streams);
    rpc_grpc_unref();
    rpc_server_identity_free(server->server_identity);
    (void)pthread_cond_destroy(&server->idle);
    (void)pthread_mutex_destroy(&server->lock);
    free(server->pollers);
    free(server->bindings);
    metric_table_free(server->calls);
    free(server);
}

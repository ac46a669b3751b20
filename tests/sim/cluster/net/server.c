/* Servers, which match arriving calls with the requests of the product. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <grpc/grpc_security.h>

#include "tests/sim/cluster/net/tcp.h"
#include "tests/sim/cluster/run/report.h"

/* TCP_USER_TIMEOUT of a client, as in docs/design/connections.md. */
constexpr int64_t UNACKNOWLEDGED_NS = 2 * SECOND;

/* All pointers are borrowed. */
struct request {
    grpc_call **ret_call;
    gpr_timespec *ret_deadline;
    grpc_slice *ret_method; /* may be NULL */
    grpc_metadata_array *ret_metadata;
    grpc_byte_buffer **ret_message; /* may be NULL */
    grpc_completion_queue *call_cq;
    grpc_completion_queue *cq;
    void *tag;
    struct request *next; /* owned */
};

struct method {
    char *path;                       /* owned; NULL: all unknown methods */
    struct request *requests;         /* owned */
    STAILQ_HEAD(, grpc_call) backlog; /* counted */
    struct method *next;              /* owned */
};

struct grpc_server {
    const struct process *process; /* borrowed */
    int port;
    struct listener *listener; /* owned: from its port until it stops */
    enum {
        SERVER_NEW,
        SERVER_STARTED,
        SERVER_STOPPING,
        SERVER_STOPPED
    } state;
    struct method *methods; /* owned; the last is `unknown` */
    struct method *unknown;
    grpc_completion_queue *stopped_cq; /* borrowed */
    void *stopped_tag;
    grpc_server *next; /* owned */
};

constexpr unsigned N_BUCKETS = 1024;

static grpc_server *servers[N_BUCKETS]; /* by the number of the machine */

grpc_server *server_at(const struct machine *machine, int port)
{
    for (grpc_server *server = machine != nullptr
                                   ? servers[machine->number % N_BUCKETS]
                                   : nullptr;
         server != nullptr; server = server->next) {
        if (server->port == port && server->process->machine == machine &&
            server->process->is_alive && server->state <= SERVER_STARTED) {
            return server;
        }
    }
    return nullptr;
}

const struct process *server_process(const grpc_server *server)
{
    return server->process;
}

struct listener *server_listener(const grpc_server *server)
{
    return server->listener;
}

int server_port(const grpc_server *server)
{
    return server->port;
}

struct connection *server_connect(grpc_server *server,
                                  const struct process *client)
{
    struct connection *connection = connection_new(client, server->process);

    connection->kind = CONNECTION_GRPC;
    connection->server = server;
    connection->ends[CLIENT].timeout_ns = UNACKNOWLEDGED_NS;
    listener_announce(server->listener, client->machine);
    return connection;
}

bool server_is_responsive(const grpc_server *server)
{
    return server->state == SERVER_STARTED && server->process->n_pauses == 0;
}

/* ----------------------------------------------------------------- matching */

/* `call` is NULL if none will come. */
static void answer_request(struct method *method, grpc_call *call)
{
    struct request *request = method->requests;

    method->requests = request->next;
    *request->ret_call = call;
    if (call != nullptr) {
        call->cq = request->call_cq;
        *request->ret_deadline =
            deadline_from_ns(call->process, call->exchange->deadline_ns);
        call_read_metadata(call, request->ret_metadata);
        if (request->ret_message != nullptr) {
            *request->ret_message = call_read_message(call);
        }
        if (request->ret_method != nullptr) {
            *request->ret_method =
                grpc_slice_from_copied_string(call->exchange->method);
        }
    }
    queue_post(request->cq, request->tag, call != nullptr);
    free(request);
}

static void match(const grpc_server *server, struct method *method)
{
    bool is_stopping = server->state >= SERVER_STOPPING;
    grpc_call *call;

    while ((call = STAILQ_FIRST(&method->backlog)) != nullptr &&
           (is_stopping || method->requests != nullptr)) {
        STAILQ_REMOVE_HEAD(&method->backlog, in_backlog);
        if (is_stopping || call->is_over) {
            call_abort(call, GRPC_STATUS_UNAVAILABLE);
            exchange_unref(call->exchange);
        } else {
            answer_request(method, call);
        }
    }
    while (is_stopping && method->requests != nullptr) {
        answer_request(method, nullptr);
    }
}

/* The method moves to the front, because most calls are of few methods. */
static struct method *find_method(grpc_server *server, const char *path)
{
    struct method **link = &server->methods;
    struct method *method;

    while (*link != server->unknown && strcmp((*link)->path, path) != 0) {
        link = &(*link)->next;
    }
    method = *link;
    if (method != server->unknown) {
        *link = method->next;
        method->next = server->methods;
        server->methods = method;
    }
    return method;
}

void server_accept(grpc_server *server, grpc_call *call)
{
    struct method *method = find_method(server, call->exchange->method);

    call->exchange->n_references++;
    call_move(call, &call->exchange->connection->ends[SERVER].calls);
    STAILQ_INSERT_TAIL(&method->backlog, call, in_backlog);
    match(server, method);
}

static grpc_call_error add_request(const grpc_server *server,
                                   struct method *method,
                                   struct request wanted)
{
    struct request *request = malloc(sizeof *request);

    assert(request != nullptr);
    queue_expect(wanted.cq);
    *request = wanted;
    request->next = method->requests;
    method->requests = request;
    match(server, method);
    return GRPC_CALL_OK;
}

/* NOLINTBEGIN(readability-function-size): the parameters are given */
grpc_call_error grpc_server_request_registered_call(
    grpc_server *server,
    void *registered_method,
    grpc_call **call,
    gpr_timespec *deadline,
    grpc_metadata_array *request_metadata,
    grpc_byte_buffer **optional_payload,
    grpc_completion_queue *cq_bound_to_call,
    grpc_completion_queue *cq_for_notification,
    void *tag_new)
{
    return add_request(server, registered_method,
                       (struct request){ call, deadline, nullptr,
                                         request_metadata, optional_payload,
                                         cq_bound_to_call, cq_for_notification,
                                         tag_new, nullptr });
}

grpc_call_error grpc_server_request_call(
    grpc_server *server,
    grpc_call **call,
    grpc_call_details *details,
    grpc_metadata_array *request_metadata,
    grpc_completion_queue *cq_bound_to_call,
    grpc_completion_queue *cq_for_notification,
    void *tag_new)
{
    return add_request(
        server, server->unknown,
        (struct request){ call, &details->deadline, &details->method,
                          request_metadata, nullptr, cq_bound_to_call,
                          cq_for_notification, tag_new, nullptr });
}
/* NOLINTEND(readability-function-size) */

void grpc_call_details_init(grpc_call_details *details)
{
    details->method = grpc_empty_slice();
}

void grpc_call_details_destroy(grpc_call_details *details)
{
    grpc_slice_unref(details->method);
}

/* --------------------------------------------------------------- life cycle */

static struct method *add_method(grpc_server *server, char *path)
{
    struct method *method = sim_alloc(sizeof *method);

    method->path = path;
    STAILQ_INIT(&method->backlog);
    method->next = server->methods;
    server->methods = method;
    return method;
}

grpc_server *grpc_server_create(const grpc_channel_args *, void *)
{
    grpc_server *server = sim_alloc(sizeof *server);

    server->process = process_self();
    server->unknown = add_method(server, nullptr);
    server->next = servers[server->process->machine->number % N_BUCKETS];
    servers[server->process->machine->number % N_BUCKETS] = server;
    return server;
}

void *grpc_server_register_method(grpc_server *server,
                                  const char *method,
                                  const char *host,
                                  grpc_server_register_method_payload_handling,
                                  uint32_t flags)
{
    assert(host == nullptr && flags == 0);
    return add_method(server, sim_format("%s", method));
}

void grpc_server_register_completion_queue(grpc_server *,
                                           grpc_completion_queue *,
                                           void *)
{
}

grpc_server_credentials *grpc_insecure_server_credentials_create(void)
{
    static char plain_text;

    return (grpc_server_credentials *)&plain_text;
}

void grpc_server_credentials_release(grpc_server_credentials *)
{
}

int grpc_server_add_http2_port(grpc_server *server,
                               const char *addr,
                               grpc_server_credentials *creds)
{
    int port = (int)strtol(strrchr(addr, ':') + 1, nullptr, 10);

    assert(creds == grpc_insecure_server_credentials_create());
    assert(machine_at(addr) == server->process->machine);
    assert(server_at(server->process->machine, port) == nullptr);
    server->port = port;
    server->listener = listener_new(port);
    return port;
}

void grpc_server_start(grpc_server *server)
{
    server->state = SERVER_STARTED;
    listener_start(server->listener);
}

void server_check_shutdown(grpc_server *server)
{
    if (server->state == SERVER_STOPPING && server->process->is_alive &&
        !connections_have_calls(server)) {
        server->state = SERVER_STOPPED;
        connections_close(server);
        queue_post(server->stopped_cq, server->stopped_tag, true);
    }
}

void grpc_server_shutdown_and_notify(grpc_server *server,
                                     grpc_completion_queue *cq,
                                     void *tag)
{
    queue_expect(cq);
    server->state = SERVER_STOPPING;
    listener_stop(server->listener);
    server->listener = nullptr;
    server->stopped_cq = cq;
    server->stopped_tag = tag;
    for (struct method *m = server->methods; m != nullptr; m = m->next) {
        match(server, m);
    }
    server_check_shutdown(server);
}

void grpc_server_cancel_all_calls(grpc_server *server)
{
    connections_close(server);
}

void grpc_server_destroy(grpc_server *server)
{
    assert(server->state == SERVER_NEW || server->state == SERVER_STOPPED);
    server->state = SERVER_STOPPED;
}

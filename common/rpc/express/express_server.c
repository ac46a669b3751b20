#include "common/rpc/express/express_server.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/rpc/express/express_accept.h"
#include "common/rpc/express/express_connection.h"
#include "common/rpc/express/express_local.h"
#include "common/rpc/express/express_pacing.h"
#include "common/rpc/rpc_server.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

constexpr unsigned TICKETS_MAX = 32;
constexpr int TICKET_MS = 2000;
constexpr int EVENTS_MAX = 32;

/* How often connections are checked while none is in use. */
constexpr int IDLE_CHECK_MS = 2000;

constexpr int TLS_HANDSHAKE_RECORD = 22; /* RFC 8446, 5.1 */

/* The first packet of a client is no larger. */
constexpr unsigned GREETING_SIZE_MAX = 1024;

struct issued {
    struct express_ticket ticket;
    struct rpc_caller_record caller;
    int64_t end_ms; /* the slot is free from then on */
};

struct loop {
    struct express_server *server; /* borrowed */
    struct worker worker;
    bool is_started; /* the descriptors are open */
    int epoll_fd;    /* owned */
    int stop_fd;     /* owned: an eventfd, whose event has no connection */
};

struct express_server {
    LIST_ENTRY(express_server) link;
    struct rpc_server *rpc; /* borrowed */
    bool is_secure;
    bool is_reachable; /* express_accept() has seen its listener */
    bool is_draining;
    int local_fd; /* owned: the first loop polls it; -1: there is none */
    uint8_t local_tag[EXPRESS_LOCAL_TAG_SIZE];
    struct issued issued[TICKETS_MAX];
    LIST_HEAD(, express_connection) connections; /* owned */
    pthread_cond_t emptied;
    unsigned n_accepted;
    unsigned n_loops;
    struct loop loops[];
};

/* accept4(2) has no context, so the list is process-wide. The lock guards all
 * servers, and is taken before that of a connection. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static LIST_HEAD(, express_server) servers;
static bool accepts_locally;

static void accept_local(struct express_server *server);

/* ------------------------------------------------------------------ threads */

/* Check the connections of a thread. Returns when to do so again. */
static int64_t check_connections(const struct loop *loop, int64_t now_ms)
{
    bool must_yield = express_budget_is_tight();
    struct express_connection *connection;
    int64_t next_ms = INT64_MAX;

    LOCK_GUARD(&lock);
    LIST_FOREACH (connection, &loop->server->connections, link) {
        bool is_serving;

        if (connection->epoll_fd != loop->epoll_fd) {
            continue;
        }
        if (must_yield) {
            express_connection_drain(connection);
        }
        is_serving = express_connection_check(connection, now_ms);
        next_ms = MIN(next_ms, now_ms + (is_serving ? EXPRESS_HEARTBEAT_MS
                                                    : IDLE_CHECK_MS));
    }
    return next_ms;
}

/* worker_step */
static int64_t run_loop(void *context)
{
    const struct loop *loop = context;
    struct epoll_event events[EVENTS_MAX];
    int64_t check_ms = INT64_MAX;

    for (;;) {
        int64_t now_ms = clock_mono_ms();
        int n;

        if (now_ms >= check_ms) {
            check_ms = check_connections(loop, now_ms);
        }
        n = epoll_wait(loop->epoll_fd, events, EVENTS_MAX,
                       check_ms != INT64_MAX ? (int)(check_ms - now_ms) : -1);
        if (n > 0) {
            now_ms = clock_mono_ms();
            check_ms = MIN(check_ms, now_ms + EXPRESS_HEARTBEAT_MS);
        }
        for (int i = 0; i < n; i++) {
            if (events[i].data.ptr == nullptr) {
                return WORKER_NO_TIMER;
            }
            if (events[i].data.ptr == loop->server) {
                accept_local(loop->server);
            } else {
                express_connection_serve(events[i].data.ptr);
            }
        }
    }
}

static void close_descriptors(const struct loop *loop)
{
    if (loop->epoll_fd >= 0) {
        (void)close(loop->epoll_fd);
    }
    if (loop->stop_fd >= 0) {
        (void)close(loop->stop_fd);
    }
}

static bool start_loop(struct loop *loop)
{
    struct epoll_event stop = { .events = EPOLLIN };

    assert(!loop->is_started);
    loop->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    loop->stop_fd = eventfd(0, EFD_CLOEXEC);
    loop->is_started =
        epoll_ctl(loop->epoll_fd, EPOLL_CTL_ADD, loop->stop_fd, &stop) == 0 &&
        worker_start(&loop->worker, "rpc-express", run_loop, loop, 0) == 0;
    if (!loop->is_started) {
        close_descriptors(loop);
    }
    return loop->is_started;
}

static void stop_loop(struct loop *loop)
{
    if (loop->is_started) {
        (void)eventfd_write(loop->stop_fd, 1);
        worker_stop(&loop->worker);
        close_descriptors(loop);
    }
}

/* -------------------------------------------------------------- connections */

static void on_ended(struct express_connection *connection)
{
    struct express_server *server = connection->context;

    LOCK_GUARD(&lock);
    LIST_REMOVE(connection, link);
    express_connection_close(connection);
    free(connection);
    (void)pthread_cond_broadcast(&server->emptied);
}

/* Takes over `fd`. */
static void adopt_locked(struct express_server *server,
                         const struct issued *issued,
                         int fd)
{
    struct loop *loop = &server->loops[server->n_accepted++ % server->n_loops];
    struct express_wire *wire = express_wire_new(fd, &issued->ticket, true);
    struct express_connection *connection =
        wire != nullptr && (loop->is_started || start_loop(loop))
            ? malloc(sizeof *connection)
            : nullptr;

    /* Draining would miss this connection, and stopping would wait for it. */
    assert(!server->is_draining);
    if (connection == nullptr) {
        express_wire_free(wire);
        return;
    }
    *connection = (struct express_connection){ .rpc = server->rpc,
                                               .caller = issued->caller,
                                               .wire = wire,
                                               .epoll_fd = loop->epoll_fd,
                                               .ended = on_ended,
                                               .context = server };
    if (express_connection_start(connection) != 0) {
        express_connection_close(connection);
        free(connection);
        return;
    }
    LIST_INSERT_HEAD(&server->connections, connection, link);
}

/* Returns NULL if the ticket is not valid. */
static struct issued *find_issued_locked(struct express_server *server,
                                         const void *name)
{
    int64_t now_ms = clock_mono_ms();

    for (unsigned i = 0; i < TICKETS_MAX && !server->is_draining; i++) {
        struct issued *issued = &server->issued[i];

        if (now_ms < issued->end_ms &&
            memcmp(&issued->ticket.name, name, sizeof issued->ticket.name) ==
                0) {
            return issued;
        }
    }
    return nullptr;
}

/* Takes over `fd`. */
static void redeem_locked(struct express_server *server,
                          const void *name,
                          int fd,
                          bool is_local)
{
    struct issued *issued = find_issued_locked(server, name);

    if (issued == nullptr) {
        (void)close(fd);
        return;
    }
    if (is_local) {
        issued->ticket.has_key = false;
    }
    adopt_locked(server, issued, fd);
    explicit_bzero(issued, sizeof *issued);
}

/* Any local user can send requests, so they are taken without the lock. */
static void accept_local(struct express_server *server)
{
    struct express_local_request request;
    struct express_ticket ticket = { .has_key = false };
    const struct issued *issued;
    int fd;

    if (!express_local_peek(server->local_fd, &request)) {
        return;
    }
    (void)pthread_mutex_lock(&lock);
    issued = find_issued_locked(server, &request.name);
    ticket = issued != nullptr ? issued->ticket : ticket;
    (void)pthread_mutex_unlock(&lock);
    fd = express_local_take(server->local_fd, &request,
                            ticket.has_key ? &ticket : nullptr);
    explicit_bzero(&ticket, sizeof ticket);
    if (fd >= 0) {
        LOCK_GUARD(&lock);
        redeem_locked(server, &request.name, fd, true);
    }
}

void express_accept_locally(bool is_enabled)
{
    LOCK_GUARD(&lock);
    accepts_locally = is_enabled;
}

/* The port has the same offset in both families. */
static struct express_server *find_server_locked(int listener)
{
    struct sockaddr_in6 address = { .sin6_family = AF_UNSPEC };
    struct express_server *server;

    (void)getsockname(listener, (struct sockaddr *)&address,
                      &(socklen_t){ sizeof address });
    if (address.sin6_family != AF_INET && address.sin6_family != AF_INET6) {
        return nullptr;
    }
    LIST_FOREACH (server, &servers, link) {
        if (rpc_server_port(server->rpc) == ntohs(address.sin6_port)) {
            break;
        }
    }
    return server;
}

/* Every client speaks first. With TCP_DEFER_ACCEPT, its first bytes are there
 * when the connection is accepted. The connection that fetches the first ticket
 * sets that option in time. With TLS, the name is somewhere in the ClientHello,
 * and the handshake then shows whether the client has the key. */
bool express_accept(int listener, int fd)
{
    uint8_t greeting[GREETING_SIZE_MAX];
    struct express_server *server;
    const uint8_t *name;
    ssize_t size;

    LOCK_GUARD(&lock);
    server =
        express_budget_is_enabled() ? find_server_locked(listener) : nullptr;
    if (server == nullptr) {
        return false;
    }
    server->is_reachable = setsockopt(listener, IPPROTO_TCP, TCP_DEFER_ACCEPT,
                                      &(int){ 1 }, sizeof(int)) == 0;
    express_pacing_listen(listener);
    express_pacing_accept(fd);
    size = recv(fd, greeting, sizeof greeting, MSG_PEEK | MSG_DONTWAIT);
    if (size < (ssize_t)sizeof(struct express_name)) {
        return false;
    }
    /* Plain gRPC may carry any bytes, such as those of a file. */
    if (greeting[0] != TLS_HANDSHAKE_RECORD) {
        size = sizeof(struct express_name);
    }
    name = memmem(greeting, (size_t)size, EXPRESS_MAGIC, strlen(EXPRESS_MAGIC));
    if (name == nullptr ||
        greeting + size - name < (ssize_t)sizeof(struct express_name)) {
        return false;
    }
    redeem_locked(server, name, fd, false);
    return true;
}

/* ------------------------------------------------------------------ tickets */

static bool is_same_caller(const struct rpc_caller_record *a,
                           const struct rpc_caller_record *b)
{
    return !a->is_authenticated ||
           (a->role.kind == b->role.kind && a->role.id == b->role.id &&
            strcmp(a->role.name, b->role.name) == 0);
}

/* A caller may have as many connections as are left for others, so that none
 * can take them all. Tickets count as connections. */
static bool has_room_locked(const struct express_server *server,
                            const struct rpc_caller_record *caller,
                            int64_t now_ms)
{
    const struct express_connection *connection;
    unsigned n_issued = 0;
    unsigned n_own = 0;
    unsigned n_own_issued = 0;

    LIST_FOREACH (connection, &server->connections, link) {
        n_own += is_same_caller(&connection->caller, caller);
    }
    for (unsigned i = 0; i < TICKETS_MAX; i++) {
        if (now_ms < server->issued[i].end_ms) {
            n_issued++;
            n_own_issued += is_same_caller(&server->issued[i].caller, caller);
        }
    }
    return n_own_issued + n_issued < TICKETS_MAX &&
           n_own + n_own_issued + n_issued < express_budget_left();
}

/* Begin the ticket's id with the tag of the local socket. The first such id,
 * which is random, gives the socket its tag before anybody else knows it. */
static void offer_local_locked(struct express_server *server, uint8_t *id)
{
    struct epoll_event event = { EPOLLIN, { .ptr = server } };
    struct loop *loop = server->loops;
    int fd;

    if (server->local_fd >= 0) {
        memcpy(id, server->local_tag, sizeof server->local_tag);
        return;
    }
    fd = loop->is_started || start_loop(loop)
             ? express_local_listen(id, (uint16_t)rpc_server_port(server->rpc))
             : -1;
    if (fd < 0) {
        return;
    }
    server->local_fd = fd;
    memcpy(server->local_tag, id, sizeof server->local_tag);
    if (epoll_ctl(loop->epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0) {
        (void)close(fd);
        server->local_fd = -1;
    }
}

int express_server_issue(struct express_server *server,
                         const struct rpc_caller_record *caller,
                         struct express_ticket *ret_ticket)
{
    int64_t now_ms = clock_mono_ms();
    struct issued *issued = server->issued;

    LOCK_GUARD(&lock);
    if (!server->is_reachable || !express_budget_is_enabled() ||
        (server->is_secure && !caller->is_authenticated)) {
        return -ENOSYS;
    }
    if (server->is_draining || !has_room_locked(server, caller, now_ms) ||
        getrandom(ret_ticket, sizeof *ret_ticket, GRND_NONBLOCK) !=
            (ssize_t)sizeof *ret_ticket) {
        return -EAGAIN;
    }
    while (now_ms < issued->end_ms) {
        issued++;
        assert(issued < server->issued + TICKETS_MAX);
    }
    memcpy(ret_ticket->name.magic, EXPRESS_MAGIC,
           sizeof ret_ticket->name.magic);
    ret_ticket->has_key = server->is_secure ? 1 | psk_stream_ciphers() : 0;
    if (server->is_secure && accepts_locally) {
        offer_local_locked(server, ret_ticket->name.id);
    }
    *issued = (struct issued){ *ret_ticket, *caller, now_ms + TICKET_MS };
    return 0;
}

/* --------------------------------------------------------------- life cycle */

int express_server_new(struct rpc_server *rpc,
                       unsigned n_threads,
                       bool is_secure,
                       struct express_server **ret_server)
{
    struct express_server *server =
        calloc(1, sizeof *server + n_threads * sizeof *server->loops);

    assert(n_threads > 0);
    if (server == nullptr) {
        return -ENOMEM;
    }
    server->rpc = rpc;
    server->is_secure = is_secure;
    server->local_fd = -1;
    server->n_loops = n_threads;
    for (unsigned i = 0; i < n_threads; i++) {
        server->loops[i].server = server;
    }
    clock_cond_init(&server->emptied);
    LOCK_GUARD(&lock);
    LIST_INSERT_HEAD(&servers, server, link);
    *ret_server = server;
    return 0;
}

void express_server_drain(struct express_server *server)
{
    struct express_connection *connection;

    if (server == nullptr) {
        return;
    }
    LOCK_GUARD(&lock);
    server->is_draining = true;
    LIST_FOREACH (connection, &server->connections, link) {
        express_connection_drain(connection);
    }
}

static void await_empty_locked(struct express_server *server,
                               int64_t deadline_ms)
{
    while (!LIST_EMPTY(&server->connections) &&
           clock_cond_wait(&server->emptied, &lock, deadline_ms)) {
    }
}

void express_server_stop(struct express_server *server, int64_t deadline_ms)
{
    struct express_connection *connection;

    if (server == nullptr) {
        return;
    }
    LOCK_GUARD(&lock);
    assert(server->is_draining);
    await_empty_locked(server, deadline_ms);
    LIST_FOREACH (connection, &server->connections, link) {
        express_wire_break(connection->wire, EXPRESS_CLOSED);
    }
    await_empty_locked(server, INT64_MAX);
}

void express_server_free(struct express_server *server)
{
    if (server == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&lock);
    assert(LIST_EMPTY(&server->connections));
    LIST_REMOVE(server, link);
    (void)pthread_mutex_unlock(&lock);
    for (unsigned i = 0; i < server->n_loops; i++) {
        stop_loop(&server->loops[i]);
    }
    if (server->local_fd >= 0) {
        (void)close(server->local_fd);
    }
    (void)pthread_cond_destroy(&server->emptied);
    explicit_bzero(server->issued, sizeof server->issued);
    free(server);
}

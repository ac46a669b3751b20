#include "common/rpc/express/express_server.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/rpc/express/express_accept.h"
#include "common/rpc/express/express_connection.h"
#include "common/rpc/rpc_server.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

#define TICKETS_MAX 32u
#define TICKET_MS   2000
#define EVENTS_MAX  32

struct issued {
    struct express_ticket ticket;
    struct rpc_caller_record caller;
    int64_t end_ms; /* the slot is free from then on */
};

struct loop {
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

/* ------------------------------------------------------------------ threads */

/* worker_step */
static int64_t run_loop(void *context)
{
    const struct loop *loop = context;
    struct epoll_event events[EVENTS_MAX];

    for (;;) {
        int n = epoll_wait(loop->epoll_fd, events, EVENTS_MAX, -1);

        for (int i = 0; i < n; i++) {
            if (events[i].data.ptr == NULL) {
                return WORKER_NO_TIMER;
            }
            express_connection_serve(events[i].data.ptr);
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
        wire != NULL && (loop->is_started || start_loop(loop))
            ? malloc(sizeof *connection)
            : NULL;

    /* Draining would miss this connection, and stopping would wait for it. */
    assert(!server->is_draining);
    if (connection == NULL) {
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

/* Takes over `fd`. */
static void redeem_locked(struct express_server *server,
                          const struct express_preamble *preamble,
                          int fd)
{
    int64_t now_ms = clock_mono_ms();

    for (unsigned i = 0; i < TICKETS_MAX && !server->is_draining; i++) {
        struct issued *issued = &server->issued[i];

        if (now_ms < issued->end_ms &&
            memcmp(&issued->ticket.preamble, preamble, sizeof *preamble) == 0) {
            adopt_locked(server, issued, fd);
            explicit_bzero(issued, sizeof *issued);
            return;
        }
    }
    (void)close(fd);
}

/* The port has the same offset in both families. */
static struct express_server *find_server_locked(int listener)
{
    struct sockaddr_in6 address = { .sin6_family = AF_UNSPEC };
    struct express_server *server;

    (void)getsockname(listener, (struct sockaddr *)&address,
                      &(socklen_t){ sizeof address });
    if (address.sin6_family != AF_INET && address.sin6_family != AF_INET6) {
        return NULL;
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
 * sets that option in time. */
bool express_accept(int listener, int fd)
{
    struct express_preamble preamble;
    const ssize_t size = sizeof preamble;
    struct express_server *server;

    LOCK_GUARD(&lock);
    server = find_server_locked(listener);
    if (server == NULL) {
        return false;
    }
    server->is_reachable = setsockopt(listener, IPPROTO_TCP, TCP_DEFER_ACCEPT,
                                      &(int){ 1 }, sizeof(int)) == 0;
    if (recv(fd, &preamble, sizeof preamble, MSG_PEEK | MSG_DONTWAIT) != size ||
        memcmp(preamble.magic, EXPRESS_MAGIC, sizeof preamble.magic) != 0 ||
        recv(fd, &preamble, sizeof preamble, MSG_DONTWAIT) != size) {
        return false;
    }
    redeem_locked(server, &preamble, fd);
    return true;
}

int express_server_issue(struct express_server *server,
                         const struct rpc_caller_record *caller,
                         struct express_ticket *ret_ticket)
{
    int64_t now_ms = clock_mono_ms();
    unsigned i = 0;

    LOCK_GUARD(&lock);
    if (!server->is_reachable ||
        (server->is_secure && !caller->is_authenticated)) {
        return -ENOSYS;
    }
    while (i < TICKETS_MAX && now_ms < server->issued[i].end_ms) {
        i++;
    }
    if (i == TICKETS_MAX || server->is_draining ||
        !express_wire_is_affordable() ||
        getrandom(ret_ticket, sizeof *ret_ticket, GRND_NONBLOCK) !=
            (ssize_t)sizeof *ret_ticket) {
        return -EAGAIN;
    }
    memcpy(ret_ticket->preamble.magic, EXPRESS_MAGIC,
           sizeof ret_ticket->preamble.magic);
    ret_ticket->has_keys = server->is_secure;
    server->issued[i] =
        (struct issued){ *ret_ticket, *caller, now_ms + TICKET_MS };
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
    if (server == NULL) {
        return -ENOMEM;
    }
    server->rpc = rpc;
    server->is_secure = is_secure;
    server->n_loops = n_threads;
    clock_cond_init(&server->emptied);
    LOCK_GUARD(&lock);
    LIST_INSERT_HEAD(&servers, server, link);
    *ret_server = server;
    return 0;
}

void express_server_drain(struct express_server *server)
{
    struct express_connection *connection;

    if (server == NULL) {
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

    if (server == NULL) {
        return;
    }
    LOCK_GUARD(&lock);
    assert(server->is_draining);
    await_empty_locked(server, deadline_ms);
    LIST_FOREACH (connection, &server->connections, link) {
        express_wire_break(connection->wire);
    }
    await_empty_locked(server, INT64_MAX);
}

void express_server_free(struct express_server *server)
{
    if (server == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&lock);
    assert(LIST_EMPTY(&server->connections));
    LIST_REMOVE(server, link);
    (void)pthread_mutex_unlock(&lock);
    for (unsigned i = 0; i < server->n_loops; i++) {
        stop_loop(&server->loops[i]);
    }
    (void)pthread_cond_destroy(&server->emptied);
    free(server);
}

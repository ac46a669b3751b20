/* The listening socket of a server. gRPC accepts each connection with the
 * accept4(2) of the program, which keeps the express connections for itself.
 *
 * With the choice `net.express`, a thread of the server's process plays that
 * part of gRPC. It ignores the sockets that it gets, because the simulated gRPC
 * needs none: a connection of gRPC is represented by a socket without a peer.
 * In the other seeds accept4() is never called, so the server issues no ticket
 * for an express connection. */
#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "tests/sim/cluster/net/tcp.h"
#include "tests/sim/cluster/os/replace.h"
#include "tests/sim/cluster/run/report.h"

/* With TCP_DEFER_ACCEPT, a connection without input is held back this long. */
constexpr int64_t DEFERRED_NS = SECOND;

struct pending {
    struct tcp *tcp;  /* owned */
    int64_t ready_ns; /* from then on it can be accepted without input */
    TAILQ_ENTRY(pending) link;
};

struct listener {
    struct pollable pollable;
    int port;
    bool accepts; /* it has a thread */
    bool defers;
    bool is_stopping;
    TAILQ_HEAD(, pending) backlog; /* owned; the oldest first */
    struct wait_queue changed;
};

REPLACE(getsockname);
REPLACE(syscall);

static const struct pollable_type listener_type = { nullptr, nullptr };

static void fill_address(const struct machine *machine,
                         int port,
                         void *ret_address,
                         socklen_t *size)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET,
        .sin_port = htons((uint16_t)port),
        .sin_addr = { inet_addr(machine->address) },
    };

    assert(*size >= sizeof address);
    memcpy(ret_address, &address, sizeof address);
    *size = sizeof address;
}

/* -------------------------------------------------------------- the backlog */

void listener_add(struct listener *listener, struct tcp *tcp)
{
    struct pending *pending;

    if (!listener->accepts) {
        tcp_ignore(tcp);
        return;
    }
    pending = sim_alloc(sizeof *pending);
    pending->tcp = tcp;
    pending->ready_ns = now_ns() + (listener->defers ? DEFERRED_NS : 0);
    tcp->pollable.poller = &listener->changed;
    TAILQ_INSERT_TAIL(&listener->backlog, pending, link);
    thread_wake_all(&listener->changed);
}

void listener_announce(struct listener *listener, const struct machine *from)
{
    if (listener->accepts) {
        struct tcp *tcp = tcp_new(listener->pollable.process);

        tcp->target = from;
        listener_add(listener, tcp);
    }
}

static struct pending *find_ready(const struct listener *listener)
{
    struct pending *pending;

    TAILQ_FOREACH (pending, &listener->backlog, link) {
        if (now_ns() >= pending->ready_ns ||
            (tcp_type.events(&pending->tcp->pollable) & POLLIN) != 0) {
            break;
        }
    }
    return pending;
}

static struct tcp *take(struct listener *listener, struct pending *pending)
{
    struct tcp *tcp = pending->tcp;

    TAILQ_REMOVE(&listener->backlog, pending, link);
    free(pending);
    tcp->pollable.poller = nullptr;
    return tcp;
}

/* ------------------------------------------------------ the product's calls */

/* The program replaces accept4(2), so it makes that system call directly. */
long sim_syscall(long number, ...)
{
    struct listener *listener;
    struct pending *pending;
    const struct tcp *tcp;
    void *ret_address;
    socklen_t *size;
    va_list args;

    assert(number == SYS_accept4);
    va_start(args, number);
    listener = pollable_get(va_arg(args, int), &listener_type);
    ret_address = va_arg(args, void *);
    size = va_arg(args, socklen_t *);
    va_end(args);
    pending = find_ready(listener);
    if (pending == nullptr) {
        errno = EAGAIN;
        return -1;
    }
    tcp = take(listener, pending);
    fill_address(tcp->target, 0, ret_address, size);
    return tcp->pollable.fd;
}

int sim_getsockname(int fd, __SOCKADDR_ARG ret_address, socklen_t *size)
{
    const struct listener *listener = pollable_get(fd, &listener_type);

    fill_address(listener->pollable.process->machine, listener->port,
                 ret_address.__sockaddr__, size);
    return 0;
}

void listener_defer(int fd, bool defers)
{
    struct listener *listener = pollable_get(fd, &listener_type);

    listener->defers = defers;
}

/* --------------------------------------------------------------- life cycle */

static void accept_one(const struct listener *listener)
{
    void *symbol = process_symbol(listener->pollable.process, "accept4");
    int (*accept_in_image)(int, struct sockaddr *, socklen_t *, int);
    int fd;

    memcpy(&accept_in_image, &symbol, sizeof symbol);
    fd =
        accept_in_image(listener->pollable.fd, nullptr, nullptr, SOCK_NONBLOCK);
    if (fd >= 0) {
        tcp_ignore(pollable_get(fd, &tcp_type));
    }
}

static void close_listener(struct listener *listener)
{
    struct pending *next;

    for (struct pending *pending = TAILQ_FIRST(&listener->backlog);
         pending != nullptr; pending = next) {
        next = TAILQ_NEXT(pending, link);
        pollable_free(&take(listener, pending)->pollable);
    }
    pollable_free(&listener->pollable);
}

static void run(void *context)
{
    struct listener *listener = context;

    while (!listener->is_stopping) {
        const struct pending *oldest = TAILQ_FIRST(&listener->backlog);

        if (find_ready(listener) != nullptr) {
            accept_one(listener);
        } else {
            (void)thread_wait(&listener->changed,
                              oldest != nullptr ? oldest->ready_ns : NEVER);
        }
    }
    close_listener(listener);
}

struct listener *listener_new(int port)
{
    struct listener *listener =
        pollable_new(&listener_type, sizeof *listener, process_self());

    listener->port = port;
    listener->accepts = network_has_express();
    TAILQ_INIT(&listener->backlog);
    return listener;
}

void listener_start(struct listener *listener)
{
    if (listener->accepts) {
        (void)thread_start(process_self(), "accept", run, listener);
    }
}

void listener_stop(struct listener *listener)
{
    listener->is_stopping = true;
    thread_wake_all(&listener->changed);
}

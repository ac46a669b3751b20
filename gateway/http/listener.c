#include "gateway/http/listener.h"

#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <unistd.h>

#include "common/rpc/express/express_pacing.h"
#include "common/rpc_address.h"

/* The pause after a failure to accept, such as for lack of descriptors. */
constexpr int RETRY_MS = 50;

union address {
    struct sockaddr_storage storage;
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

/* A worker_step. */
static int64_t accept_one(void *context)
{
    struct listener *listener = context;
    struct pollfd pending = { .fd = listener->fd, .events = POLLIN };
    union address peer;
    socklen_t size = sizeof peer;
    int fd;

    (void)poll(&pending, 1, -1);
    if (!connection_set_wait_for_room(listener->connections)) {
        return WORKER_NO_TIMER;
    }
    fd = accept4(listener->fd, &peer.any, &size, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd < 0) {
        return errno == EAGAIN || errno == ECONNABORTED ? 0 : RETRY_MS;
    }
    express_pacing_accept(fd);
    listener->on_accept(listener->context, fd, &peer.any, size);
    connection_set_wait_for_arrival(listener->connections);
    return 0;
}

/* Returns the port, or 0 on failure. */
static int bind_and_listen(int fd, union address *address)
{
    const int on = 1;
    bool is_v6 = address->any.sa_family == AF_INET6;
    socklen_t size = is_v6 ? sizeof address->v6 : sizeof address->v4;

    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        bind(fd, &address->any, size) != 0 || listen(fd, SOMAXCONN) != 0 ||
        getsockname(fd, &address->any, &size) != 0) {
        return 0;
    }
    return ntohs(is_v6 ? address->v6.sin6_port : address->v4.sin_port);
}

int listener_start(struct listener *listener,
                   const char *address,
                   struct errmsg *msg)
{
    union address local;
    int rc = rpc_address_resolve(address, &local.storage, msg);

    if (rc != 0) {
        return rc;
    }
    listener->fd = socket(local.any.sa_family,
                          SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (listener->fd < 0) {
        return rpc_address_diagnose(address, msg);
    }
    listener->port = bind_and_listen(listener->fd, &local);
    if (listener->port == 0) {
        (void)close(listener->fd);
        return rpc_address_diagnose(address, msg);
    }
    express_pacing_listen(listener->fd);
    rc = worker_start(&listener->acceptor, "http-accept", accept_one, listener,
                      0);
    if (rc != 0) {
        errmsg_set(msg, "cannot start a thread: %s", err_text(rc));
    }
    return rc;
}

void listener_stop(struct listener *listener)
{
    if (listener->port != 0) {
        (void)shutdown(listener->fd, SHUT_RDWR); /* ends the poll(2) */
        worker_stop(&listener->acceptor);
        (void)close(listener->fd);
        listener->port = 0;
    }
}

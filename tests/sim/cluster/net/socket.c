/* The calls of the C library on TCP sockets, none of which blocks. Lower
 * descriptors are the socket between the processes of an upgrade. */
#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <ifaddrs.h>
#include <linux/sockios.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "tests/sim/cluster/mount/hooks.h"
#include "tests/sim/cluster/net/tcp.h"
#include "tests/sim/cluster/os/replace.h"

REPLACE(socket);
REPLACE(setsockopt);
REPLACE(getsockopt);
REPLACE(getpeername);
REPLACE(connect);
REPLACE(shutdown);
REPLACE(send);
REPLACE(sendmsg);
REPLACE(recv);
REPLACE(ioctl);
REPLACE(getaddrinfo);
REPLACE(getifaddrs);

static struct tcp *find(int fd)
{
    return pollable_get(fd, &tcp_type);
}

static ssize_t finish(ssize_t rc, enum point point)
{
    thread_point(point);
    if (rc < 0) {
        errno = (int)-rc;
        return -1;
    }
    return rc;
}

int sim_socket(int domain, int type, int protocol)
{
    assert(domain == AF_INET && (type & SOCK_NONBLOCK) != 0 && protocol == 0);
    return tcp_new(process_self())->pollable.fd;
}

/* The product asks only whether the peer is on loopback, which none is. */
int sim_getpeername(int fd, __SOCKADDR_ARG ret_address, socklen_t *size)
{
    const struct sockaddr_in other = { .sin_family = AF_INET };

    assert(*size >= sizeof other);
    (void)find(fd);
    memcpy(ret_address.__sockaddr__, &other, sizeof other);
    *size = sizeof other;
    return 0;
}

/* Other options have no effect. */
int sim_setsockopt(int fd, int level, int name, const void *value, socklen_t n)
{
    int number = n == sizeof number ? *(const int *)value : 0;
    struct tcp *tcp;

    if (level == IPPROTO_TCP && name == TCP_DEFER_ACCEPT) {
        listener_defer(fd, number > 0);
        return 0;
    }
    if (level == IPPROTO_TCP && name == TCP_CONGESTION) {
        return 0;
    }
    tcp = find(fd);
    if (level == IPPROTO_TCP && name == TCP_USER_TIMEOUT) {
        tcp->timeout_ns = number > 0 ? number * MILLISECOND : NEVER;
    } else if (level == IPPROTO_TCP && name == TCP_KEEPIDLE) {
        tcp->idle_ns = number * SECOND;
    } else if (level == SOL_SOCKET && name == SO_KEEPALIVE) {
        tcp->keeps_alive = number != 0;
    }
    tcp_apply_options(tcp);
    return 0;
}

int sim_getsockopt(int fd, int level, int name, void *ret_value, socklen_t *n)
{
    const struct tcp *tcp;

    if (fd < SOCKET_FD_MIN) {
        errno = ENOTSOCK;
        return -1;
    }
    assert(level == IPPROTO_TCP && name == TCP_INFO);
    tcp = find(fd);
    *(struct tcp_info *)ret_value = (struct tcp_info){
        .tcpi_state = (uint8_t)tcp->state,
        .tcpi_rtt = (uint32_t)(tcp->round_trip_ns / MICROSECOND),
        .tcpi_total_retrans = tcp->end != nullptr ? tcp->end->n_retransmits : 0,
    };
    *n = sizeof(struct tcp_info);
    return 0;
}

int sim_connect(int fd, __CONST_SOCKADDR_ARG any, socklen_t size)
{
    const struct sockaddr_in *address = any.__sockaddr_in__;
    struct tcp *tcp = find(fd);

    assert(size >= sizeof *address);
    tcp->target = machine_at(inet_ntoa(address->sin_addr));
    tcp->port = ntohs(address->sin_port);
    tcp_connect(tcp);
    errno = EINPROGRESS;
    return -1;
}

int sim_shutdown(int fd, int how)
{
    assert(how == SHUT_RDWR);
    thread_point(POINT_LOCK);
    tcp_shut_down(find(fd));
    return (int)finish(0, POINT_LOCK);
}

static ssize_t send_parts(int fd, const struct iovec *parts, size_t n_parts)
{
    /* Raft's heartbeats would use up the points at which to stop. */
    enum point point = find(fd)->is_stream ? POINT_LOCK : POINT_SEND;

    thread_point(point);
    return finish(tcp_send(find(fd), parts, n_parts), point);
}

ssize_t sim_send(int fd, const void *bytes, size_t size, int flags)
{
    if (fd < SOCKET_FD_MIN) {
        return fusefs_send(bytes, size);
    }
    assert((flags & MSG_NOSIGNAL) != 0);
    return send_parts(fd, &(struct iovec){ (void *)(uintptr_t)bytes, size }, 1);
}

ssize_t sim_sendmsg(int fd, const struct msghdr *message, int flags)
{
    assert((flags & MSG_NOSIGNAL) != 0 && message->msg_controllen == 0);
    return send_parts(fd, message->msg_iov, message->msg_iovlen);
}

ssize_t sim_recv(int fd, void *ret_bytes, size_t size, int flags)
{
    if (fd < SOCKET_FD_MIN) {
        assert(fd >= 0 && flags == 0);
        return fusefs_receive(ret_bytes, size);
    }
    return finish(
        tcp_receive(find(fd), ret_bytes, size, (flags & MSG_PEEK) != 0),
        POINT_LOCK);
}

int sim_ioctl(int fd, unsigned long request, ...)
{
    va_list args;

    if (fd < SOCKET_FD_MIN) {
        errno = ENOTTY;
        return -1;
    }
    assert(request == SIOCOUTQ || request == SIOCOUTQNSD);
    va_start(args, request);
    *va_arg(args, int *) =
        request == SIOCOUTQ ? (int)tcp_count_unacknowledged(find(fd)) : 0;
    va_end(args);
    return 0;
}

/* There is no name service. */
int sim_getaddrinfo(const char *host,
                    const char *service,
                    const struct addrinfo *hints,
                    struct addrinfo **ret_list)
{
    struct addrinfo numeric = *hints;

    numeric.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
    return getaddrinfo(host, service, &numeric, ret_list);
}

/* A machine has no second address for the caller to find. */
int sim_getifaddrs(struct ifaddrs **)
{
    errno = ENOSYS;
    return -1;
}

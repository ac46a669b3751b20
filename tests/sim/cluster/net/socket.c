/* The bare TCP sockets with which the product examines a path. They only send,
 * and ask whether the one packet in flight has been acknowledged. */
#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <ifaddrs.h>
#include <linux/sockios.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "tests/sim/cluster/mount/hooks.h"
#include "tests/sim/cluster/net/transport.h"
#include "tests/sim/cluster/os/replace.h"

#define SOCKETS_MAX 65536

struct socket {
    const struct process *process; /* borrowed; NULL: it is closed */
    const struct machine *target;  /* borrowed */
    int port;
    struct tcp_info info;
    size_t size; /* of the packet in flight; 0: there is none */
    int64_t sent_ns;
    int64_t round_trip_ns; /* NEVER: the packet is lost */
};

REPLACE(socket);
REPLACE(setsockopt);
REPLACE(getsockopt);
REPLACE(connect);
REPLACE(send);
REPLACE(ioctl);
REPLACE(getaddrinfo);
REPLACE(getifaddrs);

static struct socket sockets[SOCKETS_MAX];

static struct socket *find(int fd)
{
    assert(fd >= SOCKET_FD_MIN && fd < SOCKET_FD_MIN + SOCKETS_MAX);
    assert(sockets[fd - SOCKET_FD_MIN].process == process_self());
    return &sockets[fd - SOCKET_FD_MIN];
}

static void transmit(struct socket *socket, size_t size)
{
    socket->size = size;
    socket->sent_ns = now_ns();
    socket->round_trip_ns =
        network_round_trip_ns(socket->process->machine, socket->target, size);
}

static void catch_up(struct socket *socket)
{
    int64_t waited_ns = now_ns() - socket->sent_ns;

    if (socket->size > 0 && waited_ns >= socket->round_trip_ns) {
        socket->size = 0;
        socket->info.tcpi_rtt = (uint32_t)(socket->round_trip_ns / MICROSECOND);
        socket->info.tcpi_state =
            server_at(socket->target, socket->port) != NULL ? TCP_ESTABLISHED
                                                            : TCP_CLOSE;
    } else if (socket->round_trip_ns == NEVER && waited_ns >= RETRANSMIT_NS) {
        socket->info.tcpi_total_retrans++;
        transmit(socket, socket->size);
    }
}

int sim_socket(int domain, int type, int protocol)
{
    int i = 0;

    assert(domain == AF_INET && (type & SOCK_NONBLOCK) != 0 && protocol == 0);
    while (sockets[i].process != NULL && sockets[i].process->is_alive) {
        i++;
        assert(i < SOCKETS_MAX);
    }
    sockets[i] = (struct socket){ .process = process_self() };
    return SOCKET_FD_MIN + i;
}

int socket_close(int fd)
{
    find(fd)->process = NULL;
    return 0;
}

int sim_setsockopt(int fd, int level, int name, const void *value, socklen_t n)
{
    (void)find(fd), (void)level, (void)name, (void)value, (void)n;
    return 0;
}

int sim_getsockopt(int fd, int level, int name, void *ret_value, socklen_t *n)
{
    if (fd < SOCKET_FD_MIN) {
        errno = ENOTSOCK;
        return -1;
    }
    assert(level == IPPROTO_TCP && name == TCP_INFO);
    catch_up(find(fd));
    *(struct tcp_info *)ret_value = find(fd)->info;
    *n = sizeof(struct tcp_info);
    return 0;
}

int sim_connect(int fd, __CONST_SOCKADDR_ARG any, socklen_t size)
{
    const struct sockaddr_in *address = any.__sockaddr_in__;
    struct socket *socket = find(fd);

    assert(size == sizeof *address);
    socket->target = machine_at(inet_ntoa(address->sin_addr));
    socket->port = ntohs(address->sin_port);
    socket->info.tcpi_state = TCP_SYN_SENT;
    transmit(socket, 1);
    errno = EINPROGRESS;
    return -1;
}

ssize_t sim_send(int fd, const void *bytes, size_t size, int flags)
{
    (void)flags;
    if (fd < SOCKET_FD_MIN) {
        return fusefs_send(bytes, size);
    }
    transmit(find(fd), size);
    return (ssize_t)size;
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
    *va_arg(args, int *) = request == SIOCOUTQ ? (int)find(fd)->size : 0;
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
int sim_getifaddrs(struct ifaddrs **ret_interfaces)
{
    (void)ret_interfaces;
    errno = ENOSYS;
    return -1;
}

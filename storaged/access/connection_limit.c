/* Nothing notifies this module when a connection is closed. A connection is
 * recorded by its descriptor and the inode of its socket, and is known to be
 * closed when the two no longer match. That is checked only when a new
 * connection would be refused. */
#include "storaged/access/connection_limit.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/rpc/express/express_accept.h"
#include "common/rpc/grpc/rpc_accept.h"

constexpr int LOG_PERIOD_MS = 1000;

/* TCP probes a connection after IDLE_S, and closes it if a probe or data stays
 * unacknowledged for REPLY_S. */
constexpr int IDLE_S = 60;
constexpr int REPLY_S = 5;

struct connection {
    struct in6_addr host; /* IPv4 is mapped; 0: not an IP address */
    ino_t inode;          /* of the socket */
    int fd;               /* borrowed */
};

/* The state is process-wide, like the descriptors. The lock guards all of it.
 */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct connection connections[CONNECTION_LIMIT_TOTAL];
static size_t n_connections;
static int64_t next_sweep_ms;
static int reserved_fd = -1; /* owned: closed to make room at EMFILE */

/* ----------------------------------------------------------------- counting */

/* Returns 0 if `fd` is not a socket. */
static ino_t inode_of(int fd)
{
    struct stat status;

    return fstat(fd, &status) == 0 && S_ISSOCK(status.st_mode) ? status.st_ino
                                                               : 0;
}

static struct in6_addr host_of(const struct sockaddr_storage *address)
{
    struct in6_addr host = IN6ADDR_ANY_INIT;
    struct sockaddr_in6 v6;
    struct sockaddr_in v4;

    if (address->ss_family == AF_INET6) {
        memcpy(&v6, address, sizeof v6);
        host = v6.sin6_addr;
    } else if (address->ss_family == AF_INET) {
        memcpy(&v4, address, sizeof v4);
        host.s6_addr32[2] = htonl(0xffff);
        host.s6_addr32[3] = v4.sin_addr.s_addr;
    }
    return host;
}

/* Drop the connection that had `new_fd` before and, if `is_thorough`, all
 * closed connections. */
static void sweep_locked(int new_fd, bool is_thorough)
{
    for (size_t i = n_connections; i > 0; i--) {
        struct connection *old = &connections[i - 1];

        if (old->fd == new_fd ||
            (is_thorough && inode_of(old->fd) != old->inode)) {
            *old = connections[--n_connections];
        }
    }
}

/* Return the limit that another connection from `host` would exceed, or NULL.
 */
static const char *check_limits_locked(const struct in6_addr *host)
{
    struct rlimit limit = { .rlim_cur = RLIM_INFINITY };
    size_t n_of_host = 0;

    (void)getrlimit(RLIMIT_NOFILE, &limit);
    for (size_t i = 0; i < n_connections; i++) {
        n_of_host += memcmp(connections[i].host.s6_addr, host->s6_addr,
                            sizeof *host) == 0;
    }
    if (n_of_host >= MIN(limit.rlim_cur / 4, CONNECTION_LIMIT_PER_HOST)) {
        return "too many connections from this address";
    }
    if (n_connections >= MIN(limit.rlim_cur / 2, CONNECTION_LIMIT_TOTAL)) {
        return "too many connections in total";
    }
    return nullptr;
}

/* Count a new connection and return NULL, or return the reason to refuse it. */
static const char *admit_locked(int fd, const struct sockaddr_storage *address)
{
    const struct connection connection = { host_of(address), inode_of(fd), fd };
    const char *why;

    sweep_locked(fd, false);
    why = check_limits_locked(&connection.host);
    if (why != nullptr && clock_mono_ms() >= next_sweep_ms) {
        sweep_locked(fd, true);
        next_sweep_ms = clock_mono_ms() + CONNECTION_LIMIT_SWEEP_MS;
        why = check_limits_locked(&connection.host);
    }
    if (why == nullptr) {
        connections[n_connections++] = connection;
    }
    return why;
}

/* ---------------------------------------------------------------- accepting */

/* The other end of a connection. */
struct caller {
    struct sockaddr_storage address;
    socklen_t size; /* used bytes of `address` */
};

static int raw_accept(int listener, int flags, struct caller *ret_caller)
{
    *ret_caller = (struct caller){ .size = sizeof ret_caller->address };
    return rpc_accept_raw(listener, (struct sockaddr *)&ret_caller->address,
                          &ret_caller->size, flags);
}

static void refuse(int fd, const struct caller *caller, const char *why)
{
    static struct log_limit limit;
    const struct in6_addr host = host_of(&caller->address);
    bool is_v4 = IN6_IS_ADDR_V4MAPPED(&host);
    char from[INET6_ADDRSTRLEN] = "";
    uint64_t n_more;

    (void)close(fd);
    if (log_limit_allow(&limit, LOG_PERIOD_MS, &n_more) != 0) {
        (void)inet_ntop(is_v4 ? AF_INET : AF_INET6,
                        &host.s6_addr32[is_v4 ? 3 : 0], from, sizeof from);
        log_warn("audit refused=connection from=%s reason=\"%s\" more=%" PRIu64,
                 from, why, n_more);
    }
}

static void reserve_fd_locked(void)
{
    if (reserved_fd < 0) {
        reserved_fd = eventfd(0, EFD_CLOEXEC);
    }
}

/* When the process is out of descriptors, the reserved one is used to accept
 * and close connections. Otherwise the queue would fill up and never wake an
 * edge-triggered poller again. Errors: -ECONNABORTED a connection was refused,
 * or is an express one; those of accept4(2) */
static int accept_one_locked(int listener, int flags, struct caller *ret_caller)
{
    int fd = raw_accept(listener, flags, ret_caller);
    const char *why = nullptr;

    if (fd >= 0 && express_accept(listener, fd)) {
        fd = -ECONNABORTED;
    } else if (fd >= 0) {
        why = admit_locked(fd, &ret_caller->address);
    } else if (fd == -EMFILE && reserved_fd >= 0) {
        (void)close(reserved_fd);
        reserved_fd = -1;
        fd = raw_accept(listener, flags, ret_caller);
        why = "out of file descriptors";
    }
    if (fd >= 0 && why != nullptr) {
        refuse(fd, ret_caller, why);
        fd = -ECONNABORTED;
    }
    reserve_fd_locked();
    return fd;
}

/* Sockets other than TCP ones refuse the options, and do not need them. */
static void enable_keepalive(int fd)
{
    static const struct {
        int level;
        int name;
        int value;
    } options[] = {
        { IPPROTO_TCP, TCP_KEEPIDLE, IDLE_S },
        { IPPROTO_TCP, TCP_KEEPINTVL, REPLY_S },
        { IPPROTO_TCP, TCP_USER_TIMEOUT, REPLY_S * 1000 },
        { SOL_SOCKET, SO_KEEPALIVE, 1 },
    };

    for (size_t i = 0; i < sizeof options / sizeof *options; i++) {
        (void)setsockopt(fd, options[i].level, options[i].name,
                         &options[i].value, sizeof options[i].value);
    }
}

int connection_limit_accept(int listener,
                            struct sockaddr *ret_address,
                            socklen_t *address_size,
                            int flags)
{
    struct caller caller;
    int fd;

    do {
        (void)pthread_mutex_lock(&lock);
        fd = accept_one_locked(listener, flags, &caller);
        (void)pthread_mutex_unlock(&lock);
    } while (fd == -ECONNABORTED);
    if (fd == -EMFILE || fd == -ENFILE || fd == -ENOBUFS || fd == -ENOMEM) {
        return -EAGAIN;
    }
    if (fd >= 0) {
        enable_keepalive(fd);
    }
    if (fd >= 0 && ret_address != nullptr) {
        memcpy(ret_address, &caller.address, MIN(*address_size, caller.size));
        *address_size = caller.size;
    }
    return fd;
}

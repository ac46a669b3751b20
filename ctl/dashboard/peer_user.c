#include "ctl/dashboard/peer_user.h"

#include <assert.h>
#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

union address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

static void set_end(const union address *address,
                    __be32 ret_host[static 4],
                    __be16 *ret_port)
{
    if (address->any.sa_family == AF_INET) {
        ret_host[0] = address->v4.sin_addr.s_addr;
        *ret_port = address->v4.sin_port;
    } else {
        assert(address->any.sa_family == AF_INET6);
        memcpy(ret_host, &address->v6.sin6_addr, sizeof address->v6.sin6_addr);
        *ret_port = address->v6.sin6_port;
    }
}

static int find_socket(const struct inet_diag_req_v2 *wanted,
                       struct inet_diag_msg *ret_socket)
{
    const struct {
        struct nlmsghdr header;
        struct inet_diag_req_v2 body;
    } request = { { .nlmsg_len = sizeof request,
                    .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                    .nlmsg_flags = NLM_F_REQUEST },
                  *wanted };
    struct {
        struct nlmsghdr header;
        struct inet_diag_msg body;
    } reply = { 0 };
    int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    int rc = -ENOENT;

    if (fd < 0) {
        return -errno;
    }
    /* The kernel has queued its reply when send() returns. */
    if (send(fd, &request, sizeof request, 0) == sizeof request &&
        recv(fd, &reply, sizeof reply, MSG_DONTWAIT) == sizeof reply &&
        reply.header.nlmsg_type == SOCK_DIAG_BY_FAMILY) {
        *ret_socket = reply.body;
        rc = 0;
    }
    (void)close(fd);
    return rc;
}

int peer_user_get(int fd, uid_t *ret_uid)
{
    struct inet_diag_req_v2 wanted = {
        .sdiag_protocol = IPPROTO_TCP,
        .id.idiag_cookie = { INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE },
    };
    struct inet_diag_msg found = { 0 };
    union address own = { 0 };
    union address peer = { 0 };
    int rc;

    if (getsockname(fd, &own.any, &(socklen_t){ sizeof own }) != 0 ||
        getpeername(fd, &peer.any, &(socklen_t){ sizeof peer }) != 0) {
        return -errno;
    }
    wanted.sdiag_family = (uint8_t)peer.any.sa_family;
    set_end(&peer, wanted.id.idiag_src, &wanted.id.idiag_sport);
    set_end(&own, wanted.id.idiag_dst, &wanted.id.idiag_dport);
    rc = find_socket(&wanted, &found);
    if (rc != 0) {
        return rc;
    }
    /* The kernel reports root for a socket that has been closed, and falls back
     * on a listener that has the same port. */
    if (found.idiag_state != TCP_ESTABLISHED || found.idiag_inode == 0) {
        return -ENOENT;
    }
    *ret_uid = found.idiag_uid;
    return 0;
}

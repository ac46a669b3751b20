#include "ctl/host/host_control.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define NAME "control"
constexpr int BACKLOG = 8;
constexpr int REQUEST_MS = 5000;

struct reply {
    int32_t rc;
    struct errmsg msg;
};

/* The address goes through /proc, because the path may be too long for one. */
static int attach(int fd, int dir, bool listens)
{
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    const struct sockaddr *generic = (const struct sockaddr *)&address;

    (void)snprintf(address.sun_path, sizeof address.sun_path,
                   "/proc/self/fd/%d/" NAME, dir);
    if (!listens) {
        return connect(fd, generic, sizeof address) == 0 ? 0 : -errno;
    }
    (void)unlinkat(dir, NAME, 0);
    return bind(fd, generic, sizeof address) == 0 && listen(fd, BACKLOG) == 0
               ? 0
               : -errno;
}

static int open_socket(const char *path, bool listens)
{
    int dir = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int fd;
    int rc;

    if (dir < 0) {
        return -errno;
    }
    fd = socket(AF_UNIX,
                SOCK_SEQPACKET | SOCK_CLOEXEC | (listens ? SOCK_NONBLOCK : 0),
                0);
    rc = fd >= 0 ? attach(fd, dir, listens) : -errno;
    if (rc != 0 && fd >= 0) {
        (void)close(fd);
    }
    (void)close(dir);
    return rc == 0 ? fd : rc;
}

int host_control_call(const char *dir,
                      const struct host_request *request,
                      struct errmsg *msg)
{
    struct reply reply;
    int fd = open_socket(dir, false);

    if (fd < 0) {
        errmsg_set(msg, "cannot reach the server at %s/" NAME ": %s", dir,
                   err_text(fd));
        return -EHOSTUNREACH;
    }
    if (send(fd, request, sizeof *request, MSG_NOSIGNAL) < 0 ||
        recv(fd, &reply, sizeof reply, MSG_TRUNC) != sizeof reply) {
        reply = (struct reply){ -EHOSTUNREACH,
                                { "the server has not replied: see its log" } };
    }
    (void)close(fd);
    errmsg_set(msg, "%.*s", (int)sizeof reply.msg.text - 1, reply.msg.text);
    return reply.rc;
}

int host_control_listen(const char *dir)
{
    return open_socket(dir, true);
}

static bool is_known(uint32_t change)
{
    change &= ~(HOST_FORCED | HOST_FOR_SPACE);
    return change >= HOST_ADD && change <= HOST_CONFIRM_KEY;
}

int host_control_accept(int listener, struct host_request *ret_request)
{
    struct pollfd peer = { accept4(listener, nullptr, nullptr, SOCK_CLOEXEC),
                           POLLIN, 0 };

    if (peer.fd < 0) {
        return -EAGAIN;
    }
    /* A command that was interrupted while it waited has withdrawn. */
    if (poll(&peer, 1, REQUEST_MS) != 1 || peer.revents != POLLIN ||
        recv(peer.fd, ret_request, sizeof *ret_request, MSG_TRUNC) !=
            sizeof *ret_request ||
        !is_known(ret_request->change)) {
        host_control_reply(
            peer.fd, -EPROTO,
            &(struct errmsg){
                "the server does not know this request: restart it" });
        return -EAGAIN;
    }
    ret_request->old_path[PATH_MAX - 1] = '\0';
    ret_request->new_path[PATH_MAX - 1] = '\0';
    return peer.fd;
}

void host_control_reply(int connection, int rc, const struct errmsg *msg)
{
    const struct reply reply = { rc, *msg };

    (void)send(connection, &reply, sizeof reply, MSG_NOSIGNAL | MSG_DONTWAIT);
    (void)close(connection);
}

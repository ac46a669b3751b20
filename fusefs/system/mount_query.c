#include "fusefs/system/mount_query.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "fusefs/system/mountpoint.h"
#include "fusefs/system/subtree.h"

struct reply {
    int rc;
    struct mount_query_reply body;
};

static int classify(int error)
{
    if (error == ENOTCONN || error == ECONNABORTED) {
        return -ENOTCONN;
    }
    return error == ENOENT || error == EACCES ? -ENOENT : -ENODATA;
}

static int ask_by_path(const struct mountpoint_line *mount,
                       const char *name,
                       struct mount_query_reply *reply)
{
    if (!mountpoint_is_reachable(mount)) {
        return -ENOENT;
    }
    reply->has_read_only_filesystem = mount->has_read_only_filesystem;
    return lgetxattr(mount->path, name, reply->text, sizeof reply->text - 1) >=
                   0
               ? 0
               : classify(errno);
}

/* A fuseblk filesystem can be opened only in the state that it has. */
static int open_top(int device, const struct mount_query_target *target)
{
    struct mountpoint_line mount = *target->mount;
    int top = subtree_reopen(device, &mount, target->flags);

    if (top == -EBUSY) {
        mount.has_read_only_filesystem = !mount.has_read_only_filesystem;
        top = subtree_reopen(device, &mount, target->flags);
    }
    return top;
}

/* Opening and closing a top can wait for the client too. This copy of the
 * device must not keep the requests of a dead client waiting. */
static int ask_by_device(int device,
                         const struct mount_query_target *target,
                         const char *name,
                         struct mount_query_reply *reply)
{
    int top = open_top(device, target);
    bool has_ended = poll(&(struct pollfd){ .fd = device }, 1, 0) != 0;
    char path[32];
    int rc;

    (void)close(device);
    if (top < 0) {
        return has_ended ? -ENOTCONN : -ENOENT;
    }
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", top);
    rc = getxattr(path, name, reply->text, sizeof reply->text - 1) >= 0
             ? 0
             : classify(errno);
    reply->has_read_only_filesystem =
        rc == 0 && access(path, W_OK) != 0 && errno == EROFS;
    (void)close(top);
    return rc;
}

[[noreturn]] static void ask(const struct mount_query_target *target,
                             const char *name,
                             int socket)
{
    struct reply reply = { .rc = 0 };

    (void)dup2(socket, STDIN_FILENO);
    if (target->device < 0) {
        (void)close_range(STDOUT_FILENO, UINT_MAX, 0);
        reply.rc = ask_by_path(target->mount, name, &reply.body);
    } else {
        (void)dup2(target->device, STDOUT_FILENO);
        (void)close_range(STDOUT_FILENO + 1, UINT_MAX, 0);
        reply.rc = ask_by_device(STDOUT_FILENO, target, name, &reply.body);
    }
    _exit(send(STDIN_FILENO, &reply, sizeof reply, MSG_NOSIGNAL) < 0);
}

/* Only a fatal signal ends a FUSE request, so a child process makes it. Even
 * that signal has no effect once a client has read the request and stopped, so
 * a late child is left behind. */
int mount_query(struct mount_query_target target,
                const char *name,
                int timeout_ms,
                struct mount_query_reply *ret_reply)
{
    struct reply reply = { .rc = -ETIMEDOUT };
    struct pollfd polled = { .events = POLLIN };
    int pair[2];
    pid_t child;

    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) {
        return -errno;
    }
    child = _Fork();
    if (child == 0) {
        ask(&target, name, pair[1]);
    }
    reply.rc = child < 0 ? -errno : reply.rc;
    (void)close(pair[1]);
    polled.fd = pair[0];
    if (child > 0 && TEMP_FAILURE_RETRY(poll(&polled, 1, timeout_ms)) > 0) {
        (void)recv(pair[0], &reply, sizeof reply, 0);
        (void)TEMP_FAILURE_RETRY(waitpid(child, nullptr, 0));
    } else if (child > 0) {
        (void)kill(child, SIGKILL);
    }
    (void)close(pair[0]);
    *ret_reply = reply.body;
    return reply.rc;
}

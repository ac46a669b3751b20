#include "fusefs/ops/companion.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/thread/spawn.h"

union control {
    char bytes[CMSG_SPACE(COMPANION_FDS_MAX * sizeof(int))];
    size_t alignment;
};

int companion_spawn(const char *name, const int *fds, int n_fds, pid_t *ret_pid)
{
    struct spawn_fd copies[STDERR_FILENO + 2];
    const struct spawn companion = {
        .argv = (const char *const[]){ name, nullptr },
        .program = "/proc/self/exe",
        .directory = "/",
        .fds = copies,
        .n_fds = (size_t)n_fds,
        .close_from = n_fds,
        .flags = POSIX_SPAWN_SETSID,
    };

    assert(n_fds > 0 && n_fds <= STDERR_FILENO + 2);
    for (int i = 0; i < n_fds; i++) {
        copies[i] = (struct spawn_fd){ fds[i], i };
    }
    return spawn_start(&companion, ret_pid);
}

void companion_begin(const char *name)
{
    sigset_t all;

    (void)pthread_setname_np(pthread_self(), name);
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, nullptr);
}

int companion_send(int socket, const struct companion_message *message)
{
    union control control = { { 0 } };
    pid_t pid = message->pid;
    struct msghdr packet = { .msg_iov = &(struct iovec){ &pid, sizeof pid },
                             .msg_iovlen = 1 };

    assert(message->n_fds <= COMPANION_FDS_MAX);
    if (message->n_fds > 0) {
        struct cmsghdr *header = (void *)&control;

        header->cmsg_level = SOL_SOCKET;
        header->cmsg_type = SCM_RIGHTS;
        header->cmsg_len = CMSG_LEN(message->n_fds * sizeof(int));
        memcpy(CMSG_DATA(header), message->fds, message->n_fds * sizeof(int));
        packet.msg_control = header;
        packet.msg_controllen = header->cmsg_len;
    }
    return sendmsg(socket, &packet, MSG_NOSIGNAL | MSG_DONTWAIT) >= 0 ? 0
                                                                      : -errno;
}

bool companion_receive(int socket,
                       int flags,
                       struct companion_message *ret_message)
{
    union control control;
    struct cmsghdr *header = (void *)&control;
    struct iovec data = { &ret_message->pid, sizeof ret_message->pid };
    struct msghdr packet = { .msg_iov = &data,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof control };

    memset(ret_message->fds, -1, sizeof ret_message->fds);
    ret_message->n_fds = 0;
    if (recvmsg(socket, &packet, flags | MSG_CMSG_CLOEXEC) <= 0) {
        return false;
    }
    if (packet.msg_controllen > 0) {
        ret_message->n_fds = (header->cmsg_len - CMSG_LEN(0)) / sizeof(int);
        memcpy(ret_message->fds, CMSG_DATA(header),
               ret_message->n_fds * sizeof(int));
    }
    return true;
}

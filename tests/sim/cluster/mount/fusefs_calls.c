/* The calls of the C library that only gabion-fusefs makes. */
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "tests/sim/cluster/disk/disk.h"
#include "tests/sim/cluster/mount/kernel.h"
#include "tests/sim/cluster/mount/life.h"
#include "tests/sim/cluster/mount/trap.h"
#include "tests/sim/cluster/os/replace.h"

REPLACE(writev);
REPLACE(socketpair);
REPLACE(kill);
REPLACE(raise);
REPLACE(waitpid);
REPLACE(waitid);
REPLACE(pthread_kill);
REPLACE(pthread_setcancelstate);

static struct kernel *own_kernel(void)
{
    return fusefs_self()->mount->life->kernel;
}

static int finish(int rc)
{
    thread_point(POINT_SEND);
    errno = rc < 0 ? -rc : errno;
    return MAX(rc, -1);
}

/* --------------------------------------------------------------- the device */

ssize_t fusefs_read(void *ret_bytes, size_t size)
{
    const struct fusefs *self = fusefs_self();
    struct kernel *kernel = own_kernel();
    unsigned n_signals = self->n_signals;
    int rc;

    while ((rc = kernel_read(kernel, ret_bytes, size)) == 0 &&
           n_signals == self->n_signals) {
        (void)thread_wait(&kernel->readers, NEVER);
    }
    if (kernel_is_readable(kernel)) {
        thread_wake_one(&kernel->readers);
    }
    if (rc > 0) {
        const struct fuse_in_header *header = ret_bytes;

        traps_note_fuse(self->mount, header->opcode, header->unique);
    }
    return finish(rc != 0 ? rc : -EINTR);
}

ssize_t sim_writev(int fd, const struct iovec *parts, int n)
{
    const struct fuse_out_header *header = parts[0].iov_base;
    int rc;

    assert(fusefs_is_device(fd));
    thread_point(POINT_SEND);
    traps_note_reply(header->unique, false);
    rc = kernel_write(own_kernel(), parts, n);
    traps_note_reply(header->unique, true);
    return finish(rc);
}

ssize_t fusefs_write(const void *bytes, size_t size)
{
    size_t head = sizeof(struct fuse_out_header);
    const struct iovec parts[] = {
        part(bytes, head), part((const char *)bytes + head, size - head)
    };

    return sim_writev(fusefs_self()->fds.device, parts, 2);
}

static short poll_device(short events, int64_t until_ns)
{
    struct kernel *kernel = own_kernel();

    while (kernel->is_connected) {
        if (events != 0 && kernel_is_readable(kernel)) {
            return POLLIN;
        }
        if (now_ns() >= until_ns) {
            return 0;
        }
        (void)thread_wait(&kernel->readers, until_ns);
    }
    return POLLERR;
}

/* ------------------------------------------------- the socket of an upgrade */

int sim_socketpair(int domain, int type, int protocol, int ret_fds[2])
{
    struct description *empty = description_new_memory();

    assert(domain == AF_UNIX && (type & SOCK_SEQPACKET) != 0 && protocol == 0);
    ret_fds[0] = description_give(empty, process_self());
    ret_fds[1] = description_give(empty, process_self());
    description_release(empty);
    return 0;
}

/* The two processes take turns, so at most one message is on its way. */
ssize_t fusefs_send(const void *bytes, size_t size)
{
    struct fusefs *peer = fusefs_self()->peer;

    thread_point(POINT_SEND);
    peer->message_size = MIN(size, sizeof peer->message);
    memcpy(peer->message, bytes, peer->message_size);
    thread_wake_all(&process_self()->changed);
    return finish((int)size);
}

static short poll_peer(int64_t until_ns)
{
    const struct fusefs *self = fusefs_self();

    while (self->message_size == 0 && self->peer->process->is_alive) {
        if (!thread_wait(&self->peer->process->changed, until_ns)) {
            return 0;
        }
    }
    return POLLIN;
}

ssize_t fusefs_receive(void *ret_bytes, size_t size)
{
    struct fusefs *self = fusefs_self();

    (void)poll_peer(NEVER);
    size = MIN(size, self->message_size);
    memcpy(ret_bytes, self->message, size);
    self->message_size = 0;
    return finish((int)size);
}

int fusefs_poll(struct pollfd *polled, int ms)
{
    int64_t until_ns = now_ns() + ms * MILLISECOND;

    if (polled->fd == STDOUT_FILENO) {
        polled->revents = 0; /* its reader never leaves */
    } else if (fusefs_is_device(polled->fd)) {
        polled->revents = poll_device(polled->events, until_ns);
    } else {
        polled->revents = poll_peer(until_ns);
    }
    return polled->revents != 0;
}

/* ---------------------------------------------------- signals and children */

/* A successor sends itself SIGTERM if the mount has ended. That only limits how
 * long it tries to save, and is ignored. */
int sim_kill(pid_t pid, int signo)
{
    if (signo == SIGKILL && pid > 0) {
        assert(pid == fusefs_self()->peer->process->pid);
        process_kill(fusefs_self()->peer->process);
    }
    return 0;
}

int sim_raise(int signo)
{
    assert(signo == SIGKILL);
    process_exit(PROCESS_KILLED);
}

int sim_pthread_kill(pthread_t thread, int signo)
{
    assert(thread != 0 && signo == SIGUSR1);
    fusefs_self()->n_signals++;
    thread_wake_all(&own_kernel()->readers);
    return 0;
}

int sim_pthread_setcancelstate(int state, int *ret_old)
{
    if (ret_old != nullptr) {
        *ret_old = state;
    }
    return 0;
}

/* NOLINTNEXTLINE(readability-non-const-parameter): the type is given */
pid_t sim_waitpid(pid_t pid, int *ret_status, int options)
{
    assert(ret_status == nullptr && options == 0);
    return pid;
}

int sim_waitid(idtype_t, id_t, siginfo_t *, int)
{
    return finish(-ECHILD);
}

#include "fusefs/system/gate_process.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/mount.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "fusefs/ops/companion.h"
#include "fusefs/ops/sync_gate_call.h"
#include "fusefs/system/mountpoint.h"
#include "fusefs/system/subtree.h"

/* How long a change of the gate's size is awaited, and how often it is checked.
 */
constexpr int SIZE_MS = 2000;
static const struct timespec size_pause = { .tv_nsec = 20000 };

constexpr int SYS_CACHESTAT = 451; /* of Linux 6.5, on all architectures */

/* Set before any other thread uses them. */
static struct gate_message beginning REBUILT;
static int directory_fd REBUILT;
static int gate_fd REBUILT; /* read-only, so that it delays no remount */

static int checked(long result)
{
    return result >= 0 ? (int)result : -errno;
}

static void report(enum gate_verb verb, int rc, uint64_t value)
{
    const struct gate_message message = { verb, rc, value, 0 };

    (void)send(STDIN_FILENO, &message, sizeof message, MSG_NOSIGNAL);
}

/* Exits if the client has ended. */
static struct gate_message receive(void)
{
    struct gate_message message;

    if (TEMP_FAILURE_RETRY(recv(STDIN_FILENO, &message, sizeof message, 0)) !=
        sizeof message) {
        _exit(0);
    }
    return message;
}

/* The caller frees `*ret_lines`. Errors: those of mountpoint_list() */
static int list_mounts(struct mountpoint_line **ret_lines, size_t *ret_n)
{
    const struct mountpoint_line like = {
        .device_major = major(beginning.device),
        .device_minor = minor(beginning.device),
    };

    return mountpoint_list(&like, ret_lines, ret_n);
}

/* ------------------------------------------------------------------ opening */

/* Any user may copy a mount in namespaces of its own. The child that has them
 * exits at once, because they have a copy of every other mount too. */
static int copy_unprivileged(const struct mountpoint_line *mount)
{
    struct companion_message message = { .n_fds = 0 };
    int pair[2];
    pid_t child;

    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) {
        return -errno;
    }
    child = fork();
    if (child == 0) {
        message.fds[0] = unshare(CLONE_NEWUSER | CLONE_NEWNS) == 0
                             ? subtree_copy(mount)
                             : -1;
        message.n_fds = message.fds[0] >= 0;
        _exit(companion_send(pair[1], &message) == 0 ? 0 : 1);
    }
    if (child > 0) {
        (void)waitpid(child, nullptr, 0);
        (void)companion_receive(pair[0], MSG_DONTWAIT, &message);
    }
    (void)close(pair[0]);
    (void)close(pair[1]);
    return message.n_fds == 1 ? message.fds[0] : -EPERM;
}

/* A file that is opened through the copy does not make the original busy. */
static int copy_mount(const struct mountpoint_line *mount)
{
    struct mount_attr writable = { .attr_clr = MOUNT_ATTR_RDONLY };
    struct mountpoint_line found;
    int top = subtree_copy(mount);

    top = top == -EPERM ? copy_unprivileged(mount) : top;
    if (top < 0) {
        return top;
    }
    if (subtree_identify(top, &found) != 0 ||
        !mountpoint_is_same_filesystem(&found, mount)) {
        (void)close(top);
        return -EXDEV; /* another mount hides it */
    }
    (void)syscall(SYS_mount_setattr, top, "", AT_EMPTY_PATH, &writable,
                  sizeof writable);
    return top;
}

static int open_gate(void)
{
    char name[GATE_NAME_SIZE];
    struct mountpoint_line *lines;
    size_t n;
    int rc = list_mounts(&lines, &n);

    (void)snprintf(name, sizeof name, GATE_DIRECTORY_FORMAT,
                   (unsigned long long)beginning.value);
    directory_fd = rc != 0 ? rc : -ENOENT;
    for (size_t i = 0; rc == 0 && i < n && directory_fd < 0; i++) {
        int top = copy_mount(&lines[i]);

        directory_fd = top < 0 ? top : checked(openat(top, name, O_PATH));
        if (top >= 0) {
            (void)close(top);
        }
    }
    free(lines);
    gate_fd = directory_fd < 0
                  ? directory_fd
                  : checked(openat(directory_fd, GATE_FILE, O_RDONLY));
    return gate_fd < 0 ? gate_fd : 0;
}

/* ------------------------------------------------------------------- arming */

static bool has_size(uint64_t size, int flags)
{
    struct statx gate;

    return statx(gate_fd, "", AT_EMPTY_PATH | flags, STATX_SIZE, &gate) == 0 &&
           gate.stx_size == size;
}

/* cachestat(2) is there on all kernels for which the result matters. */
static bool has_lost_page(unsigned page)
{
    const uint64_t range[] = { page, page };
    uint64_t counts[5];

    return syscall(SYS_CACHESTAT, gate_fd, range, counts, 0) == 0 &&
           counts[0] == 0;
}

/* If page 1 goes before the size has grown, the kernel invalidates the range
 * twice. Page 1 then holds the writer the second time. 0: no such `page`. */
static bool await_size(uint64_t size, unsigned page)
{
    int64_t deadline_ms = clock_mono_ms() + SIZE_MS;

    for (;;) {
        bool has_lost = page != 0 && has_lost_page(page);

        if (has_size(size, AT_STATX_DONT_SYNC)) {
            return true;
        }
        if (clock_mono_ms() >= deadline_ms ||
            (has_lost && readahead(gate_fd, page, 1) != 0)) {
            return false;
        }
        (void)nanosleep(&size_pause, nullptr);
    }
}

static void *write_tail(void *fd)
{
    static const char tail[GATE_WRITE_SIZE];
    off_t end = (off_t)GATE_SIZE(getpagesize()) + 1;

    return pwrite(*(int *)fd, tail, sizeof tail, end - GATE_WRITE_SIZE) ==
                   sizeof tail
               ? fd
               : nullptr;
}

/* Steps 2 to 4 of the design, while the writer is in its call. */
static bool shrink_behind_writer(unsigned page)
{
    bool ok = receive().verb == GATE_WRITE_HELD &&
              readahead(gate_fd, page, 1) == 0 &&
              readahead(gate_fd, 2 * (off_t)page, 1) == 0 &&
              await_size(GATE_SIZE(page) + 1, page) &&
              readahead(gate_fd, 0, 1) == 0 && await_size(0, 0);

    report(GATE_SHRUNK, 0, 0);
    return ok;
}

/* The size grows a second time only where the kernel marks the inode dirty. */
static int arm(void)
{
    const unsigned page = (unsigned)getpagesize();
    int fd = checked(openat(directory_fd, GATE_FILE, O_WRONLY | O_DIRECT));
    void *written = nullptr;
    pthread_t writer;
    int rc;

    if (fd < 0) {
        return fd;
    }
    rc = has_size(GATE_SIZE(page), AT_STATX_FORCE_SYNC)
             ? -pthread_create(&writer, nullptr, write_tail, &fd)
             : -EOPNOTSUPP;
    if (rc == 0) {
        bool has_shrunk = shrink_behind_writer(page);

        (void)pthread_join(writer, &written);
        rc = has_shrunk && written != nullptr &&
                     has_size(GATE_SIZE(page) + 1, AT_STATX_DONT_SYNC)
                 ? 0
                 : -EOPNOTSUPP;
    }
    (void)close(fd); /* the client has exempted this one from the flush */
    return rc;
}

/* ------------------------------------------------------------------ closing */

/* Every close(2) writes the inode and its pages back. */
static void *disarm(void *unused)
{
    int fd = dup(gate_fd);

    if (fd >= 0) {
        (void)close(fd);
    }
    return unused;
}

/* The second lookup fails, so that the kernel keeps no entry of the name. */
static void *flush(void *argument)
{
    uint64_t node = *(uint64_t *)argument;
    char name[GATE_NAME_SIZE];
    int rc;

    free(argument);
    (void)snprintf(name, sizeof name, "%llu", (unsigned long long)node);
    rc = checked(openat(directory_fd, name, O_RDONLY | O_NONBLOCK));
    rc = rc < 0 ? rc : checked(close(rc));
    (void)faccessat(directory_fd, name, F_OK, 0);
    report(GATE_FLUSHED, rc, node);
    return nullptr;
}

/* These calls may wait for the cluster, and arming must not wait for them. */
static void start_detached(void *(*run)(void *), void *argument)
{
    pthread_t thread;

    if (pthread_create(&thread, nullptr, run, argument) != 0) {
        _exit(1);
    }
    (void)pthread_detach(thread);
}

static void start_flush(uint64_t node)
{
    uint64_t *argument = malloc(sizeof *argument);

    if (argument == nullptr) {
        _exit(1);
    }
    *argument = node;
    start_detached(flush, argument);
}

/* --------------------------------------------------------------------- life */

/* With descriptors of its own, the process does not appear in fuser(1). */
static void *serve(void *unused)
{
    int rc = checked(unshare(CLONE_FILES));

    report(GATE_DONE, rc != 0 ? rc : open_gate(), 0);
    for (;;) {
        struct gate_message message = receive();

        if (message.verb == GATE_ARM) {
            report(GATE_DONE, arm(), 0);
        } else if (message.verb == GATE_TEST) {
            report(GATE_DONE, checked(syncfs(gate_fd)), 0);
        } else if (message.verb == GATE_DISARM) {
            start_detached(disarm, nullptr);
        } else {
            assert(message.verb == GATE_FLUSH);
            start_flush(message.value);
        }
    }
    return unused;
}

/* In doubt it is not, because the gate would keep the filesystem for ever. */
static bool is_mounted(void)
{
    struct mountpoint_line *lines;
    size_t n;
    int rc = list_mounts(&lines, &n);

    free(lines);
    return rc == 0 && n > 0;
}

[[noreturn]] void gate_process_run(void)
{
    struct pollfd polled[] = {
        { .fd = STDIN_FILENO },
        { .fd = open(MOUNTPOINT_TABLE, O_RDONLY), .events = POLLPRI },
    };

    companion_begin(GATE_NAME);
    beginning = receive();
    assert(beginning.verb == GATE_BEGIN);
    if (polled[1].fd < 0) {
        _exit(1);
    }
    start_detached(serve, nullptr);
    while (polled[0].revents == 0 && is_mounted()) {
        (void)poll(polled, 2, -1);
    }
    report(GATE_UNMOUNTED, 0, 0);
    _exit(0);
}

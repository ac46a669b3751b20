/* The guard's stdin is the client's /proc/PID/status. Its stdout is the
 * connection's file `abort`, which cannot affect a later connection that has
 * the same number, or else the FUSE device. Its stderr is the socket to the
 * parent. */
#include "fusefs/process/guard.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fuse.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <syslog.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/thread/process.h"
#include "fusefs/ops/channel.h"
#include "fusefs/ops/companion.h"
#include "fusefs/system/mountpoint.h"

/* A connection is named after the kernel's internal form of a device number. */
constexpr int KERNEL_MINOR_BITS = 20;

/* No signal announces a core dump, which waits for all threads too. */
constexpr int POLL_S = 2;

/* How often the guard checks whether the parent has reaped the client. */
constexpr int REAPED_POLL_MS = 100;

/* How long it then keeps the session's marker: until the session would expire.
 */
constexpr int MARKER_MS = 15000;

/* journald finds the unit of a message only while its sender exists. */
constexpr int LOGGED_MS = 500;

/* The kernel numbers its requests in steps of two. The guard tries so many
 * numbers between two checks of the client, and gives up after some minutes. */
constexpr unsigned UNIQUE_STEP = 2;
constexpr unsigned SWEEP_BATCH = 1024;
constexpr unsigned SWEEP_BATCHES_MAX = 1u << 20;

/* More than the largest WRITE request: 256 pages of up to 64 KiB. */
constexpr unsigned REQUEST_SIZE_MAX = 32u << 20;

/* -------------------------------------------------------------- the client */

/* The number of the device's connection, or 0 if the kernel is too old to show
 * it. */
static unsigned connection_of(int device)
{
    char path[64];
    char text[512];

    (void)snprintf(path, sizeof path, "/proc/self/fdinfo/%d", device);
    (void)fd_read_file(path, text, sizeof text);
    return (unsigned)process_status_number(text, "\nfuse_connection:");
}

/* Returns a descriptor, or a negative errno. Containers seldom have fusectl
 * mounted, but only root can mount it. */
static int open_abort(unsigned connection)
{
    int dir = mountpoint_open_private("fusectl", nullptr);
    char path[64];
    int fd;

    (void)snprintf(path, sizeof path, "%s%u/abort",
                   dir >= 0 ? "" : "/sys/fs/fuse/connections/", connection);
    fd = openat(dir >= 0 ? dir : AT_FDCWD, path, O_WRONLY | O_CLOEXEC);
    fd = fd >= 0 ? fd : -errno;
    if (dir >= 0) {
        (void)close(dir);
    }
    return fd;
}

static int spawn(int target_fd, int parent_fd, int session_fd, pid_t *ret_guard)
{
    const int fds[] = { open("/proc/self/status", O_RDONLY | O_CLOEXEC),
                        target_fd, parent_fd, session_fd };
    int n_fds = session_fd >= 0 ? 4 : 3;
    int rc;

    assert(target_fd >= 0 && parent_fd >= 0);
    if (fds[0] < 0) {
        return -errno;
    }
    rc = companion_spawn(GUARD_NAME, fds, n_fds, ret_guard);
    (void)close(fds[0]);
    return rc;
}

/* A guard never gets the device of a fuseblk mount. If it were killed as the
 * last process of its namespace, it would wait for its own reply. */
int guard_start(const struct mountpoint_line *mount,
                int device,
                int parent_fd,
                int session_fd,
                pid_t *ret_guard)
{
    int abort_fd =
        open_abort(mount->id != 0 ? mount->device_major << KERNEL_MINOR_BITS |
                                        mount->device_minor
                                  : connection_of(device));
    int rc;

    if (abort_fd < 0) {
        return mount->device_major == 0
                   ? spawn(device, parent_fd, session_fd, ret_guard)
                   : abort_fd;
    }
    rc = spawn(abort_fd, parent_fd, session_fd, ret_guard);
    (void)close(abort_fd);
    return rc;
}

void guard_stop(pid_t guard)
{
    if (guard > 0 && waitpid(guard, nullptr, WNOHANG) == 0) {
        (void)kill(guard, SIGKILL);
        while (waitpid(guard, nullptr, 0) < 0 && errno == EINTR) {
        }
    }
}

/* --------------------------------------------------------------- the guard */

/* Returns a static buffer, or NULL with errno set. */
static const char *read_status(int status_fd)
{
    static char status[1 << 20] TRANSIENT; /* it lists up to 65536 groups */
    ssize_t n = pread(status_fd, status, sizeof status - 1, 0);

    if (n < 0) {
        return nullptr;
    }
    status[n] = '\0';
    return status;
}

/* The main thread loses its memory before the guard is signaled. */
bool guard_is_dying(int status_fd)
{
    const char *status = read_status(status_fd);

    if (status == nullptr) {
        return errno != ENOMEM;
    }
    return strstr(status, "\nVmSize:") == nullptr ||
           strstr(status, "\nCoreDumping:\t1") != nullptr;
}

/* Whether any thread but the main one is left. */
static bool has_workers(int status_fd)
{
    const char *status = read_status(status_fd);

    return status != nullptr && strstr(status, "\nThreads:\t1\n") == nullptr;
}

/* Fail all requests until the client's threads have ended. The kernel does not
 * list those that the client has read, but it ignores a reply to an unknown
 * number. So the guard tries the numbers upwards from the start and, as soon as
 * it has seen a new request, downwards from that. */
static void fail_requests(int device, int status_fd)
{
    struct fuse_in_header *request = malloc(REQUEST_SIZE_MAX);
    uint64_t low = UNIQUE_STEP;
    uint64_t high = 0;

    (void)fcntl(device, F_SETFL, O_NONBLOCK);
    for (unsigned i = 0; i < SWEEP_BATCHES_MAX && has_workers(status_fd); i++) {
        if (request != nullptr && read(device, request, REQUEST_SIZE_MAX) > 0 &&
            request->opcode != FUSE_INTERRUPT) {
            channel_reply(device, request->unique, -ENOTCONN);
            high = high != 0 ? high : request->unique;
        }
        for (unsigned j = 0; j < SWEEP_BATCH; j++) {
            channel_reply(device, low, -ENOTCONN);
            low += UNIQUE_STEP;
            if (high > low) {
                high -= UNIQUE_STEP;
                channel_reply(device, high, -ENOTCONN);
            }
        }
    }
    free(request);
}

[[noreturn]] void guard_run(void)
{
    const struct timespec period = { .tv_sec = POLL_S };
    struct pollfd parent = { .fd = STDERR_FILENO };
    struct stat target;
    char unused;
    sigset_t all;

    companion_begin(GUARD_NAME);
    (void)sigfillset(&all);
    (void)prctl(PR_SET_PDEATHSIG, SIGHUP);
    while (!guard_is_dying(STDIN_FILENO)) {
        (void)sigtimedwait(&all, nullptr, &period);
    }
    while (poll(&parent, 1, REAPED_POLL_MS) <= 0) {
        if (pread(STDIN_FILENO, &unused, 1, 0) < 0 && errno == ESRCH) {
            (void)close(STDOUT_FILENO);
            (void)poll(&parent, 1, MARKER_MS);
            _exit(0);
        }
    }
    if (fstat(STDOUT_FILENO, &target) == 0 && S_ISCHR(target.st_mode)) {
        fail_requests(STDOUT_FILENO, STDIN_FILENO);
        _exit(0);
    }
    if (write(STDOUT_FILENO, "1", 1) != 1) {
        _exit(1);
    }
    (void)close_range(0, UINT_MAX, 0);
    openlog(GUARD_NAME, LOG_PID, LOG_DAEMON);
    syslog(LOG_ERR, "the mount has been disconnected, because its client and "
                    "the parent of that have died; restart its unit, or mount "
                    "it again");
    (void)poll(nullptr, 0, LOGGED_MS);
    _exit(0);
}

/* The guard's stdin is the client's /proc/PID/status. Its stdout is the
 * connection's file `abort`, which cannot affect a later connection that has
 * the same number. Its stderr is the socket to the parent, or closed. */
#include "fusefs/guard.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fusefs/mountpoint.h"

/* A connection is named after the kernel's internal form of a device number. */
#define KERNEL_MINOR_BITS 20

/* No signal announces a core dump, which waits for all threads too. */
#define POLL_S 2

/* How often the guard checks whether the parent has reaped the client. */
#define REAPED_POLL_MS 100

/* -------------------------------------------------------------- the client */

/* Returns a descriptor, or a negative errno. Containers seldom have fusectl
 * mounted, but only root can mount it. */
static int open_abort(const struct mountpoint_line *mount)
{
    int dir = mountpoint_open_private("fusectl", NULL);
    char path[64];
    int fd;

    (void)snprintf(path, sizeof path, "%s%u/abort",
                   dir >= 0 ? "" : "/sys/fs/fuse/connections/",
                   mount->device_major << KERNEL_MINOR_BITS |
                       mount->device_minor);
    fd = openat(dir >= 0 ? dir : AT_FDCWD, path, O_WRONLY | O_CLOEXEC);
    fd = fd >= 0 ? fd : -errno;
    if (dir >= 0) {
        (void)close(dir);
    }
    return fd;
}

/* The guard gets its own session, to survive a signal to the process group. */
static int spawn(int status_fd, int abort_fd, int parent_fd, pid_t *ret_guard)
{
    char name[] = GUARD_NAME;
    char *argv[] = { name, NULL };
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attr;
    int rc = -ENOMEM;

    (void)posix_spawn_file_actions_init(&files);
    (void)posix_spawnattr_init(&attr);
    if (posix_spawnattr_setflags(&attr, POSIX_SPAWN_SETSID) == 0 &&
        posix_spawn_file_actions_adddup2(&files, status_fd, STDIN_FILENO) ==
            0 &&
        posix_spawn_file_actions_adddup2(&files, abort_fd, STDOUT_FILENO) ==
            0 &&
        (parent_fd < 0 || posix_spawn_file_actions_adddup2(
                              &files, parent_fd, STDERR_FILENO) == 0) &&
        posix_spawn_file_actions_addclosefrom_np(
            &files, STDERR_FILENO + (parent_fd >= 0)) == 0 &&
        posix_spawn_file_actions_addchdir_np(&files, "/") == 0) {
        rc = -posix_spawn(ret_guard, "/proc/self/exe", &files, &attr, argv,
                          environ);
    }
    (void)posix_spawnattr_destroy(&attr);
    (void)posix_spawn_file_actions_destroy(&files);
    return rc;
}

int guard_start(const struct mountpoint_line *mount,
                int parent_fd,
                pid_t *ret_guard)
{
    int abort_fd = open_abort(mount);
    int status_fd;
    int rc;

    if (abort_fd < 0) {
        return abort_fd;
    }
    status_fd = open("/proc/self/status", O_RDONLY | O_CLOEXEC);
    rc = status_fd >= 0 ? spawn(status_fd, abort_fd, parent_fd, ret_guard)
                        : -errno;
    if (status_fd >= 0) {
        (void)close(status_fd);
    }
    (void)close(abort_fd);
    return rc;
}

void guard_stop(pid_t guard)
{
    if (guard > 0 && waitpid(guard, NULL, WNOHANG) == 0) {
        (void)kill(guard, SIGKILL);
        while (waitpid(guard, NULL, 0) < 0 && errno == EINTR) {
        }
    }
}

/* --------------------------------------------------------------- the guard */

/* The main thread loses its memory before the guard is signaled. */
bool guard_is_dying(int status_fd)
{
    static char status[1 << 20]; /* it lists up to 65536 groups */
    ssize_t n = pread(status_fd, status, sizeof status - 1, 0);

    if (n < 0) {
        return errno != ENOMEM;
    }
    status[n] = '\0';
    return strstr(status, "\nVmSize:") == NULL ||
           strstr(status, "\nCoreDumping:\t1") != NULL;
}

_Noreturn void guard_run(void)
{
    const struct timespec period = { .tv_sec = POLL_S };
    struct pollfd parent = { .fd = STDERR_FILENO };
    char unused;
    sigset_t all;

    (void)pthread_setname_np(pthread_self(), GUARD_NAME);
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, NULL);
    (void)prctl(PR_SET_PDEATHSIG, SIGHUP);
    while (!guard_is_dying(STDIN_FILENO)) {
        (void)sigtimedwait(&all, NULL, &period);
    }
    while (poll(&parent, 1, REAPED_POLL_MS) <= 0) {
        if (pread(STDIN_FILENO, &unused, 1, 0) < 0 && errno == ESRCH) {
            _exit(0);
        }
    }
    _exit(write(STDOUT_FILENO, "1", 1) == 1 ? 0 : 1);
}

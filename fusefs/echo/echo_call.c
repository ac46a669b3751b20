/* Each call that could change something uses a descriptor below the root, with
 * one name at most, and follows no link or mount (E2). */
#include "fusefs/echo/echo_call.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "fusefs/ops/companion.h"
#include "fusefs/ops/echo_reply.h"

constexpr int CLONE_STACK_SIZE = 65536;

struct caller {
    int fds[ECHO_SLOTS]; /* owned, with O_PATH; -1: none */
    bool lacks_namespaces;
};

/* For calls that take no descriptor with O_PATH. */
struct fd_path {
    char text[32];
};

static struct fd_path path_of(int fd)
{
    struct fd_path path;

    (void)snprintf(path.text, sizeof path.text, "/proc/self/fd/%d", fd);
    return path;
}

static int checked(long result)
{
    return result >= 0 ? (int)result : -errno;
}

/* `fd` may be an error, which is returned. */
static int set_slot(struct caller *caller, int slot, int fd)
{
    if (caller->fds[slot] >= 0) {
        (void)close(caller->fds[slot]);
    }
    caller->fds[slot] = fd >= 0 ? fd : -1;
    return fd >= 0 ? 0 : fd;
}

/* This sends no request. The result is zero after an error. */
static struct statx cached_stat(int fd)
{
    struct statx stat = { 0 };

    (void)statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE, &stat);
    return stat;
}

/* --------------------------------------------------------------- the root */

/* A copy does not make the mount busy, and has no other mounts below it. */
static int copy_mount(const char *path)
{
    struct mount_attr writable = { .attr_clr = MOUNT_ATTR_RDONLY,
                                   .propagation = MS_PRIVATE };
    int fd = checked(
        (int)syscall(SYS_open_tree, AT_FDCWD, path,
                     OPEN_TREE_CLONE | AT_NO_AUTOMOUNT | AT_SYMLINK_NOFOLLOW));

    if (fd >= 0) {
        (void)syscall(SYS_mount_setattr, fd, "", AT_EMPTY_PATH, &writable,
                      sizeof writable);
    }
    return fd;
}

/* The exit code is the descriptor, or 0. */
static int copy_in_child(void *path)
{
    int fd = copy_mount(path);

    return fd > 0 ? fd : 0;
}

/* A user other than root can copy a mount only in namespaces of its own. Those
 * end with the child, so that they keep no other filesystem in use. */
static int copy_mount_as_user(char *path)
{
    alignas(16) char stack[CLONE_STACK_SIZE];
    pid_t child =
        clone(copy_in_child, stack + sizeof stack,
              CLONE_FILES | CLONE_NEWUSER | CLONE_NEWNS | SIGCHLD, path);
    int status = 0;

    if (child > 0) {
        (void)waitpid(child, &status, 0);
    }
    return WIFEXITED(status) && WEXITSTATUS(status) != 0 ? WEXITSTATUS(status)
                                                         : -EPERM;
}

static int receive_top(void)
{
    struct companion_message message;

    return companion_receive(STDIN_FILENO, 0, &message) && message.n_fds == 1
               ? message.fds[0]
               : -EBADF;
}

static int attach(struct caller *caller, struct echo_call *call)
{
    int copy = call->path[0] != '\0' ? copy_mount(call->path) : receive_top();
    struct statx root;
    int rc;

    if (copy == -EPERM && !caller->lacks_namespaces) {
        copy = copy_mount_as_user(call->path);
        caller->lacks_namespaces = copy < 0;
    }
    rc = set_slot(caller, 0,
                  copy >= 0 ? copy
                            : checked(open(call->path, O_PATH | O_NOFOLLOW)));
    if (rc != 0) {
        return rc;
    }
    root = cached_stat(caller->fds[0]);
    if (makedev(root.stx_dev_major, root.stx_dev_minor) != call->device) {
        return set_slot(caller, 0, -EXDEV);
    }
    (void)getxattr(path_of(caller->fds[0]).text, ECHO_XATTR, nullptr, 0);
    return copy >= 0;
}

/* A remount drops the unused entries of a filesystem. */
static int shrink(int root)
{
    int context = checked(syscall(SYS_fspick, root, "", FSPICK_EMPTY_PATH));
    int rc = context;

    if (context >= 0) {
        rc = checked(syscall(SYS_fsconfig, context, FSCONFIG_CMD_RECONFIGURE,
                             nullptr, nullptr, 0));
        (void)close(context);
    }
    return rc;
}

/* ------------------------------------------------------------------ events */

static int open_below(int directory, const char *path, unsigned flags)
{
    struct open_how how = { .flags = flags | O_NOFOLLOW,
                            .resolve = RESOLVE_NO_XDEV | RESOLVE_NO_SYMLINKS };

    return checked(syscall(SYS_openat2, directory, path, &how, sizeof how));
}

/* Only the owner may set a time. After a truncation, the kernel takes the size
 * from the reply. */
static int raise_modify(const char *path)
{
    const struct timespec times[] = { { .tv_nsec = UTIME_OMIT },
                                      { .tv_nsec = UTIME_NOW } };
    int rc = checked(utimensat(AT_FDCWD, path, times, 0));

    return rc == -EPERM ? checked(truncate(path, INT64_MAX)) : rc;
}

/* The kernel may have taken a device node from its cache. */
static int raise_close(int fd)
{
    int opened = S_ISREG(cached_stat(fd).stx_mode)
                     ? checked(open(path_of(fd).text, O_WRONLY | O_NONBLOCK))
                     : -EINVAL;

    return opened >= 0 ? checked(close(opened)) : opened;
}

/* IN_ATTRIB needs no permission, so it replaces an event that the kernel
 * refuses. Closes `fd`, which may be an error. */
static int raise_events(int fd, unsigned events)
{
    const struct fd_path path = path_of(fd);
    int rc = 0;

    if (fd < 0) {
        return fd;
    }
    if (((events & ECHO_MODIFY) != 0 && raise_modify(path.text) != 0) ||
        (events & ECHO_ATTRIB) != 0) {
        rc = checked(removexattr(path.text, ECHO_XATTR));
    }
    if ((events & ECHO_CLOSE) != 0 && raise_close(fd) != 0) {
        rc = checked(removexattr(path.text, ECHO_XATTR));
    }
    (void)close(fd);
    return rc;
}

static int create(int directory, const char *name, unsigned events)
{
    if ((events & ECHO_CLOSE) != 0) {
        return raise_events(
            open_below(directory, name, O_WRONLY | O_CREAT | O_EXCL),
            events & ~(unsigned)ECHO_CLOSE);
    }
    assert(events == 0);
    return checked(mknodat(directory, name, S_IFREG, 0));
}

static int make_call(struct caller *caller, struct echo_call *call)
{
    int directory = caller->fds[call->slots[0]];
    const char *name = call->names[0];

    switch (call->verb) {
    case ECHO_ATTACH:
        return attach(caller, call);
    case ECHO_RELEASE:
        for (int slot = ECHO_SLOTS - 1; slot >= call->slots[0]; slot--) {
            (void)set_slot(caller, slot, -EBADF);
        }
        return 0;
    case ECHO_SHRINK:
        return shrink(directory);
    case ECHO_VISIT:
        return raise_events(open_below(directory, call->path, O_PATH), 0);
    case ECHO_ENTER:
        return set_slot(caller, call->slots[1],
                        open_below(directory, name, O_PATH | O_DIRECTORY));
    case ECHO_TOUCH:
        return raise_events(name[0] != '\0'
                                ? open_below(directory, name, O_PATH)
                                : checked(dup(directory)),
                            call->events);
    case ECHO_CREATE:
        return create(directory, name, call->events);
    case ECHO_MKDIR:
        return checked(mkdirat(directory, name, 0));
    case ECHO_UNLINK:
        return checked(unlinkat(directory, name, 0));
    case ECHO_RMDIR:
        return checked(unlinkat(directory, name, AT_REMOVEDIR));
    case ECHO_RENAME:
        return checked(renameat(directory, name, caller->fds[call->slots[1]],
                                call->names[1]));
    }
    return -EINVAL;
}

static bool is_one_name(const char *name)
{
    return strchr(name, '/') == nullptr && strcmp(name, "..") != 0;
}

[[noreturn]] void echo_call_run(void)
{
    struct caller caller = { .lacks_namespaces = false };
    struct echo_call call;

    companion_begin(ECHO_NAME);
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    memset(caller.fds, -1, sizeof caller.fds);
    while (recv(STDIN_FILENO, &call, sizeof call, 0) > 0) {
        int rc = is_one_name(call.names[0]) && is_one_name(call.names[1])
                     ? make_call(&caller, &call)
                     : -EINVAL;

        (void)send(STDIN_FILENO, &rc, sizeof rc, MSG_NOSIGNAL);
    }
    _exit(0);
}

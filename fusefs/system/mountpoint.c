#include "fusefs/system/mountpoint.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>
#ifndef FSOPEN_CLOEXEC /* before glibc 2.36 */
#include <linux/mount.h>
#endif

#include "common/array.h"
#include "common/config.h"
#include "common/local_dir.h"
#include "common/thread/spawn.h"

#define FUSE_DEVICE        "/dev/fuse"
#define FUSE_DEVICE_NUMBER makedev(10, 229)
#define DESCRIPTORS        "/dev/fd/"

/* A dead mount fails a request at once. One that takes this long has a client.
 */
constexpr unsigned PROBE_S = 2;

/* The kernel queues INIT during mount(2), which may not have returned yet. */
constexpr int INIT_WAIT_MS = 1000;

/* ---------------------------------------------------------------- mountinfo */

bool mountpoint_is_automounter(void)
{
    MOUNTPOINT_READ(table);
    struct mountpoint_line parsed;
    bool is_found = false;

    while (!is_found && mountpoint_next(&table, &parsed)) {
        is_found = parsed.autofs_group != 0 && parsed.autofs_group == getpgrp();
    }
    return is_found;
}

bool mountpoint_is_helper(void)
{
    return strncmp(program_invocation_short_name, "mount.", strlen("mount.")) ==
           0;
}

bool mountpoint_is_bound(const struct mountpoint_line *mount, const char *path)
{
    MOUNTPOINT_READ(table);
    struct mountpoint_line parsed;
    bool is_found = false;

    while (!is_found && mountpoint_next(&table, &parsed)) {
        is_found = mountpoint_is_same_filesystem(&parsed, mount) &&
                   strcmp(parsed.root + 1, path) == 0;
    }
    return is_found;
}

static bool is_same_mount(const struct mountpoint_line *a,
                          const struct mountpoint_line *b)
{
    return a->id == b->id && mountpoint_is_same_filesystem(a, b);
}

bool mountpoint_is_reachable(const struct mountpoint_line *mount)
{
    struct statx root;

    return statx(AT_FDCWD, mount->path,
                 AT_STATX_DONT_SYNC | AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT, 0,
                 &root) == 0 &&
           root.stx_dev_major == mount->device_major &&
           root.stx_dev_minor == mount->device_minor;
}

static int update(struct mountpoint_line *mount)
{
    bool is_shared = mount->is_shared;
    MOUNTPOINT_READ(table);
    struct mountpoint_line parsed;
    bool is_attached = false;
    bool has_children = false;

    if (table.rc != 0) {
        return table.rc;
    }
    while (mountpoint_next(&table, &parsed)) {
        if (is_same_mount(&parsed, mount)) {
            *mount = parsed;
            mount->is_shared = is_shared;
            is_attached = true;
        } else if (parsed.parent_id == mount->id) {
            has_children = true;
        }
    }
    if (!is_attached) {
        return -ENOENT;
    }
    return has_children ? -EBUSY : 0;
}

int mountpoint_list(const struct mountpoint_line *like,
                    struct mountpoint_line **ret_lines,
                    size_t *ret_n)
{
    MOUNTPOINT_READ(table);
    struct mountpoint_line parsed;
    int rc = table.rc;

    *ret_lines = nullptr;
    *ret_n = 0;
    while (rc == 0 && mountpoint_next(&table, &parsed)) {
        if (mountpoint_is_gabion(&parsed) &&
            (like == nullptr || mountpoint_is_same_filesystem(like, &parsed))) {
            rc = ARRAY_GROW(ret_lines, *ret_n);
            if (rc == 0) {
                (*ret_lines)[(*ret_n)++] = parsed;
            }
        }
    }
    return rc;
}

int mountpoint_update(struct mountpoint_line *mount)
{
    struct mountpoint_line *others = nullptr;
    size_t n;
    int rc = update(mount);

    if (rc == -ENOENT && mount->is_shared &&
        mountpoint_list(mount, &others, &n) == 0 && n > 0) {
        mount->id = others[0].id;
        rc = update(mount);
    }
    free(others);
    return rc;
}

int mountpoint_locate(struct mountpoint_line *mount)
{
    int rc = mountpoint_update(mount);

    return (rc == 0 || rc == -EBUSY) && !mountpoint_is_reachable(mount)
               ? -ENOENT
               : rc;
}

int mountpoint_restrict(const char *path, uint64_t attributes)
{
    struct mount_attr attr = { .attr_set = attributes };

    return syscall(SYS_mount_setattr, AT_FDCWD, path, AT_SYMLINK_NOFOLLOW,
                   &attr, sizeof attr) == 0
               ? 0
               : -errno;
}

/* ---------------------------------------------------- the directory below it
 */

/* Returns the last component. */
static const char *split(const char *path, char ret_parent[PATH_MAX])
{
    const char *name = strrchr(path, '/') + 1;

    (void)snprintf(ret_parent, PATH_MAX, "%.*s", (int)(name - path), path);
    return name;
}

/* A copy of the outer mount has none of the mounts below it. */
int mountpoint_open_bare(const char *path)
{
    char parent[PATH_MAX];
    const char *name = split(path, parent);
    int outer = (int)syscall(SYS_open_tree, AT_FDCWD, parent,
                             OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    int dir = outer >= 0
                  ? openat(outer, name,
                           O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
                  : -1;

    dir = dir >= 0 ? dir : -errno;
    if (outer >= 0) {
        (void)close(outer);
    }
    return dir;
}

/* A lookup of the path could wait for a cluster. */
unsigned mountpoint_find_local_parent(const char *path)
{
    struct mountpoint_line outer;
    char parent[PATH_MAX];

    return *split(path, parent) != '\0' &&
                   mountpoint_find_around(parent, &outer) == 0 &&
                   strncmp(outer.type, "fuse", strlen("fuse")) != 0
               ? outer.id
               : 0;
}

/* ------------------------------------------------------------------- checks */

static bool is_mounted(const char *path)
{
    struct mountpoint_line mount;

    return mountpoint_find(path, &mount) == 0 && mountpoint_is_gabion(&mount);
}

bool mountpoint_is_covered(const char *path)
{
    struct mountpoint_line mount;

    return mountpoint_find(path, &mount) == 0 &&
           strcmp(mount.type, MOUNTPOINT_COVER_TYPE) == 0;
}

/* Exit with 0 if the mount is dead. The kernel never caches statfs(2). */
[[noreturn]] static void probe(const char *path)
{
    const struct sigaction action = { .sa_handler = SIG_DFL };
    struct statfs unused;
    sigset_t none;

    (void)close_range(0, UINT_MAX, 0);
    (void)sigemptyset(&none);
    (void)pthread_sigmask(SIG_SETMASK, &none, nullptr);
    (void)sigaction(SIGALRM, &action, nullptr);
    (void)alarm(PROBE_S);
    _exit(statfs(path, &unused) == 0 ||
                  (errno != ENOTCONN && errno != ECONNABORTED)
              ? 1
              : 0);
}

/* Only a fatal signal ends a FUSE request, so a child process makes it. */
bool mountpoint_is_dead(const char *path)
{
    pid_t child =
        is_mounted(path) || mountpoint_is_covered(path) ? _Fork() : -1;
    int status = -1;

    if (child == 0) {
        probe(path);
    }
    while (child > 0 && waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    return status == 0;
}

/* realpath(3), which would access a dead mount if the path ended in a slash. */
static char *resolve(const char *path)
{
    char trimmed[PATH_MAX];
    size_t length = strlen(path);

    while (length > 1 && path[length - 1] == '/') {
        length--;
    }
    if (length >= sizeof trimmed) {
        errno = ENAMETOOLONG;
        return nullptr;
    }
    memcpy(trimmed, path, length);
    trimmed[length] = '\0';
    return realpath(trimmed, nullptr);
}

bool mountpoint_has_entries(const char *path)
{
    int bare = is_mounted(path) ? -1
               : mountpoint_is_covered(path)
                   ? mountpoint_open_bare(path)
                   : open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    LOCAL_DIR(dir, bare, nullptr);

    if (bare >= 0) {
        (void)close(bare);
    }
    return local_dir_next(&dir);
}

static int check_device(struct errmsg *msg)
{
    if (access(FUSE_DEVICE, F_OK) == 0) {
        return 0;
    }
    errmsg_set(msg,
               "%s is missing: load the kernel module with 'modprobe fuse', or "
               "pass the device to this container",
               FUSE_DEVICE);
    return -ENODEV;
}

static int check_directory(const char *given,
                           const char *path,
                           struct errmsg *msg)
{
    struct stat stat;
    int rc;

    if (mountpoint_is_dead(path)) {
        return 0;
    }
    if (is_mounted(path)) {
        errmsg_set(
            msg, "mountpoint %s: a Gabion filesystem is already mounted there",
            given);
        return -EBUSY;
    }
    if (lstat(path, &stat) != 0) {
        rc = -errno;
        errmsg_set(msg, "mountpoint %s: %s", given, err_text(rc));
        return rc;
    }
    if (!S_ISDIR(stat.st_mode)) {
        errmsg_set(msg, "mountpoint %s is not a directory", given);
        return -ENOTDIR;
    }
    return 0;
}

int mountpoint_check(const char *path, char **ret_path, struct errmsg *msg)
{
    char *real = resolve(path);
    int rc;

    if (real == nullptr && errno == ENOTCONN) {
        errmsg_set(msg,
                   "mountpoint %s: stale mount, its client process has died; "
                   "unmount it with 'fusermount3 -u %s'",
                   path, path);
        return -ENOTCONN;
    }
    if (real == nullptr) {
        rc = -errno;
        errmsg_set(msg, "mountpoint %s: %s", path, err_text(rc));
        return rc;
    }
    rc = check_directory(path, real, msg);
    if (rc == 0) {
        rc = check_device(msg);
    }
    if (rc != 0) {
        free(real);
        return rc;
    }
    *ret_path = real;
    return 0;
}

void mountpoint_explain_used(const char *path, struct errmsg *msg)
{
    errmsg_set(
        msg,
        "mountpoint %s: another client has already served this descriptor; "
        "mount a new one",
        path);
}

int mountpoint_take_descriptor(const char *path,
                               int *ret_fd,
                               struct errmsg *msg)
{
    struct pollfd device = { .events = POLLIN };
    struct stat stat;
    uint64_t number;

    if (strncmp(path, DESCRIPTORS, strlen(DESCRIPTORS)) != 0 ||
        config_parse_uint(path + strlen(DESCRIPTORS), 0, INT_MAX, &number) !=
            0) {
        return 0;
    }
    device.fd = (int)number;
    if (fstat(device.fd, &stat) == 0 && S_ISDIR(stat.st_mode)) {
        return 0;
    }
    if (device.fd <= STDERR_FILENO || fstat(device.fd, &stat) != 0 ||
        !S_ISCHR(stat.st_mode) || stat.st_rdev != FUSE_DEVICE_NUMBER) {
        errmsg_set(msg,
                   "mountpoint %s is not an open descriptor of " FUSE_DEVICE
                   " above 2",
                   path);
        return -EBADF;
    }
    if (poll(&device, 1, INIT_WAIT_MS) == 0) {
        mountpoint_explain_used(path, msg);
        return -EBUSY;
    }
    if ((device.revents & POLLERR) != 0) {
        errmsg_set(
            msg,
            "mountpoint %s: the descriptor has not been mounted, or its mount "
            "was disconnected when an earlier client died; mount a new one",
            path);
        return -ENOTCONN;
    }
    (void)fcntl(device.fd, F_SETFD, FD_CLOEXEC);
    *ret_fd = device.fd;
    return 0;
}

bool mountpoint_run(const char *program,
                    const char *option,
                    const char *mountpoint)
{
    const char *const argv[] = { program, option, "--", mountpoint, nullptr };

    return spawn_run(&(struct spawn){ .argv = argv }) == 0;
}

bool mountpoint_detach(const char *path)
{
    return umount2(path, MNT_DETACH | UMOUNT_NOFOLLOW) == 0 ||
           mountpoint_run("fusermount3", "-uz", path);
}

int mountpoint_open_private(const char *type, const char *const *options)
{
    int context = (int)syscall(SYS_fsopen, type, FSOPEN_CLOEXEC);
    int rc = 0;

    if (context < 0) {
        return -errno;
    }
    for (; rc == 0 && options != nullptr && *options != nullptr; options += 2) {
        rc = (int)syscall(SYS_fsconfig, context,
                          options[1] != nullptr ? FSCONFIG_SET_STRING
                                                : FSCONFIG_SET_FLAG,
                          options[0], options[1], 0);
    }
    rc = rc != 0 ? rc
                 : (int)syscall(SYS_fsconfig, context, FSCONFIG_CMD_CREATE,
                                nullptr, nullptr, 0);
    rc = rc != 0 ? rc : (int)syscall(SYS_fsmount, context, FSMOUNT_CLOEXEC, 0);
    rc = rc >= 0 ? rc : -errno;
    (void)close(context);
    return rc;
}

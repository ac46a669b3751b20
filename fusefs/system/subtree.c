#include "fusefs/system/subtree.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/openat2.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#ifndef FSOPEN_CLOEXEC /* before glibc 2.36 */
#include <linux/mount.h>
#endif

#include "fusefs/ops/companion.h"
#include "fusefs/options/option_list.h"
#include "fusefs/system/fuseblk.h"
#include "fusefs/system/mountpoint.h"

constexpr size_t OPTIONS_MAX = 24;

/* mount(2) takes no more. */
constexpr int FLAGS_SIZE_MAX = 4096;

static int checked(long result)
{
    return result >= 0 ? (int)result : -errno;
}

static const char *next_flag(const char *flags)
{
    flags += option_list_first_length(flags);
    return flags + (*flags == ',');
}

/* --------------------------------------------------------------------- tops */

bool subtree_is_possible(void)
{
    int context = checked(syscall(SYS_fsopen, "tmpfs", FSOPEN_CLOEXEC));

    if (context >= 0) {
        (void)close(context);
    }
    return context >= 0 && checked(syscall(SYS_mount_setattr, -1, "", 0,
                                           nullptr, 0)) == -EINVAL;
}

struct option_pairs {
    const char *words[2 * OPTIONS_MAX + 1];
    size_t n;
};

static void add(struct option_pairs *pairs, const char *key, const char *value)
{
    assert(pairs->n < 2 * OPTIONS_MAX);
    pairs->words[pairs->n++] = key;
    pairs->words[pairs->n++] = value;
}

/* Only labels have values. Modifies `flags`, and borrows it. */
static void add_labels(struct option_pairs *pairs, char *flags)
{
    while (*flags != '\0' && pairs->n < 2 * OPTIONS_MAX) {
        char *value = flags;
        const char *key;

        flags += option_list_first_length(flags);
        if (*flags == ',') {
            *flags++ = '\0';
        }
        key = strsep(&value, "=");
        if (value != nullptr) {
            value += *value == '"';
            value[strcspn(value, "\"")] = '\0';
            add(pairs, key, value);
        }
    }
}

int subtree_open(const struct subtree_filesystem *filesystem)
{
    struct option_pairs pairs = { .n = 0 };
    char flags[FLAGS_SIZE_MAX];
    char device[16];
    char group[16];

    if (snprintf(flags, sizeof flags, "%s", filesystem->flags) >=
        (int)sizeof flags) {
        return -E2BIG;
    }
    (void)snprintf(device, sizeof device, "%d", filesystem->device);
    (void)snprintf(group, sizeof group, "%u", (unsigned)getgid());
    add(&pairs, "source", filesystem->source);
    add(&pairs, "subtype", "gabion");
    add(&pairs, "fd", device);
    add(&pairs, "rootmode", "40000");
    add(&pairs, "user_id", "0");
    add(&pairs, "group_id", group);
    add(&pairs, "default_permissions", nullptr);
    add(&pairs, "allow_other", nullptr);
    if (filesystem->is_fuseblk) {
        add(&pairs, "blksize", "4096");
    }
    if (filesystem->is_read_only) {
        add(&pairs, "ro", nullptr);
    }
    add_labels(&pairs, flags);
    return mountpoint_open_private(filesystem->is_fuseblk ? "fuseblk" : "fuse",
                                   pairs.words);
}

int subtree_reopen(int device,
                   const struct mountpoint_line *mount,
                   const char *flags)
{
    char source[32] = "gabion";
    const struct subtree_filesystem filesystem = {
        .device = device,
        .source = source,
        .flags = flags,
        .is_fuseblk = mount->device_major != 0,
        .is_read_only = mount->has_read_only_filesystem,
    };
    unsigned number;
    int rc = 0;

    if (filesystem.is_fuseblk) {
        rc = fuseblk_find_number(mount->device_major, mount->device_minor,
                                 &number);
        (void)snprintf(source, sizeof source, "/dev/loop%u",
                       rc == 0 ? number : 0);
    }
    return rc != 0 ? rc : subtree_open(&filesystem);
}

/* What is mounted below one mount must not appear below the other. */
int subtree_copy(const struct mountpoint_line *mount)
{
    struct mount_attr attr = { .propagation = MS_PRIVATE };
    int top = checked(syscall(SYS_open_tree, AT_FDCWD, mount->path,
                              OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC |
                                  AT_NO_AUTOMOUNT | AT_SYMLINK_NOFOLLOW));
    int rc = top < 0 ? top
                     : checked(syscall(SYS_mount_setattr, top, "",
                                       AT_EMPTY_PATH, &attr, sizeof attr));

    if (top >= 0 && rc != 0) {
        (void)close(top);
    }
    return rc != 0 ? rc : top;
}

int subtree_identify(int top, struct mountpoint_line *ret_line)
{
    struct statx root;

    if (statx(top, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &root) != 0) {
        return -errno;
    }
    *ret_line = (struct mountpoint_line){ .id = (unsigned)root.stx_mnt_id,
                                          .device_major = root.stx_dev_major,
                                          .device_minor = root.stx_dev_minor };
    return 0;
}

int subtree_allow_writes(int top)
{
    int context = checked(
        syscall(SYS_fspick, top, "", FSPICK_EMPTY_PATH | FSPICK_CLOEXEC));
    int rc = context < 0
                 ? context
                 : checked(syscall(SYS_fsconfig, context, FSCONFIG_SET_FLAG,
                                   "rw", nullptr, 0));

    if (rc == 0) {
        rc = checked(syscall(SYS_fsconfig, context, FSCONFIG_CMD_RECONFIGURE,
                             nullptr, nullptr, 0));
    }
    if (context >= 0) {
        (void)close(context);
    }
    return rc;
}

/* ---------------------------------------------------------------- the child */

/* Only the root of a mount can be made private. After chroot(2), "/" may be
 * none, and entering the namespace again leads to its real root. */
static int enter_private_namespace(void)
{
    int self;

    if (unshare(CLONE_NEWNS) != 0) {
        return -errno;
    }
    if (mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0) {
        return 0;
    }
    /* cppcheck-suppress resourceLeak ; the process is about to exit */
    self = open("/proc/self/ns/mnt", O_RDONLY | O_CLOEXEC);
    return self >= 0 && setns(self, CLONE_NEWNS) == 0
               ? checked(
                     mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr))
               : -errno;
}

/* Before Linux 6.15, only an attached mount can be copied. The lookup may wait
 * for the cluster, so it precedes the namespace, which keeps all filesystems of
 * the machine in use. */
static int copy_directory(int top, const char *path)
{
    struct open_how how = { .flags = O_PATH | O_DIRECTORY,
                            .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS };
    int directory = checked(syscall(SYS_openat2, top, path, &how, sizeof how));
    int rc = directory < 0 ? directory : enter_private_namespace();

    if (rc == 0) {
        rc = checked(syscall(SYS_move_mount, top, "", AT_FDCWD, "/",
                             MOVE_MOUNT_F_EMPTY_PATH));
    }
    return rc != 0 ? rc
                   : checked(syscall(SYS_open_tree, directory, "",
                                     OPEN_TREE_CLONE | AT_EMPTY_PATH));
}

/* The exit code is the errno. */
[[noreturn]] static void run_child(int socket, int top, const char *path)
{
    struct companion_message message = { .n_fds = 1 };
    unsigned low = (unsigned)MIN(socket, top);
    unsigned high = (unsigned)MAX(socket, top);

    assert(low > 0);
    (void)close_range(0, low - 1, 0);
    (void)close_range(low + 1, high - 1, 0);
    (void)close_range(high + 1, UINT_MAX, 0);
    message.fds[0] = *path != '\0' ? copy_directory(top, path) : top;
    _exit(message.fds[0] < 0 ? -message.fds[0]
                             : -companion_send(socket, &message));
}

int subtree_start(struct subtree_child *child, int top, const char *path)
{
    int pair[2];
    pid_t pid;
    int rc;

    assert(path[0] != '/');
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) {
        return -errno;
    }
    pid = _Fork();
    if (pid == 0) {
        run_child(pair[1], top, path);
    }
    rc = pid > 0 ? 0 : -errno;
    (void)close(pair[1]);
    if (rc != 0) {
        (void)close(pair[0]);
        return rc;
    }
    *child = (struct subtree_child){ .pid = pid, .socket = pair[0] };
    return 0;
}

int subtree_finish(struct subtree_child *child)
{
    struct companion_message message;
    int status = 0;
    int tree;

    assert(child->pid > 0);
    (void)TEMP_FAILURE_RETRY(waitpid(child->pid, &status, 0));
    if (companion_receive(child->socket, MSG_DONTWAIT, &message) &&
        message.n_fds == 1) {
        tree = message.fds[0];
    } else {
        tree = WIFEXITED(status) && WEXITSTATUS(status) != 0
                   ? -WEXITSTATUS(status)
                   : -EINTR;
    }
    (void)close(child->socket);
    child->pid = 0;
    return tree;
}

/* ---------------------------------------------------------------- attaching */

static uint64_t parse_attributes(const char *flags)
{
    static const struct {
        const char *name;
        uint64_t bit;
    } known[] = {
        { "suid", MOUNT_ATTR_NOSUID },
        { "dev", MOUNT_ATTR_NODEV },
        { "exec", MOUNT_ATTR_NOEXEC },
        { "atime", MOUNT_ATTR_NOATIME },
    };
    uint64_t attributes = 0;

    for (; *flags != '\0'; flags = next_flag(flags)) {
        bool is_negated = strncmp(flags, "no", 2) == 0;
        const char *name = is_negated ? flags + 2 : flags;

        for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
            if (option_list_first_length(name) == strlen(known[i].name) &&
                strncmp(name, known[i].name, option_list_first_length(name)) ==
                    0) {
                attributes = is_negated ? attributes | known[i].bit
                                        : attributes & ~known[i].bit;
            }
        }
    }
    return attributes;
}

/* The flags are set first, because a later change would not reach the copies in
 * other namespaces. */
int subtree_attach(int tree,
                   const char *flags,
                   uint64_t attributes,
                   const char *mountpoint)
{
    struct mount_attr attr = {
        .attr_set = parse_attributes(flags) | attributes,
        .attr_clr = MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV |
                    MOUNT_ATTR_NOEXEC | MOUNT_ATTR__ATIME,
    };
    int rc = checked(syscall(SYS_mount_setattr, tree, "", AT_EMPTY_PATH, &attr,
                             sizeof attr));

    return rc != 0 ? rc
                   : checked(syscall(SYS_move_mount, tree, "", AT_FDCWD,
                                     mountpoint, MOVE_MOUNT_F_EMPTY_PATH));
}

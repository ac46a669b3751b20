/* Mounts one directory of a FUSE filesystem whose root is mounted nowhere.
 *
 * A *top* is a descriptor of a mount that is not attached. The kernel gives a
 * new top of an existing filesystem to a process that has its FUSE device. No
 * process therefore holds a top for long, and the filesystem ends with the last
 * of its visible mounts. All of this needs CAP_SYS_ADMIN. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "common/config/mountpoint_line.h"

#include "client/ledger/handover_marks.h"

/* Whether this process has that privilege, and Linux 5.12 or later. */
bool subtree_is_possible(void);

struct subtree_filesystem {
    int device;         /* /dev/fuse: a new one, or that of the filesystem */
    const char *source; /* borrowed; of fuseblk, the path of the loop device */
    const char *flags; /* borrowed: options.mount_flags, for SELinux's labels */
    bool is_fuseblk;
    bool is_read_only;
};

/* Return a top, or a negative errno of mountpoint_open_private(). The
 * filesystem is open to all users. Allocates no memory. */
int subtree_open(const struct subtree_filesystem *filesystem);

/* subtree_open() for the filesystem of `mount`, and a top that will never be
 * attached. */
int subtree_reopen(int device,
                   const struct mountpoint_line *mount,
                   const char *flags);

/* Return a top that is a copy of a visible mount, or a negative errno. */
int subtree_copy(const struct mountpoint_line *mount);

/* Set the id and the device number of a top, and clear the other members.
 * Sends no request. Errors: those of statx(2) */
MUST_CHECK int subtree_identify(int top, struct mountpoint_line *ret_line);

/* Make its filesystem writable. Each read-only mount of that stays so.
 * Errors: those of fspick(2) */
MUST_CHECK int subtree_allow_writes(int top);

/* The child process that looks up a directory, and makes a mount of it. A
 * client must not access its own filesystem. */
struct subtree_child {
    pid_t pid TRANSIENT; /* 0: none */
    int socket TRANSIENT;
};

/* Start it for the relative `path`, which is "" for the top itself. `top` stays
 * the caller's. Errors: those of fork(2) */
MUST_CHECK int subtree_start(struct subtree_child *child,
                             int top,
                             const char *path);

/* Wait for the child, and return its mount, or a negative errno. */
int subtree_finish(struct subtree_child *child);

/* Attach such a mount, with the flags of options.mount_flags and further
 * MOUNT_ATTR_ flags. Errors: those of move_mount(2) */
MUST_CHECK int subtree_attach(int tree,
                              const char *flags,
                              uint64_t attributes,
                              const char *mountpoint);

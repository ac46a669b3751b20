/* What a process has open, and what the replaced file calls have in common. */
#pragma once

#include <dirent.h>
#include <fcntl.h>
#include <unistd.h>

#include "tests/sim/cluster/disk/vnode.h"
#include "tests/sim/cluster/os/replace.h"

constexpr int DESCRIPTORS_MAX = 2048;
#define FD_LINKS "/proc/self/fd/"

/* The struct lasts until the run ends: see vnode.h. */
struct description {
    struct vnode *vnode; /* counted */
    unsigned n_holders;
    int flags;
    int flock; /* LOCK_SH, LOCK_EX or 0 */
    uint64_t offset;
    unsigned n_reported; /* of the file's errors of writeback */
    LIST_ENTRY(description) link;
};

struct process_files {
    struct description *open[DESCRIPTORS_MAX]; /* counted */
    LIST_HEAD(, mapping) mappings;
    LIST_HEAD(, stream) streams;
};

/* Those of the current process. */
struct process_files *descriptors(void);

/* Returns the new descriptor. */
int descriptor_open(struct vnode *vnode, int flags);

/* Ends the run unless `fd` is open: it could have been another thread's. */
struct description *descriptor_get(int fd);

/* Resolve a path as the calls whose names end with "at" do. Of `flags`,
 * AT_SYMLINK_NOFOLLOW and AT_EMPTY_PATH count.
 * Errors: -EIO; those of vnode_resolve() */
int descriptor_resolve(int dir,
                       const char *path,
                       int flags,
                       struct place *ret_place);

/* As descriptor_resolve(), for a file that must exist. */
int descriptor_find(int dir,
                    const char *path,
                    int flags,
                    struct vnode **ret_vnode);

/* Trace a call, and turn a negative `rc` into errno and -1. */
int call_result(const char *call, const char *path, int rc);

/* Release the fcntl(2) locks that the process has on the file. */
void range_locks_release(struct vnode *file, const struct process *process);

void mappings_release(struct process_files *files);

/* The calls on which others are built. */
REPLACE(openat64);
REPLACE(close);
REPLACE(read);
REPLACE(write);
REPLACE(stat64);
REPLACE(lstat64);

/* Finds the mounts whose mount points are inside this filesystem, in the mount
 * tables of all visible processes. Sends no request. Thread-safe. */
#pragma once

#include <limits.h>
#include <sys/types.h>

struct inner_mounts {
    bool is_found; /* something is mounted on the directory, or below it */
    pid_t process; /* that sees the directory at `path`; 0: none does */
    char path[PATH_MAX];
};

/* `directory` is the path that the kernel has in the filesystem `device`,
 * relative to its root and with a slash after each name. */
void inner_mounts_find(dev_t device,
                       const char *directory,
                       struct inner_mounts *ret_mounts);

/* Translates a path on a mount of this machine into one in the cluster. */
#pragma once

#include <limits.h>

#include "common/err.h"
#include "common/memory/arena.h"

struct local_path {
    char path[PATH_MAX];  /* from the filesystem's root: "/" or "/home/ann" */
    char hosts[PATH_MAX]; /* of the mount's source; "": it is not on a mount */
    /* "" unless root or the caller has mounted it. Another user's mount could
     * claim anything about itself. */
    char mount_point[PATH_MAX];
};

/* Whether a program that creates `path` would write to a Gabion mount. */
bool local_path_is_on_mount(const char *path);

/* Whether `path` is on a mount that has not connected yet. Calls there wait. */
bool local_path_is_waiting(const char *path);

/* Translate `operand`, whose last components need not exist. An absolute path
 * outside all Gabion mounts is only normalized. A symbolic link is followed
 * only if it is outside Gabion, and belongs to root or the caller.
 *
 * Errors, described in `msg`: -EINVAL it is relative and not on a mount;
 * -EHOSTUNREACH its mount has not connected yet; -ENAMETOOLONG */
MUST_CHECK int local_path_translate(const char *operand,
                                    struct local_path *ret_local,
                                    struct errmsg *msg);

/* Like realpath(3), but the last components may be missing or unreadable. */
const char *local_path_canonical(const char *path, struct arena *arena);

/* Where a directory of this machine is stored. Strings are in the arena. */
#pragma once

#include "common/memory/arena.h"

struct host_mount {
    const char *point;
    bool is_whole; /* it shows a filesystem's root, unlike most bind mounts */
};

/* The mount that has the canonical `path`, or would have it. This does not
 * access the path. */
struct host_mount host_mounts_find(const char *path, struct arena *arena);

/* Whether two directories are on one filesystem, or on partitions of one disk.
 */
bool host_mounts_share_disk(const char *a, const char *b);

/* Finding out whether a path leads into a filesystem, without sending a request
 * to that filesystem. A process that serves a mount, or is about to, would wait
 * for itself. */
#pragma once

#include <sys/types.h>

/* Whether resolving `path` would reach the filesystem `device`, also through
 * symbolic links and bind mounts. The path need not exist to its end. */
bool path_walk_enters(const char *path, dev_t device);

/* Whether resolving `path` would pass through the directory `mountpoint`, on
 * which a filesystem is about to be mounted. */
bool path_walk_passes(const char *path, const char *mountpoint);

/* Finds a mount of this machine that shows some of the same files as another.
 *
 * Two mounts have different device numbers, so cp(1) and mv(1) take one file
 * for two, and can destroy it. A bind mount has the number of its original.
 *
 * The cluster of a mount is recognized by the addresses in its source. Its
 * client gets no request, because that may be stopped. */
#pragma once

#include <limits.h>

#include "client/api/client_config.h"

struct client;
struct cluster_map;

struct mount_overlap {
    char path[PATH_MAX]; /* the other mount's mount point */
    bool is_outer;       /* its directory is the given one, or above it */
    char rest[PATH_MAX]; /* from the outer directory to the inner: "", "/a/b" */
};

/* Search for a mount of the cluster `map` that overlaps `config->subdir`, apart
 * from one at `mountpoint`. An outer one is preferred. May block to resolve
 * names. A snapshot overlaps nothing. */
bool mount_overlap_find(const struct client_config *config,
                        const struct cluster_map *map,
                        const char *mountpoint,
                        struct mount_overlap *ret_overlap);

/* Whether it would find a mount of this source. */
bool mount_overlap_has_source(const struct client_config *config,
                              const struct cluster_map *map,
                              const char *source);

/* mount_overlap_find() for a connected client. */
bool fs_find_overlap(const struct client *client,
                     const char *mountpoint,
                     struct mount_overlap *ret_overlap);

/* What this mount must keep to: the cluster confines some clients to a
 * directory, or to reading. Its nodes see to it; here it is only where the way
 * begins. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/cluster_map.h"

#include "client/cluster/client_config.h"

struct confines {
    uint64_t ino;      /* inode of the directory where the way begins */
    unsigned depth;    /* its depth in the filesystem */
    const char *rest;  /* borrowed from the settings: the way from there */
    bool is_read_only; /* nothing may be changed */
    bool is_squashed;  /* its root is nobody: see proto/root_only.h */
};

/* Look up the mount's identity in the map. Errors, told in `msg`: -EACCES it
 * may not mount what it wants; those of identity_load() */
MUST_CHECK int confines_find(const struct client_config *settings,
                             const struct cluster_map *map,
                             struct confines *ret_confines,
                             struct errmsg *msg);

/* What the cluster lets this client do in a second. */
struct cluster_limits confines_limits(const struct client_config *settings,
                                      const struct cluster_map *map);

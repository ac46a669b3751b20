/* The restrictions on this mount. The cluster can confine a client to a
 * directory, or to read-only access. The nodes enforce this; the client only
 * needs to know where path resolution starts. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/tls/identity.h"

#include "client/api/client_config.h"

struct restrictions {
    uint64_t ino;          /* directory where path resolution starts */
    unsigned depth;        /* its depth in the filesystem */
    const char *rest;      /* borrowed from the settings: the remaining path */
    bool is_read_only;     /* nothing may be changed */
    Gabion__Squash squash; /* see cluster/meta/root_only.h */
};

/* Look up the mount's identity, which may be NULL, in the map. Errors,
 * described in `msg`: -EACCES the client may not mount the requested directory
 */
MUST_CHECK int restrictions_find(const struct client_config *settings,
                                 const struct identity *identity,
                                 const struct cluster_map *map,
                                 struct restrictions *ret_restrictions,
                                 struct errmsg *msg);

/* The client's restrictions if they confine it to a directory, or else NULL.
 * They are borrowed from the map. */
const struct cluster_restrictions *restrictions_confining(
    const struct identity *identity,
    const struct cluster_map *map);

/* The per-second rate limits that the cluster sets for this client. */
struct cluster_limits restrictions_limits(const struct identity *identity,
                                          const struct cluster_map *map);

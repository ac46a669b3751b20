/* The directories that clients are confined to: finding them, and making new
 * ones (proto/ino.h). */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

struct realm_place {
    uint64_t parent;  /* inode of the directory that it is in */
    const char *name; /* borrowed from the path */
    uint64_t ino;     /* its own; 0: there is none of that name yet */
};

/* Where a client's directory is, or would be. `path` is like "/home/ann", with
 * no other '/'. Errors, told in `msg`: -ENOENT, -ENOTDIR of what is above;
 * -EEXIST it is there, but was not made for a client; those of shard_ask() */
MUST_CHECK int realm_find(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          const char *path,
                          struct realm_place *ret_place,
                          struct errmsg *msg);

/* Make the directory, root's and 0755, as the realm of that number. Errors,
 * told in `msg`: -EEXIST somebody has been faster; those of shard_ask() */
MUST_CHECK int realm_make(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          uint32_t realm,
                          struct realm_place *place,
                          struct errmsg *msg);

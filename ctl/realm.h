/* The directories that clients are confined to: finding them, and making new
 * ones (proto/ino.h). */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

struct realm_place {
    uint64_t parent;  /* inode of the parent directory */
    const char *name; /* borrowed from the path */
    uint64_t ino;     /* its inode; 0: it does not exist yet */
};

/* Look up a client's directory or, if it does not exist, its parent. `path` has
 * the form "/home/ann", without extra slashes.
 *
 * Errors, described in `msg`: -ENOENT, -ENOTDIR for an ancestor; -EEXIST the
 * path exists but was not created for a client; those of shard_ask() */
MUST_CHECK int realm_find(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          const char *path,
                          struct realm_place *ret_place,
                          struct errmsg *msg);

/* Create the directory as the root of `realm`, owned by root with mode 0755.
 *
 * Errors, described in `msg`: -EEXIST the name was created concurrently; those
 * of shard_ask() */
MUST_CHECK int realm_make(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          uint32_t realm,
                          struct realm_place *place,
                          struct errmsg *msg);

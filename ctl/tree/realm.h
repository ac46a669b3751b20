/* Finding and creating the directory to which a client is confined. Such a
 * directory is the root of a realm (cluster/meta/ino.h). */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

/* The result of a path lookup. */
struct realm_place {
    uint64_t ino;    /* the directory's inode; 0: it does not exist yet */
    uint64_t parent; /* its closest ancestor that exists */
    char *name;      /* borrowed: the part of the path below `parent` */
    /* If not NULL, realm_create() leaves the work to this function. */
    int (*create)(struct realm_place *place, uint32_t realm);
};

/* The owner and permissions of a new directory. */
struct realm_owner {
    uint32_t uid, gid, mode;
};

/* Look up a client's directory, as far as its path exists. `path` has the form
 * "/home/ann", without extra slashes.
 *
 * Errors, described in `msg`: -ENOTDIR; -ENAMETOOLONG; -EEXIST the path exists
 * but was not created for a client; those of shard_call() */
MUST_CHECK int realm_find(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          char *path,
                          struct realm_place *ret_place,
                          struct errmsg *msg);

/* Create the directory as the root of `realm`, and update `place`. Missing
 * ancestors are created too, owned by root with mode 0755, and remain after a
 * failure.
 *
 * Errors, described in `msg`: -EEXIST the directory was created concurrently;
 * those of realm_find() */
MUST_CHECK int realm_create(struct rpc_client *rpc,
                            const struct cluster_map *map,
                            uint32_t realm,
                            const struct realm_owner *owner,
                            struct realm_place *place,
                            struct errmsg *msg);

/* Create an ordinary directory with the name `place->name`, also on a full
 * cluster, and set `place->ino`. Errors: those of realm_create() */
MUST_CHECK int realm_create_plain(struct rpc_client *rpc,
                                  const struct cluster_map *map,
                                  const struct realm_owner *owner,
                                  struct realm_place *place,
                                  struct errmsg *msg);

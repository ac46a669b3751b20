/* The paths that commands take as operands.
 *
 * A path that leads into a Gabion mount of this machine means the file there.
 * Any other path must be absolute, and starts at the root of the Gabion
 * filesystem. */
#pragma once

#include <limits.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "cluster/usage/usage_client.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

struct light_client;

struct tree_path {
    char path[PATH_MAX]; /* from the filesystem's root: "/" or "/home/ann" */
    uint64_t ino;        /* 0: it does not exist */
    uint32_t type;       /* its type bits */
    uint64_t parent;     /* its closest ancestor that exists; 0 for the root */
    /* The last directory of the path that exists, which may be `ino`. */
    uint64_t directory;
    size_t directory_length; /* of its part of `path`; 0 for the root */
};

/* The highest directory that the caller may access. */
struct tree_top {
    const char *path; /* borrowed from the map; "" for the root */
    uint64_t ino;
};

struct tree_top tree_path_top(struct rpc_client *rpc,
                              const struct cluster_map *map);

/* Whether the caller is a client, and so may not administer the cluster. */
bool tree_path_is_client(struct rpc_client *rpc);

/* Return `rc`. If it may be the refusal of a client by a node of an earlier
 * release, describe that. `what` is the thing that the client has asked for. */
int tree_path_explain_refusal(struct rpc_client *rpc,
                              const struct cluster_map *map,
                              const char *what,
                              int rc,
                              struct errmsg *msg);

/* Look up `operand` as far as it exists.
 *
 * Errors, described in `msg`: -EINVAL it is relative and not on a mount; -EXDEV
 * its mount shows another cluster or directory; -ENAMETOOLONG; -ENOTDIR;
 * -EACCES it is outside tree_path_top(); those of light_client.h */
MUST_CHECK int tree_path_find(struct rpc_client *rpc,
                              const struct cluster_map *map,
                              const char *operand,
                              struct tree_path *ret_path,
                              struct errmsg *msg);

/* Like tree_path_find(), for a command that lists what is below the path. NULL
 * and the root stand for tree_path_top(). */
MUST_CHECK int tree_path_find_listed(struct rpc_client *rpc,
                                     const struct cluster_map *map,
                                     const char *operand,
                                     struct tree_path *ret_path,
                                     struct errmsg *msg);

/* Like tree_path_find(), for a normalized path from the filesystem's root. */
MUST_CHECK int tree_path_descend(struct light_client *light,
                                 const char *path,
                                 struct tree_path *ret_found);

/* Like tree_path_find(), for an existing directory. Errors: also -ENOENT */
MUST_CHECK int tree_path_resolve(struct rpc_client *rpc,
                                 const struct cluster_map *map,
                                 const char *operand,
                                 struct tree_path *ret_path,
                                 struct errmsg *msg);

/* Find the current path of a directory. `hint` is a path that it has had, or
 * NULL. Unless that is still right, each of its ancestors is listed.
 *
 * Errors, described in `msg`: -ENOENT it has been removed; -ENAMETOOLONG; those
 * of light_client.h */
MUST_CHECK int tree_path_of(struct rpc_client *rpc,
                            const struct cluster_map *map,
                            uint64_t directory,
                            const char *hint,
                            char ret_path[PATH_MAX],
                            struct errmsg *msg);

/* As usage_client_totals() for one directory, whose slot may have moved. */
MUST_CHECK int tree_path_measure(const struct usage_client *client,
                                 struct usage_total *total);

/* `gabion client`: who may mount the filesystem. */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

struct client_new {
    const char *name;
    const char *authority; /* a file */
    const char *file;      /* that is made: its identity */
    char *path;            /* what it may mount, like "/home/ann"; "": all */
    bool is_read_only;     /* it may only read */
    Gabion__Squash squash;
};

/* Make an identity for a client, by the authority, and have the cluster know of
 * it. A directory that it is confined to is made unless another client has it,
 * too. Errors, told in `msg`: those of create_identity(), map_change() and
 * ctl/realm.h; -EEXIST there is a client of that name, or the file */
MUST_CHECK int client_add(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          const struct client_new *client,
                          struct errmsg *msg);

/* Make another identity for a client that is there, for when the old one
 * expires or its key is to change: both are good. Errors: those of
 * create_identity(); -ENOENT */
MUST_CHECK int client_renew(const struct cluster_map *map,
                            const char *name,
                            const char *authority,
                            const char *path,
                            struct errmsg *msg);

/* Let a client in no more, mounts that it has included. Errors: those of
 * map_change(); -ENOENT */
MUST_CHECK int client_remove(struct rpc_client *rpc,
                             const struct cluster_map *map,
                             const char *name,
                             struct errmsg *msg);

/* What limits a client shall have: 0 none, else as ClientLimits
 * (cluster.proto). It keeps those that are not set. */
struct client_limits {
    bool sets_ops;
    uint32_t ops;
    bool sets_bytes;
    uint64_t bytes;
};

/* Limit what the mounts of a client may do in a second. Errors: those of
 * map_change(); -ENOENT */
MUST_CHECK int client_limit(struct rpc_client *rpc,
                            const struct cluster_map *map,
                            const char *name,
                            const struct client_limits *wish,
                            struct errmsg *msg);

/* Print what the cluster knows of a client, as client_list() does. Errors, told
 * in `msg`: -ENOENT */
MUST_CHECK int client_show(const struct cluster_map *map,
                           const char *name,
                           bool json,
                           FILE *file,
                           struct errmsg *msg);

/* Print who may mount, for people or as one JSON object. */
void client_list(const struct cluster_map *map, bool json, FILE *file);

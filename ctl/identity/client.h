/* `gabion client`: managing the clients that may mount the filesystem. */
#pragma once

#include <stdio.h>

#include "cli/output/json.h"
#include "cli/tree_command.h"
#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

struct client_new {
    const char *name;
    const char *authority; /* path of the authority's file */
    const char *file;      /* identity file to create */
    char *path;            /* subtree it may mount: "/home/ann"; "": all */
    bool is_read_only;     /* it may only read */
    Gabion__Squash squash;
    bool has_owner; /* a new `path` belongs to `uid` and `gid` */
    uint32_t uid, gid;
    FILE *notices; /* borrowed: for advice to the user; may be NULL */
};

/* Whether a new client has any restriction. */
bool client_is_confined(const struct client_new *client);

/* Find the client that has this name. It is borrowed from the map.
 * Errors, described in `msg`: -ENOENT */
MUST_CHECK int client_find(const struct cluster_map *map,
                           const char *name,
                           const struct cluster_client_entry **ret_client,
                           struct errmsg *msg);

/* Issue an identity for a new client and register the client with the cluster.
 * A directory that it is confined to is created with its ancestors, unless
 * another client is already confined to it. It gets mode 0700, and belongs to
 * root unless it is given an owner.
 *
 * Errors, described in `msg`: those of create_identity(), to_planner() and
 * volume_create_root(); -EEXIST the client name or the file already exists, or
 * an owner is given for a directory that exists */
MUST_CHECK int client_add(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          const struct client_new *client,
                          struct errmsg *msg);

/* Register a client for use through S3 gateways, as client_add() does, but
 * without an identity. The owner applies only if the directory is created.
 * Gateways confine users by path, so the directory may also be an ordinary one
 * that exists. Such a client can never mount. */
MUST_CHECK int client_add_without_identity(struct rpc_client *rpc,
                                           const struct cluster_map *map,
                                           const struct client_new *client,
                                           struct errmsg *msg);

/* Check a path as client_add_without_identity() does, and change nothing.
 * Errors, described in `msg`: -ENOTDIR; -ENAMETOOLONG; those of
 * tree_path_descend() */
MUST_CHECK int client_check_path(struct rpc_client *rpc,
                                 const struct cluster_map *map,
                                 const char *path,
                                 struct errmsg *msg);

/* Issue another identity for an existing client, to replace one that expires or
 * to rotate its key. The old identity remains valid. Errors: those of
 * create_identity(); -ENOENT */
MUST_CHECK int client_renew(const struct tree_call *call, struct errmsg *msg);

/* New rate limits for a client, as in ClientLimits (cluster.proto); 0:
 * unlimited. A limit whose `sets_` flag is false stays unchanged. */
struct client_limits {
    bool sets_ops;
    uint32_t ops;
    bool sets_bytes;
    uint64_t bytes;
};

/* Set the per-second rate limits of a client's mounts. Errors: those of
 * to_planner(); -ENOENT */
MUST_CHECK int client_limit(struct rpc_client *rpc,
                            const struct cluster_map *map,
                            const char *name,
                            const struct client_limits *wanted,
                            struct errmsg *msg);

/* End a line with the client's restrictions and limits, each after a space. */
void client_print_settings(const struct cluster_client_entry *client,
                           FILE *file);

/* The client as `gabion client list --json` shows it. */
json_t *client_json(const struct cluster_client_entry *client);

/* Print the client of the call in the format of client_list(). Errors,
 * described in `msg`: -ENOENT */
MUST_CHECK int client_show(const struct tree_call *call, struct errmsg *msg);

/* Print the clients that may mount, as text or as one JSON object. */
MUST_CHECK int client_list(const struct tree_call *call, struct errmsg *msg);

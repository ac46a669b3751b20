/* Whether two mounts of one machine show some of the same files.
 *
 * Two clients have different device numbers, so cp(1) and mv(1) take one file
 * for two, and can destroy it. Such mounts therefore share one client
 * (docs/design/sharing.md). */
#pragma once

#include <limits.h>

#include "common/err.h"
#include "common/tls/role.h"

#include "client/api/client_config.h"

struct client;
struct cluster_map;

/* Find the absolute directory of the filesystem that a mount shows, from its
 * source and its root in the mount table. Returns false for another kind of
 * source. */
bool mount_overlap_directory(const char *source,
                             const char *root,
                             char ret_directory[PATH_MAX]);

/* Whether one of two absolute directories is the other, or is below it. */
bool mount_overlap_is_between(const char *a, const char *b);

/* Whether `source` names one of the seeds of `config`, or a node of `map`,
 * which may be NULL. May block to resolve names. */
bool mount_overlap_is_cluster(const struct client_config *config,
                              const struct cluster_map *map,
                              const char *source);

/* Whether it does, and its directory overlaps `config->subdir`. */
bool mount_overlap_has_source(const struct client_config *config,
                              const struct cluster_map *map,
                              const char *source);

/* What decides whether another mount can use a connected client. */
struct fs_scope {
    uint64_t cluster;
    char node[256];            /* the address of one of its nodes */
    char role[ROLE_TEXT_SIZE]; /* of its identity; "" without TLS */
    unsigned root_depth;       /* of fs_root() in the filesystem */
    bool is_evicted;
};

struct fs_scope fs_scope(const struct client *client);

/* Whether that is the address of a node. A copy of a cluster has the id of its
 * original, but other addresses. */
bool fs_has_node(const struct client *client, const char *address);

/* mount_overlap_is_cluster() for a connected client. */
bool fs_is_cluster_of(const struct client *client, const char *source);

/* Find how many levels the directory `ino` is below the directory `top`, which
 * is the client's root or below that. It asks the cluster before any success.
 * Errors: -ENOENT it is neither `top` nor below it; -ENOTDIR; -ELOOP it is too
 * deep; those of client/api/fs.h */
MUST_CHECK int fs_find_depth(struct client *client,
                             uint64_t ino,
                             uint64_t top,
                             unsigned *ret_depth);

/* A client that began with `read_only` now has a writable mount too. */
void fs_gain_writable_mount(struct client *client);

/* The device number that a mount point of the cluster has taken over from a
 * mount whose client it shared; 0: none. It outlasts a reboot. */
unsigned mount_overlap_load_device(uint64_t cluster, const char *mountpoint);

/* Errors: those of the local filesystem */
MUST_CHECK int mount_overlap_store_device(uint64_t cluster,
                                          const char *mountpoint,
                                          unsigned number);

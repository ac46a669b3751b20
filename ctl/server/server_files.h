/* The files on one disk of `gabion server`. Paths are in the arena of the
 * disks. Errors are those of the filesystem, and are described in `msg`. */
#pragma once

#include "ctl/server/server_disks.h"

#define SERVER_NODE_PREFIX "node-"
#define SERVER_CONFIG      "config"
#define SERVER_CONF        "cluster.conf"
#define SERVER_SERIAL      "serial"
#define SERVER_HISTORY     "takeovers"
#define SERVER_CREATING    "creating"
#define SERVER_REPLACED    "replaced" /* the former data directory */

char *server_files_path(struct server_disks *disks,
                        const char *dir,
                        const char *name);

/* The disk's directory of settings and keys, in any state. */
const char *server_files_config(struct server_disks *disks,
                                const struct server_disk *disk);

/* The data directory and the storaged.conf of the disk's node. */
char *server_files_data(struct server_disks *disks,
                        const struct server_disk *disk);
char *server_files_node_conf(struct arena *arena,
                             const struct server_disk *disk);

/* The directory on a new disk for the copy of a node (ctl/host/host_copy.h). */
const char *server_files_copy(struct server_disks *disks,
                              const struct server_disk *disk);

/* Keep a replaced disk that still works from being taken for its node. A
 * failure is a warning. */
void server_files_disown(struct server_disks *disks,
                         const struct server_disk *old);

bool server_files_is_missing(const char *path);
bool server_files_is_on_root(const char *path); /* the filesystem of / */

/* Whether a file is yet to be created. Removes the empty one that a crash
 * during its creation leaves. */
bool server_files_needs_creation(const char *path);

/* Describe the result `rc` of an access to `path`, and return it. */
MUST_CHECK int server_files_describe(int rc,
                                     const char *path,
                                     struct errmsg *msg);

/* Durably create a directory, or remove a file, unless that is done. */
MUST_CHECK int server_files_make_dir(const char *path, struct errmsg *msg);
MUST_CHECK int server_files_remove(const char *path, struct errmsg *msg);

/* Make the content of a file durable, or its name. */
MUST_CHECK int server_files_sync(const char *path, struct errmsg *msg);
MUST_CHECK int server_files_sync_name(const char *path, struct errmsg *msg);

/* Atomically make `path` a link to `target`. This does not sync. */
MUST_CHECK int server_files_put_link(const char *target,
                                     const char *path,
                                     struct errmsg *msg);

/* Issue the identity `path` unless it exists. */
MUST_CHECK int server_files_issue(struct server_disks *disks,
                                  const char *config,
                                  struct role role,
                                  const char *path,
                                  struct errmsg *msg);

/* Find the node of the disk at `path`, or 0 if it is empty.
 * Errors: also -ENOTEMPTY it has other files, but no node; -EEXIST it has two
 */
MUST_CHECK int server_files_read_node(const char *path,
                                      uint32_t *ret_node,
                                      struct errmsg *msg);

/* Check that the data directory of `node` on that disk can be used. */
MUST_CHECK int server_files_check_data(const char *path,
                                       uint32_t node,
                                       struct errmsg *msg);

/* Point storaged-ID.conf to where the disk is now. Its other keys are the
 * administrator's. Off loopback the node listens on all interfaces, because
 * other hosts need the old address to record a new one. */
MUST_CHECK int server_files_write_conf(struct server_disks *disks,
                                       const struct server_disk *disk,
                                       const char *address,
                                       struct errmsg *msg);

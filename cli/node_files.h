/* The files that a machine needs to be a node, in a directory such as
 * /etc/gabion. All functions describe their errors in `msg`. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/tls/key_request.h"

#define NODE_FILES_DIR  "/etc/gabion"
#define NODE_FILES_DATA "/var/lib/gabion"
constexpr unsigned NODE_FILES_PATH_SIZE = 4096;
#define NODE_FILES_KEYS "data.key"

/* `dir`/`name`; `path` has room for NODE_FILES_PATH_SIZE bytes.
 * Errors: -ENAMETOOLONG */
MUST_CHECK int node_files_path(const char *dir,
                               const char *name,
                               char *path,
                               struct errmsg *msg);

/* Atomically create or replace a file, with mode 0644 less the umask. Errors:
 * that of the failed step */
MUST_CHECK int node_files_put(const char *path,
                              const char *text,
                              struct errmsg *msg);

/* The path of a node's identity, as for node_files_path(). */
MUST_CHECK int node_files_identity(const char *dir,
                                   uint32_t node,
                                   char *path,
                                   struct errmsg *msg);

/* Save the identity of a node for its service.
 * Errors: those of key_request_save() and node_files_chown() */
MUST_CHECK int node_files_put_identity(const char *dir,
                                       uint32_t node,
                                       const struct key_request *key,
                                       const char *certificates,
                                       struct errmsg *msg);

/* What differs between the storaged-ID.conf files of a machine. */
struct node_files_conf {
    uint32_t id;
    char *data;     /* NULL when it is written: the default */
    char *metadata; /* NULL: in the data directory */
    bool has_authority;
};

/* Write storaged-ID.conf for the service gabion-storaged@ID, unless the file
 * exists. It refers to the authority in `dir` if `has_authority` is set, and to
 * NODE_FILES_KEYS if that file exists. Errors: those of node_files_put() */
MUST_CHECK int node_files_put_conf(const char *dir,
                                   const struct node_files_conf *conf,
                                   struct errmsg *msg);

/* Set a key in storaged-ID.conf, or remove it if `value` is NULL, and keep all
 * other lines. The file is written only if it changes.
 * Errors: those of reading the file, and of node_files_put() */
MUST_CHECK int node_files_set(const char *dir,
                              uint32_t node,
                              const char *key,
                              const char *value,
                              struct errmsg *msg);

/* In cluster.conf, move all nodes on the host of `address` to `host`.
 * Errors: those of node_files_set() */
MUST_CHECK int node_files_move_host(const char *dir,
                                    const char *address,
                                    const char *host,
                                    struct errmsg *msg);

/* Copy a text file with node_files_put(). Errors: those of node_files_set() */
MUST_CHECK int node_files_copy(const char *from,
                               const char *to,
                               struct errmsg *msg);

/* Append a node to cluster.conf, unless that has it.
 * Errors: those of cluster_map_load() and node_files_put() */
MUST_CHECK int node_files_add_node(const char *dir,
                                   uint32_t node,
                                   const char *address,
                                   struct errmsg *msg);

/* The nodes of this machine. Zero it; release with node_files_list_clear(). */
struct node_files_list {
    struct node_files_conf *confs; /* owned, with their strings; by ids */
    size_t n;
};

/* Read all files storaged-ID.conf of `dir`, which need not exist.
 * Errors: those of config_read(); -EINVAL a file has no data directory */
MUST_CHECK int node_files_list(const char *dir,
                               struct node_files_list *list,
                               struct errmsg *msg);

void node_files_list_clear(struct node_files_list *list);

/* The configuration of `node`, or NULL. Borrowed from the list. */
const struct node_files_conf *node_files_find(
    const struct node_files_list *list,
    uint32_t node);

/* Make the service's user the owner of a secret file or a directory, so that
 * the service can use it. Does nothing unless that user exists and the caller
 * is root. Errors: those of chown(2) */
MUST_CHECK int node_files_chown(const char *path, struct errmsg *msg);

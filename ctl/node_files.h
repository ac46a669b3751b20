/* The files that a machine needs to be a node, in a directory such as
 * /etc/gabion. All functions describe their errors in `msg`. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

#define NODE_FILES_DIR       "/etc/gabion"
#define NODE_FILES_PATH_SIZE 4096u
#define NODE_FILES_KEYS      "data.key"

/* `dir`/`name`; `path` has room for NODE_FILES_PATH_SIZE bytes.
 * Errors: -ENAMETOOLONG */
MUST_CHECK int node_files_path(const char *dir,
                               const char *name,
                               char *path,
                               struct errmsg *msg);

/* Atomically create or replace a world-readable file. Errors: that of the
 * failed step */
MUST_CHECK int node_files_put(const char *path,
                              const char *text,
                              struct errmsg *msg);

/* Write storaged-ID.conf for the service gabion-storaged@ID, unless the file
 * exists. It refers to the authority in `dir` if `has_authority` is set, and to
 * NODE_FILES_KEYS if that file exists. Errors: those of node_files_put() */
MUST_CHECK int node_files_put_conf(const char *dir,
                                   uint32_t node,
                                   bool has_authority,
                                   struct errmsg *msg);

/* Make the service's user the owner of a secret file, so that the service can
 * read it. Does nothing unless that user exists and the caller is root. Errors:
 * those of chown(2) */
MUST_CHECK int node_files_chown(const char *path, struct errmsg *msg);

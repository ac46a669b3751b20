/* Keeps a node's metadata on another disk than its blocks.
 *
 * `meta` in the data directory is then a symbolic link to a directory of its
 * own below the configured one, so the offline tools need only the data
 * directory. A data directory without the link always gets a new, empty
 * directory: the replicas that a replaced disk has left behind must never run
 * beside another disk. */
#pragma once

#include <stdint.h>

#include "common/err.h"

/* Durably create the link in the data directory `data` of `node`, to a new
 * directory in `parent`. If the link's target is missing, as on a new disk, it
 * is created empty. Existing metadata elsewhere stays in use, with a warning.
 *
 * Errors, described in `msg`: those of the filesystem */
MUST_CHECK int meta_dir_link(const char *data,
                             const char *parent,
                             uint32_t node,
                             struct errmsg *msg);

/* For an offline tool: durably create a new directory in `parent` for the user
 * of `data`, and the link `link` to it. The caller fills the directory and
 * renames the link to `meta`. After an error it removes both, if they exist.
 *
 * Errors, described in `msg`: those of the filesystem and of data_dir_give() */
MUST_CHECK int meta_dir_create(const char *data,
                               const char *link,
                               const char *parent,
                               uint32_t node,
                               struct errmsg *msg);

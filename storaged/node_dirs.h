/* The directories of a node's blocks and metadata. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/block/block_store.h"
#include "storaged/node.h"

/* Create `name` in the data directory if it is missing, and compute how many
 * bytes of its filesystem the node leaves free. The caller frees `*ret_path`,
 * also on failure.
 *
 * Errors, described in `msg`: those of mkdir(2) and statvfs(3); -ENOMEM */
MUST_CHECK int node_dirs_prepare(const struct node_config *config,
                                 const char *name,
                                 char **ret_path,
                                 uint64_t *ret_reserve,
                                 struct errmsg *msg);

/* Open the node's block store.
 * Errors: those of node_dirs_prepare() and block_store_open() */
MUST_CHECK int node_dirs_open_store(const struct node_config *config,
                                    struct block_store **ret_store,
                                    struct errmsg *msg);

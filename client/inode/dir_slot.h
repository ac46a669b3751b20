/* Where new inodes are put: the choice of their slots, and so of their shards.
 *
 * Whatever is not a directory goes to its directory's slot, so that a file is
 * created within one shard. Directories near the root are spread over all
 * slots; those further down stay where their parents are, so that trees lie
 * together. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "client/inode/inode.h"

/* Parents down to this depth have their directories spread; the root's is 0. Of
 * a parent that this mount has leased what is made in its own shard costs next
 * to nothing: only the first levels are spread, so that no shard gets all. */
#define DIR_SLOT_DEPTH_MAX    2u
#define DIR_SLOT_DEPTH_LEASED 1u

/* What is known of the tree. */
struct dir_slot_tree {
    struct inode_table *inodes; /* borrowed */
    uint64_t top;               /* the directory that is mounted */
    unsigned top_depth;         /* its depth in the filesystem */
    size_t n_shards;
    bool is_leased; /* the parent */
};

/* The slot for a new directory. A parent whose depth is not known counts as
 * deep. With one shard there is nothing to spread over. */
unsigned dir_slot(const struct dir_slot_tree *tree,
                  uint64_t parent,
                  const char *name);

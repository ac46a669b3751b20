/* Spreading new directories over the shards by depth: those near the root go to
 * a slot that depends on their name, and deeper ones stay in their parent's
 * slot. Used by whole-file clients, and by mounts with DIR_PLACEMENT_SPREAD. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "client/inode/inode.h"

/* Maximum depth of a parent whose subdirectories are spread; the root has depth
 * 0. The limit is lower for a leased parent, where creating in the same shard
 * is almost free. The first levels are still spread, so that no shard gets
 * everything. */
#define DIR_SLOT_DEPTH_MAX    2u
#define DIR_SLOT_DEPTH_LEASED 1u

/* What is known of the tree. */
struct dir_slot_tree {
    struct inode_table *inodes; /* borrowed */
    uint64_t top;               /* the directory that is mounted */
    unsigned top_depth;         /* its depth in the filesystem */
    size_t n_shards;
    bool is_leased; /* the parent is leased */
};

/* Whether the directory's depth is known and within the limits above. */
bool dir_slot_is_near_root(const struct dir_slot_tree *tree, uint64_t ino);

/* Choose the slot for a new directory. With a single shard, directories are not
 * spread. */
unsigned dir_slot(const struct dir_slot_tree *tree,
                  uint64_t parent,
                  const char *name);

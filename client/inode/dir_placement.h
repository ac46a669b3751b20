/* Chooses the shard of each new inode, in the form of a slot (proto/ino.h).
 *
 * Work within one shard is cheapest, so a file stays in its parent's slot. A
 * new directory leaves only an *overloaded* shard: one that is much larger than
 * the others, or that other mounts keep busy. Within a shard, directories go to
 * changing slots, so that moving slots can divide any large tree. Thread-safe.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#include "client/inode/inode.h"
#include "client/meta/meta_client.h"
#include "client/meta/session.h"

/* A shard with fewer inodes is never too large. */
#define DIR_PLACEMENT_SMALL 65536u

/* Far from the root, a mount leaves a shard at most once per this many new
 * inodes, so that operations across shards stay rare. */
#define DIR_PLACEMENT_RUN 4096u

/* It may leave once per this many if the new directory is likely to get as many
 * inodes, because its previous sibling did. */
#define DIR_PLACEMENT_SUBTREE 512u

/* After this many new inodes, a mount puts its directories in another slot. */
#define DIR_PLACEMENT_SLOT_RUN 1024u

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

/* Choose the slot for a new directory by depth alone: one near the root goes to
 * a slot that depends on its name, unless there is a single shard, and a deeper
 * one stays in its parent's. For whole-file clients and DIR_PLACEMENT_SPREAD.
 */
unsigned dir_slot(const struct dir_slot_tree *tree,
                  uint64_t parent,
                  const char *name);

struct dir_placement;

/* The arguments are borrowed. Errors: -ENOMEM */
MUST_CHECK int dir_placement_new(struct meta_client *meta,
                                 struct session *session,
                                 struct dir_placement **ret_placement);
void dir_placement_free(struct dir_placement *placement); /* NULL is allowed */

/* The slot for a new inode of that `mode` in `parent`. For a directory, this
 * queries the sizes of shards now and then, for half a second at most. */
unsigned dir_placement_slot(struct dir_placement *placement,
                            const struct dir_slot_tree *tree,
                            uint64_t parent,
                            uint32_t mode);

/* What a mount knows about a shard. */
struct shard_load {
    uint64_t n_inodes;  /* META_COUNT_UNKNOWN: the shard has not replied */
    uint32_t n_writers; /* other mounts that keep it busy */
};

/* The shard for a new directory whose parent is in `shard`. Among equally good
 * shards, the choice depends only on `seed`: the directories of one mount end
 * up together, and those of different mounts apart. */
uint32_t dir_placement_choose(const struct shard_load *loads,
                              size_t n_shards,
                              uint32_t shard,
                              uint64_t seed);

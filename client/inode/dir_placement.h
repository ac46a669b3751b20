/* Chooses the shard of each new inode, in the form of a slot
 * (cluster/meta/ino.h).
 *
 * Work within one shard is cheapest, so a file stays in its parent's slot. A
 * new directory leaves only an *overloaded* shard: one that is much larger than
 * the others, or that other mounts keep busy. Within a shard, directories go to
 * changing slots, so that moving slots can divide any large tree. Thread-safe.
 */
#pragma once

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#include "client/inode/inode.h"
#include "client/meta/meta_client.h"
#include "client/meta/session.h"

/* A shard with fewer inodes is never too large. */
constexpr unsigned DIR_PLACEMENT_SMALL = 65536;

/* Far from the root, a mount leaves a shard at most once per this many new
 * inodes, so that operations across shards stay rare. */
constexpr unsigned DIR_PLACEMENT_RUN = 4096;

/* It may leave once per this many if the new directory is likely to get as many
 * inodes, because its previous sibling did. */
constexpr unsigned DIR_PLACEMENT_SUBTREE = 512;

/* That number for a shard that other mounts are filling too. */
constexpr unsigned DIR_PLACEMENT_CROWDED = 32;

/* After this many new inodes, a mount puts its directories in another slot. */
constexpr unsigned DIR_PLACEMENT_SLOT_RUN = 1024;

/* Maximum depth of a parent whose subdirectories are spread; the root has depth
 * 0. The limit is lower for a leased parent, where creating in the same shard
 * is almost free. The first levels are still spread, so that no shard gets
 * everything. */
constexpr unsigned DIR_SLOT_DEPTH_MAX = 2;
constexpr unsigned DIR_SLOT_DEPTH_LEASED = 1;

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
 * one stays in its parent's. For buckets and DIR_PLACEMENT_SPREAD.
 */
unsigned dir_slot(const struct dir_slot_tree *tree,
                  uint64_t parent,
                  const char *name);

/* Parents whose latest subdirectory is remembered. */
constexpr unsigned DIR_PLACEMENT_PARENTS = 4096;

struct dir_placement_parent {
    uint64_t ino HINT;
    uint64_t n_created HINT; /* by the mount, up to that subdirectory */
};

/* All members are private. */
struct dir_placement {
    struct meta_client *meta HINT; /* borrowed */
    struct session *session HINT;  /* borrowed */
    uint64_t n_created HINT; /* atomic: inodes that the mount has created */
    pthread_mutex_t history_lock; /* guards the next two members */
    uint64_t left_at HINT; /* n_created when a directory last left a shard */
    /* By hash. */
    struct dir_placement_parent parents[DIR_PLACEMENT_PARENTS] HINT;
    pthread_mutex_t lock; /* guards what follows; held during queries */
    uint64_t n_inodes[SHARDS_MAX] HINT;
    int64_t fresh_until_ms[SHARDS_MAX] HINT; /* clock_mono_ms() */
};

/* The arguments are borrowed. The struct needs no closing. */
void dir_placement_init(struct dir_placement *placement,
                        struct meta_client *meta,
                        struct session *session);

/* The slot for a new inode of that `mode` in `parent`. For a directory, this
 * queries the sizes of shards now and then, for half a second at most. */
unsigned dir_placement_slot(struct dir_placement *placement,
                            const struct dir_slot_tree *tree,
                            uint64_t parent,
                            uint32_t mode);

/* The slot of `shard` that `seed` selects, or `fallback` if it has none. */
unsigned dir_placement_find_slot(const struct meta_client *meta,
                                 uint32_t shard,
                                 uint64_t seed,
                                 unsigned fallback);

/* The shard for a directory of a tree that is to use all shards. Consecutive
 * turns select those that respond and are not too large, one after another. If
 * `prefers_parent`, it is the parent's `shard` unless that is too large. This
 * queries the sizes of shards now and then, for a second at most. */
uint32_t dir_placement_rotate(struct dir_placement *placement,
                              uint32_t shard,
                              bool prefers_parent,
                              uint64_t turn);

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

#include "client/inode/dir_slot.h"

#include <string.h>

#include "common/checksum.h"
#include "proto/ino.h"

#define SLOT_BITS 10

_Static_assert(METADATA_SLOTS == 1u << SLOT_BITS, "bits of a slot");

/* The kernel holds the
 * directories above one that it uses, so they are in the table, with their
 * parents as last reported by the shard. */
bool dir_slot_is_near_root(const struct dir_slot_tree *tree, uint64_t ino)
{
    unsigned max = tree->is_leased ? DIR_SLOT_DEPTH_LEASED : DIR_SLOT_DEPTH_MAX;
    unsigned depth = tree->top_depth;

    while (ino != tree->top && ino != 0 && depth <= max) {
        ino = inode_info_of(tree->inodes, ino).parent;
        depth++;
    }
    return ino == tree->top && depth <= max;
}

unsigned dir_slot(const struct dir_slot_tree *tree,
                  uint64_t parent,
                  const char *name)
{
    uint64_t hash;

    if (tree->n_shards <= 1 || !dir_slot_is_near_root(tree, parent)) {
        return ino_slot(parent);
    }
    hash = parent * 0xff51afd7ed558ccdu ^ checksum_crc32c(name, strlen(name));
    hash *= 0x9e3779b97f4a7c15u;
    return (unsigned)(hash >> (64 - SLOT_BITS));
}

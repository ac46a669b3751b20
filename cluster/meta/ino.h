/* Inode numbers: 0 | 10 bits slot | 12 bits realm | 41 bits sequence.
 *
 * The cluster map assigns each slot to the shard that serves its inodes. A
 * shard uses one sequence for all of its slots.
 *
 * A *realm* is a directory that was created for a client, with everything
 * created below it, excluding nested realms. Realm 0 is the rest of the tree.
 * As with separate filesystems, no directory entry crosses a realm boundary,
 * except the entry of a realm's root. An inode number therefore permanently
 * identifies the realm that owns the inode. A realm's number is reused only
 * once it has no inodes. Object ids contain the realm too (common/object_id.h).
 */
#pragma once

#include <stdint.h>

#include "cluster/validate/validate.h"
#include "common/object_id.h"

constexpr int INO_SLOT_SHIFT = 53;
constexpr int INO_REALM_SHIFT = 41;

/* The root of the whole filesystem: slot 0, sequence 1. */
constexpr uint64_t FILESYSTEM_ROOT = 1;

/* How many sequence numbers a mount reserves at a time. It reserves the next
 * range when half of them are used. */
constexpr unsigned INO_RANGE = 16384;

static inline unsigned ino_slot(uint64_t ino)
{
    return (unsigned)(ino >> INO_SLOT_SHIFT) & (METADATA_SLOTS - 1);
}

static inline uint32_t ino_realm(uint64_t ino)
{
    return (uint32_t)(ino >> INO_REALM_SHIFT) & (OBJECT_REALMS_MAX - 1);
}

static inline uint64_t ino_sequence(uint64_t ino)
{
    return ino & ((UINT64_C(1) << INO_REALM_SHIFT) - 1);
}

/* Build an inode number in realm 0. */
static inline uint64_t ino_make(unsigned slot, uint64_t sequence)
{
    return ((uint64_t)slot << INO_SLOT_SHIFT) | sequence;
}

/* Add `realm` to an inode number whose realm bits are 0. */
static inline uint64_t ino_in_realm(uint64_t ino, uint32_t realm)
{
    return ino | (uint64_t)realm << INO_REALM_SHIFT;
}

/* The number that programs see as st_ino and d_ino. It is below 2^53, so that a
 * double holds it exactly:
 *
 *   no realm                 00 | slot | 41 bits sequence
 *   realm, sequence < 2^30    1 | slot | realm | 30 bits sequence
 *   realm, larger sequence   01 | slot | 41 bits sequence
 *
 * Slot and sequence alone identify an inode, as a shard reserves each sequence
 * once. The other bits keep a confined client that reuses a sequence on purpose
 * from matching an inode outside its realm, as far as they suffice. */
static inline uint64_t ino_to_st_ino(uint64_t ino)
{
    const unsigned short_bits = 30;
    uint64_t slot = ino_slot(ino);
    uint64_t realm = ino_realm(ino);
    uint64_t sequence = ino_sequence(ino);

    if (realm != 0 && sequence >> short_bits == 0) {
        return UINT64_C(1) << 52 |
               (slot * OBJECT_REALMS_MAX + realm) << short_bits | sequence;
    }
    return (uint64_t)(realm != 0) << 51 | slot << INO_REALM_SHIFT | sequence;
}

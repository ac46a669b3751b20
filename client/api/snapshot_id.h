/* Numbers that no live inode has, for the inodes of snapshots. They are those
 * of the realms from INO_REALM_RESERVED on, which are never created. */
#pragma once

#include "cluster/meta/ino.h"

constexpr unsigned INO_REALM_RESERVED = 3072;

static_assert(MAP_CLIENTS_MAX < INO_REALM_RESERVED,
              "a realm has the number of a client");

/* There are 2^SNAPSHOT_INO_BITS values of st_ino for those realms. */
constexpr unsigned SNAPSHOT_INO_BITS = 50;

static inline bool fs_is_snapshot(uint64_t ino)
{
    return ino_realm(ino) >= INO_REALM_RESERVED;
}

/* The reserved value of st_ino with this index: see ino_to_st_ino(). */
static inline uint64_t ino_reserved_st_ino(uint64_t index)
{
    const unsigned n_realms = OBJECT_REALMS_MAX - INO_REALM_RESERVED;
    const unsigned n_sequences = 1u << 30;
    unsigned high = (unsigned)(index / n_sequences);

    return ino_to_st_ino(
        ino_in_realm(ino_make(high / n_realms, index % n_sequences),
                     INO_REALM_RESERVED + high % n_realms));
}

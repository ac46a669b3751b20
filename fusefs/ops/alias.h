/* Further node ids of inodes: see fs_cache_lookup(). Each is given to the
 * kernel once, so one FORGET ends it. The table belongs to the process.
 * Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"

#include "client/ledger/ledger.h"

/* Inode numbers have 63 bits. */
constexpr uint64_t ALIAS_BIT = UINT64_C(1) << 63;

/* No new alias has this highest byte, which is left to the sync gate. */
constexpr uint64_t ALIAS_RESERVED = UINT64_C(0xfe) << 56;
constexpr uint64_t ALIAS_RESERVED_MASK = UINT64_C(0xff) << 56;

static inline bool alias_is(uint64_t node)
{
    return (node & ALIAS_BIT) != 0;
}

/* Errors: -ENOMEM */
MUST_CHECK int alias_add(uint64_t ino, uint64_t *ret_node);

/* The alias's inode; 0 if there is no such alias. */
uint64_t alias_ino(uint64_t node);

/* End the alias. Returns as alias_ino(). */
uint64_t alias_remove(uint64_t node);

/* Count an attempt to open the alias. Returns whether it is the first. */
bool alias_note_open(uint64_t node);

/* Pass the aliases to another process. Errors: -ENOMEM */
void alias_save(struct arena *arena, Gabion__SavedMount *mount);
MUST_CHECK int alias_load(const Gabion__SavedAlias *saved);

/* List the aliases in this ledger, which may be NULL. Call before any is added.
 */
void alias_set_ledger(struct ledger *shared);

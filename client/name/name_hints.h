/* A cache of the inode that each directory entry last referred to.
 *
 * The kernel identifies the target of a remove or rename by name; a hint gives
 * the affected inode without an RPC. The table is small and of fixed size. A
 * hint may be missing, or stale after a change by another mount. A reply that
 * is older than a change by this mount never overwrites the result of that
 * change. Thread-safe. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

#include "client/inode/inode.h"

struct name_hints;

/* Errors: -ENOMEM */
MUST_CHECK int name_hints_new(struct name_hints **ret_hints);
void name_hints_free(struct name_hints *hints); /* NULL is allowed */

/* Store a hint; `ino` 0 means that the name does not exist. `when` is a stamp
 * taken before the request was sent, or after the change was made. */
void name_hints_set(struct name_hints *hints,
                    uint64_t parent,
                    const char *name,
                    uint64_t ino,
                    inode_stamp when);

/* Look up a hint. Returns false if there is none. */
bool name_hints_get(struct name_hints *hints,
                    uint64_t parent,
                    const char *name,
                    uint64_t *ret_ino);

/* Variants of set and get for a reply that came with a shared lease on the
 * directory. Such an entry is authoritative while inode_is_unchanged() holds
 * for `when`. */
void name_hints_set_shared(struct name_hints *hints,
                           uint64_t parent,
                           const char *name,
                           uint64_t ino,
                           inode_stamp when);
bool name_hints_get_shared(struct name_hints *hints,
                           uint64_t parent,
                           const char *name,
                           uint64_t *ret_ino,
                           inode_stamp *ret_when);

/* The ranges of a file that fallocate(2) has *preallocated*, from
 * FEATURE_LEVEL_NARROW on.
 *
 * They hold no space, and count only towards st_blocks. A write leaves them as
 * they are, so only fallocate and hole punching can fragment them.
 *
 *   P1 The column `preallocated` of the inode lists the ranges in order, each
 *      as two little-endian offsets. They neither overlap nor touch, and may
 *      extend beyond the file's size.
 *   P2 The column `unwritten` is the number of their bytes that no extent
 *      covers. Extents within cuts count like any other.
 *   P3 There are at most META_PREALLOC_RANGES_MAX. To make room, ranges that
 *      are fully written are dropped, and then the closest are joined.
 *
 * Snapshots do not keep these columns. The functions update the given inode,
 * and the caller writes it. All can fail with the errors of SQLite. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/db/meta_inode.h"

#define META_PREALLOC_RANGES_MAX 256u

/* Preallocate [from, to). Does nothing below FEATURE_LEVEL_NARROW. */
MUST_CHECK int meta_prealloc_add(struct meta_db *db,
                                 struct meta_inode *inode,
                                 uint64_t from,
                                 uint64_t to);

/* End the preallocation of [from, to). */
MUST_CHECK int meta_prealloc_remove(struct meta_db *db,
                                    struct meta_inode *inode,
                                    uint64_t from,
                                    uint64_t to);

/* Call before the extents in [from, to) are deleted. */
MUST_CHECK int meta_prealloc_note_trim(struct meta_db *db,
                                       struct meta_inode *inode,
                                       uint64_t from,
                                       uint64_t to);

/* Call when an extent has been added that covers [from, to). */
MUST_CHECK int meta_prealloc_note_extent(struct meta_db *db,
                                         struct meta_inode *inode,
                                         uint64_t from,
                                         uint64_t to);

/* Summarize the column `preallocated`. The value may be NULL or damaged. */
struct meta_prealloc_span meta_prealloc_span_of(const void *value, size_t size);

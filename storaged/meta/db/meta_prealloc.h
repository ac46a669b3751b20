/* The ranges of a file that fallocate(2) has *preallocated*, from
 * FEATURE_LEVEL_NARROW on.
 *
 * They count towards st_blocks. A write leaves them as they are, so only
 * fallocate and hole punching can fragment them.
 *
 *   P1 The column `preallocated` of the inode lists the ranges in order, each
 *      as two little-endian offsets. They neither overlap nor touch, and may
 *      extend beyond the file's size.
 *   P2 The column `unwritten` is the number of their bytes that no extent
 *      covers. Extents within cuts count like any other.
 *   P3 There are at most META_PREALLOC_RANGES_MAX. To make room, ranges that
 *      are fully written are dropped, and then the closest are joined.
 *   P4 From FEATURE_LEVEL_DORMANCY on, the column `reserved` is the part of
 *      `unwritten` that counts against space and quotas. Only a client that has
 *      found room adds to it, so it omits the ranges of older levels and
 *      mounts, and the gaps that P3 has closed. Any range may use it up.
 *
 * Snapshots do not keep these columns. The functions update the given inode,
 * and the caller writes it. All can fail with the errors of SQLite. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/db/meta_inode.h"

struct meta_sql;

constexpr unsigned META_PREALLOC_RANGES_MAX = 256;

/* The largest reservation of a file. Sums of them must not overflow. */
constexpr uint64_t META_RESERVED_MAX = UINT64_C(1) << 50;

/* Preallocate [from, to). Does nothing below FEATURE_LEVEL_NARROW. `reserves`
 * is as in Allocate of metadata.proto. */
MUST_CHECK int meta_prealloc_add(struct meta_db *db,
                                 struct meta_inode *inode,
                                 uint64_t from,
                                 uint64_t to,
                                 bool reserves);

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

/* Write the columns `unwritten` and `reserved` of an inode that has ranges. */
MUST_CHECK int meta_prealloc_write_counts(struct meta_db *db,
                                          const struct meta_inode *inode);

/* Write only `reserved`. */
MUST_CHECK int meta_prealloc_write_reserved(struct meta_db *db,
                                            const struct meta_inode *inode);

/* Whether an inode with ranges has been written since the last call.
 * Thread-safe. */
bool meta_prealloc_take_news(struct meta_db *db);

/* Read the start and the end of each range of a file, in order.
 * Errors: -EBADMSG the column violates P1 or P3 */
MUST_CHECK int meta_prealloc_list(
    struct meta_sql *sql,
    const struct meta_inode *inode,
    uint64_t ret_bounds[2 * META_PREALLOC_RANGES_MAX],
    size_t *ret_n_bounds);

/* Summarize the column `preallocated`. The value may be NULL or damaged. */
struct meta_prealloc_span meta_prealloc_span_of(const void *value, size_t size);

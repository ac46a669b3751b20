/* The table inline_data, which holds the bytes of inline extents from
 * FEATURE_LEVEL_WHOLE_FILES on. It is also the packer's work queue.
 *
 * The table `extent` is WITHOUT ROWID, so SQLite stores whole rows in its inner
 * pages as well, and spills what exceeds a quarter of a page into overflow
 * pages that are mostly empty. Only the bytes of extents up to
 * META_INLINE_IN_ROW_MAX are therefore stored in their row. A longer inline
 * extent has NULL there, and a row in inline_data with the same inode and
 * offset.
 *
 * Older formats have all bytes in the rows. They stay readable there until
 * meta_inline_upgrade() has moved them.
 *
 * All functions can fail with the errors of SQLite. Except for meta_extent.c
 * and the history (H6 in history.h), the state machine does not use this table
 * directly. */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct meta_db;
struct meta_extent;

/* An extent up to this length is not packed for being idle: with five replicas,
 * a reference to an object would take more space than it saves
 * (docs/design/scale.md). */
constexpr unsigned META_INLINE_IN_ROW_MAX = 64;

/* Whether the bytes of a new inline extent belong in the table. */
bool meta_inline_is_needed(const struct meta_db *db, uint64_t length);

MUST_CHECK int meta_inline_insert(struct meta_db *db,
                                  uint64_t ino,
                                  const struct meta_extent *extent);

/* Copy `length` bytes of the extent at `offset`, from its byte `skip` on.
 * Errors: -EBADMSG the table does not have them */
MUST_CHECK int meta_inline_read(struct meta_db *db,
                                uint64_t ino,
                                uint64_t offset,
                                uint64_t skip,
                                uint64_t length,
                                uint8_t *ret_bytes);

/* Move the bytes of the next few hundred extents of an older format into the
 * table, and record the position in the table inline_upgrade. That table is
 * empty once all are moved; the call then does nothing. */
MUST_CHECK int meta_inline_upgrade(struct meta_db *db);

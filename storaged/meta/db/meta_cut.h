/* Cuts: ranges of a file whose data has been removed, but whose extent rows
 * still exist.
 *
 * Truncating a large file or punching a hole in it may remove more extents than
 * one transaction should delete. The op then records the rest of the range as a
 * cut, so it takes effect at once, and the reaper deletes the rows later.
 *
 *   C1 Bytes within a cut are a hole, whatever extents cover them. An extent
 *      may be only partly within a cut.
 *   C2 The cuts of a file do not overlap. They cover all extents beyond its
 *      size.
 *   C3 A range leaves a cut only in the transaction that deletes its extents.
 *   C4 Until then, those extents count as `allocated` and keep their objects
 *      live. They may be moved to other objects like any other.
 *
 * Below FEATURE_LEVEL_WHOLE_FILES there are no cuts, and ranges are removed in
 * one transaction. The functions update `allocated` in the given inode, and the
 * caller writes the inode. All can fail with the errors of SQLite. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/db/meta_extent.h"
#include "storaged/meta/db/meta_inode.h"

/* The extent rows that one op deletes from a range that it removes. */
constexpr unsigned META_CUT_ROWS_MAX = 8192;

/* The first cut of a file ?1 that ends after ?2. */
#define META_CUT_QUERY                                       \
    "SELECT start, end FROM cut WHERE ino = ?1 AND end > ?2" \
    " ORDER BY end LIMIT 1"

struct meta_cut {
    uint64_t start;
    uint64_t end; /* the first byte after it */
};

/* Make [from, to) a hole. Deletes at most `*budget` extents, subtracts their
 * number from `*budget`, and leaves the others in a cut. */
MUST_CHECK int meta_cut_punch(struct meta_db *db,
                              struct meta_inode *inode,
                              uint64_t from,
                              uint64_t to,
                              uint64_t *budget);

/* Delete all extents and cuts in [from, to), to make room for new extents. */
MUST_CHECK int meta_cut_clear(struct meta_db *db,
                              struct meta_inode *inode,
                              uint64_t from,
                              uint64_t to);

/* The same from the offset of `first`, which is then added to the file. */
MUST_CHECK int meta_cut_overwrite(struct meta_db *db,
                                  struct meta_inode *inode,
                                  const struct meta_extent *first,
                                  uint64_t to);

/* Lower `*to`, but not to `from`, until at most META_CUT_ROWS_MAX extents start
 * in [from, *to). */
MUST_CHECK int meta_cut_limit(struct meta_db *db,
                              uint64_t ino,
                              uint64_t from,
                              uint64_t *to);

/* Delete about META_CUT_ROWS_MAX rows of the file's cuts and their extents. For
 * a file that no longer exists, pass an inode with only its number. */
MUST_CHECK int meta_cut_reap(struct meta_db *db, struct meta_inode *inode);

/* As meta_extent_collect(), but without the bytes in cuts. */
MUST_CHECK int meta_cut_collect(struct meta_db *db,
                                uint64_t ino,
                                uint64_t from,
                                uint64_t to,
                                struct meta_extent_list *ret_list,
                                uint64_t *ret_to);

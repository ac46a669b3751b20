/* Extents of files. Every change is recorded in db's object tally. The caller
 * flushes the tally with meta_object_flush() and updates `allocated` in the
 * inode. Removed bytes that a snapshot sees become old extents (history.h). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"

struct meta_db;

constexpr unsigned META_INLINE_MAX = 16384;

struct meta_extent {
    uint64_t offset; /* in the file */
    uint64_t length; /* > 0 */
    /* Location of the first byte. For an inline extent the session is 0, and
     * the serial and the offset are the stream and position of
     * common/crypto/inline_cipher.h. */
    struct object_id object;
    uint64_t object_offset;
    const uint8_t *data; /* inline: `length` bytes, borrowed; else NULL */
};

/* Remove the extents in [from, to) of the file, splitting those that cross a
 * boundary. `*ret_bytes` is the number of bytes that were covered. Then add
 * `first`, which is NULL or begins at `from`. That costs less than a separate
 * meta_extent_insert(). */
MUST_CHECK int meta_extent_trim(struct meta_db *db,
                                uint64_t ino,
                                uint64_t from,
                                uint64_t to,
                                const struct meta_extent *first,
                                uint64_t *ret_bytes);

/* Remove at most `*budget` extents from the end of the file, and subtract their
 * number from `*budget`. `*ret_bytes` is the number of bytes that they
 * covered. */
MUST_CHECK int meta_extent_drop_tail(struct meta_db *db,
                                     uint64_t ino,
                                     uint64_t *budget,
                                     uint64_t *ret_bytes);

/* Add an extent in a range that has none. Unencrypted inline bytes may be
 * appended to the preceding inline extent. */
MUST_CHECK int meta_extent_insert(struct meta_db *db,
                                  uint64_t ino,
                                  const struct meta_extent *extent);

/* Point a range at a copy of its bytes, also in the snapshots that see it.
 * Errors: -EBADMSG the range has a hole */
MUST_CHECK int meta_extent_replace(struct meta_db *db,
                                   uint64_t ino,
                                   const struct meta_extent *copy);

/* Replace the inline extent with the offset and length of `extent` by `extent`,
 * which is in an object. Does nothing if the file has no such inline extent.
 * Requires FEATURE_LEVEL_WHOLE_FILES. */
MUST_CHECK int meta_extent_pack(struct meta_db *db,
                                uint64_t ino,
                                const struct meta_extent *extent);

/* Copies of the extents in a range, clipped to that range. */
struct meta_extent_list {
    struct meta_extent *extents; /* owned, as is their data */
    size_t n;
    size_t capacity;
    size_t inline_bytes;
};

void meta_extent_list_close(struct meta_extent_list *list);

/* Collect the extents in [from, to), clipped to that range. If there are very
 * many, only a prefix of the range is collected; `*ret_to` is where it ends. */
MUST_CHECK int meta_extent_collect(struct meta_db *db,
                                   uint64_t ino,
                                   uint64_t from,
                                   uint64_t to,
                                   struct meta_extent_list *ret_list,
                                   uint64_t *ret_to);

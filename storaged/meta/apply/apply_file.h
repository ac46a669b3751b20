/* What the ops that change a file's bytes share.
 *
 * Extents end at or before the file's size. Every op that shortens a file
 * deletes them or covers them with a cut (meta_cut.h), so that extending it
 * again shows zeros. */
#pragma once

#include "storaged/meta/apply/apply_internal.h"

/* Largest file: offsets are signed 64-bit numbers. */
constexpr uint64_t FILE_SIZE_MAX = (uint64_t)INT64_MAX;

/* The bytes of the file have changed. */
MUST_CHECK int apply_file_touch(const struct apply *apply,
                                struct meta_inode *inode);

/* Turn a range into a hole. */
MUST_CHECK int apply_file_punch(struct apply *apply,
                                struct meta_inode *inode,
                                uint64_t from,
                                uint64_t to);

/* Add an extent where the file has a hole. */
MUST_CHECK int apply_file_insert(struct apply *apply,
                                 struct meta_inode *inode,
                                 const struct meta_extent *extent);

/* Write the inode and add it to the result. */
MUST_CHECK int apply_file_finish(struct apply *apply,
                                 const struct meta_inode *inode);

/* Errors: -EISDIR; `other` for any other non-regular file */
MUST_CHECK int apply_file_check_regular(const struct meta_inode *inode,
                                        int other);

/* Whether a truncation changes no byte, but counts as a write. Another mount
 * may have late data beyond the end, which must yield to it (W3). */
bool apply_file_is_void_truncation(const struct apply *apply,
                                   const struct meta_inode *inode,
                                   uint64_t size);

/* The rows of extended attributes. The caller maintains `n_xattrs` in the
 * inode.
 *
 * From FEATURE_LEVEL_WHOLE_FILES on, a value of more than META_XATTR_IN_ROW_MAX
 * bytes is written to the rowid table xattr_value, for the reasons given in
 * meta_inline.h, and its row in `xattr` has NULL. Values that were set earlier
 * stay in their rows. All functions can fail with the errors of SQLite. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"

struct meta_db;
struct sqlite3_stmt;

/* With the longest name, such a row still needs no overflow page. */
constexpr unsigned META_XATTR_IN_ROW_MAX = 512;

/* Query for the long value of attribute ?2 of inode ?1. */
#define META_XATTR_LONG_VALUE \
    "SELECT value FROM xattr_value WHERE ino = ?1 AND name = ?2"

/* Find an attribute. On success the first column of `*ret_row` is its value,
 * and the caller resets the statement. Errors: -ENOENT */
MUST_CHECK int meta_xattr_find(struct meta_db *db,
                               uint64_t ino,
                               const ProtobufCBinaryData *name,
                               struct sqlite3_stmt **ret_row);

/* Add or replace an attribute. */
MUST_CHECK int meta_xattr_put(struct meta_db *db,
                              uint64_t ino,
                              const ProtobufCBinaryData *name,
                              const uint8_t *value,
                              size_t size);
MUST_CHECK int meta_xattr_delete(struct meta_db *db,
                                 uint64_t ino,
                                 const ProtobufCBinaryData *name);
MUST_CHECK int meta_xattr_delete_all(struct meta_db *db, uint64_t ino);

/* Compute Attr.xattr_usage from the rows. */
MUST_CHECK int meta_xattr_usage(struct meta_db *db,
                                uint64_t ino,
                                uint32_t *ret_size);

/* What counts towards the limits of cluster/meta/xattr_limits.h. */
struct meta_xattr_totals {
    size_t names_size;
    size_t n_large;
};

/* Sum up the inode's attributes other than `name`. */
MUST_CHECK int meta_xattr_sum_others(struct meta_db *db,
                                     uint64_t ino,
                                     const ProtobufCBinaryData *name,
                                     struct meta_xattr_totals *ret_totals);

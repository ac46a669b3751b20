/* Reads of the table inline_data (storaged/meta/db/meta_inline.h).
 *
 * Errors of all functions: -EIO, -EBADMSG the database failed; -ENOMEM. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/crypto/inline_cipher.h"
#include "common/err.h"
#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/db/meta_inline.h"

/* An inline extent, and the state of its file at the same moment. */
struct meta_inline_item {
    uint64_t ino;
    uint64_t offset;
    uint64_t length;
    uint64_t died; /* of an old extent (history.h); else 0 */
    struct inline_position position;
    uint64_t data_version;
    uint64_t directory; /* meta_inode.parent */
    int64_t changed_ns; /* the file's ctime */
    uint32_t policy;
    bool is_in_row; /* `bytes` has its data, and inline_data does not */
    uint8_t bytes[META_INLINE_IN_ROW_MAX];
};

/* List the extents that follow the one at `offset` of `ino`, by inode and
 * offset. */
MUST_CHECK int meta_read_inline_items(struct meta_reader *reader,
                                      uint64_t ino,
                                      uint64_t offset,
                                      size_t limit,
                                      struct meta_inline_item *ret_items,
                                      size_t *ret_n);

/* List up to `limit` inline extents of a file, in no order. No index has those
 * with their bytes in the row, so these must begin in the 2 MiB before `end`.
 * The caller frees `*ret_items`, also after an error. */
MUST_CHECK int meta_read_inline_of_file(struct meta_reader *reader,
                                        uint64_t ino,
                                        uint64_t end,
                                        size_t limit,
                                        struct meta_inline_item **ret_items,
                                        size_t *ret_n);

/* Read the stored bytes of an extent. The caller frees `ret_bytes->data`, which
 * must be NULL before the call. Errors: -ENOENT */
MUST_CHECK int meta_read_inline_bytes(struct meta_reader *reader,
                                      uint64_t ino,
                                      uint64_t offset,
                                      ProtobufCBinaryData *ret_bytes);

/* List the old inline extents that are worth packing and follow `after`. Each
 * has the policy that its file had at the time, and no other state of the file.
 */
MUST_CHECK int meta_read_old_inline_items(struct meta_reader *reader,
                                          const struct meta_inline_item *after,
                                          size_t limit,
                                          struct meta_inline_item *ret_items,
                                          size_t *ret_n);

/* meta_read_inline_bytes() for an item of that list. */
MUST_CHECK int meta_read_old_inline_bytes(struct meta_reader *reader,
                                          const struct meta_inline_item *item,
                                          ProtobufCBinaryData *ret_bytes);

/* Whether meta_inline_upgrade() has steps left. */
MUST_CHECK int meta_read_inline_is_upgrading(struct meta_reader *reader,
                                             bool *ret_is_upgrading);

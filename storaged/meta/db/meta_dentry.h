/* Directory entries of a shard. */
#pragma once

#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"

struct meta_db;

struct meta_dentry {
    uint64_t parent;
    ProtobufCBinaryData name; /* borrowed */
    uint64_t ino;
    uint32_t type;   /* the S_IFMT bits of the inode's mode */
    uint64_t cookie; /* position in readdir order; never changes */
    uint64_t born;   /* the epoch of the row; ignored when it is written */
};

/* All functions can fail with the errors of SQLite, in addition to those
 * listed. */

/* `ret_dentry->name` borrows `*name`. Errors: -ENOENT */
MUST_CHECK int meta_dentry_get(struct meta_db *db,
                               uint64_t parent,
                               const ProtobufCBinaryData *name,
                               struct meta_dentry *ret_dentry);
MUST_CHECK int meta_dentry_insert(struct meta_db *db,
                                  const struct meta_dentry *dentry);

/* Point an existing name at another inode, keeping its readdir position. */
MUST_CHECK int meta_dentry_put(struct meta_db *db,
                               const struct meta_dentry *dentry);

/* `dentry` must be what meta_dentry_get() would return now. */
MUST_CHECK int meta_dentry_delete(struct meta_db *db,
                                  const struct meta_dentry *dentry);

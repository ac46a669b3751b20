/* What whole-file clients need of an inode beyond its attributes: annotation,
 * content version and draft state (proto/metadata.proto).
 *
 * They are stored in the table inode_extra, which exists from
 * FEATURE_LEVEL_WHOLE_FILES on. An inode without a row has the defaults, so the
 * files of mounts normally have none.
 *
 * A file's content version is its data_version minus an offset. The offset
 * grows whenever data_version does although the bytes stay the same. That is
 * rare, so an ordinary write does not access this table.
 *
 * All functions can fail with the errors of SQLite. Unless stated otherwise,
 * they require FEATURE_LEVEL_WHOLE_FILES. */
#pragma once

#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"
#include "storaged/meta/db/meta_inode.h"

/* The values are stored. */
enum meta_draft {
    META_DRAFT_NO,        /* never a draft, or published */
    META_DRAFT_OPEN,      /* an orphan that can be published */
    META_DRAFT_ABANDONED, /* some of its extents have been freed */
};

struct meta_extra {
    uint64_t content_version;
    enum meta_draft draft;
};

MUST_CHECK int meta_extra_get(struct meta_db *db,
                              const struct meta_inode *inode,
                              struct meta_extra *ret_extra);

/* `extra->content_version` applies to the data_version in `inode`. */
MUST_CHECK int meta_extra_put(struct meta_db *db,
                              const struct meta_inode *inode,
                              const struct meta_extra *extra);

/* Errors: -EUCLEAN the inode's annotation is not `expected` */
MUST_CHECK int meta_extra_check_annotation(struct meta_db *db,
                                           uint64_t ino,
                                           const ProtobufCBinaryData *expected);
MUST_CHECK int meta_extra_annotate(struct meta_db *db,
                                   struct meta_inode *inode,
                                   const ProtobufCBinaryData *annotation);

/* The remaining functions do nothing below FEATURE_LEVEL_WHOLE_FILES. */

/* Keep the content version although data_version has risen by `n`. */
MUST_CHECK int meta_extra_keep_version(struct meta_db *db,
                                       uint64_t ino,
                                       uint64_t n);

/* If the inode is a draft, prevent it from being published. */
MUST_CHECK int meta_extra_abandon_draft(struct meta_db *db, uint64_t ino);

MUST_CHECK int meta_extra_delete(struct meta_db *db, uint64_t ino);

/* What the rewriter reads of a shard. Each call sees one state of the database,
 * the last commit.
 *
 * Errors of all: -EIO, -EBADMSG the database failed; -ENOMEM. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object/objio.h"
#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/db/meta_rewrite.h"

/* Bytes of a file that lie together in an object, or inline. */
struct meta_piece {
    uint64_t ino;
    uint64_t offset; /* in the file */
    uint64_t length;
    uint64_t object_offset;
    uint64_t live;             /* bytes of the object, by all files */
    struct object_info object; /* id.session 0: inline */
};

/* Objects of which little is live, ascending from the one after `after`. */
MUST_CHECK int meta_read_sparse(struct meta_reader *reader,
                                const struct object_id *after,
                                size_t limit,
                                struct object_id *ret_ids,
                                size_t *ret_n);

/* What is live of an object, in no order. Nothing, if that is not little any
 * more: clones count each for itself. So it is less than OBJECT_SIZE_MAX / 2
 * bytes. */
MUST_CHECK int meta_read_on_object(struct meta_reader *reader,
                                   const struct object_id *id,
                                   size_t limit,
                                   struct meta_piece *ret_pieces,
                                   size_t *ret_n);

/* The pieces of a file that begin at `offset` or behind it, in its order. */
MUST_CHECK int meta_read_pieces(struct meta_reader *reader,
                                uint64_t ino,
                                uint64_t offset,
                                size_t limit,
                                struct meta_piece *ret_pieces,
                                size_t *ret_n);

/* A file that is to be looked at. */
struct meta_note {
    uint64_t ino;
    uint32_t why;       /* of enum meta_rewrite_why, or'ed */
    uint64_t mark;      /* see meta_rewrite_settle() */
    int64_t changed_ns; /* its ctime; INT64_MIN: it is gone */
    uint32_t policy;    /* see common/object/policy.h */
};

/* The first note of an inode above `ino`. Errors: -ENOENT there is none */
MUST_CHECK int meta_read_note(struct meta_reader *reader,
                              uint64_t ino,
                              struct meta_note *ret_note);

/* The number that ClaimObject would give out next. */
MUST_CHECK int meta_read_next_object(struct meta_reader *reader,
                                     uint64_t *ret_number);

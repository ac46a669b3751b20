/* Reads for the rewriter. Each call sees one state of the database, the last
 * commit.
 *
 * Errors of all functions: -EIO, -EBADMSG the database failed; -ENOMEM. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object/objio.h"
#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/db/meta_rewrite.h"

/* A range of a file that is stored contiguously in an object, or inline. */
struct meta_piece {
    uint64_t ino;
    uint64_t offset; /* in the file */
    uint64_t length;
    uint64_t object_offset;
    uint64_t died;             /* of an old extent (history.h); else 0 */
    uint64_t live;             /* live bytes of the object, over all files */
    struct object_info object; /* id.session 0: inline */
    /* Inline pieces in a plan: the decrypted bytes, borrowed, and the file's
     * data_version that they are from. Otherwise NULL and 0. */
    const uint8_t *data;
    uint64_t data_version;
    bool is_borrowed; /* the object; only meta_read_pieces() sets this */
};

/* List the sparse (mostly dead) objects that follow `after`, in ascending
 * order. */
MUST_CHECK int meta_read_sparse(struct meta_reader *reader,
                                const struct object_id *after,
                                size_t limit,
                                struct object_id *ret_ids,
                                size_t *ret_n);

/* The shard uses part of a *worn* object, and at least a 64th and 4 KiB of it
 * not. */
struct meta_worn {
    struct object_id id;
    uint64_t size;
    uint64_t live;  /* without loans; clones count once if they exceed `size` */
    bool is_shared; /* it is lent or borrowed */
};

bool meta_is_worn(uint64_t size, uint64_t live);

/* Pass each worn object to `visit`, and stop at its first error. Those that a
 * backup holds are left out. This reads all objects of the shard. */
MUST_CHECK int meta_read_worn(struct meta_reader *reader,
                              int (*visit)(void *context,
                                           const struct meta_worn *object),
                              void *context);

/* List the pieces of an object that files or snapshots have, in no particular
 * order. The list is empty if the object no longer has dead bytes; each clone
 * counts separately toward the live bytes. The pieces therefore total less than
 * OBJECT_SIZE_MAX bytes. */
MUST_CHECK int meta_read_on_object(struct meta_reader *reader,
                                   const struct object_id *id,
                                   size_t limit,
                                   struct meta_piece *ret_pieces,
                                   size_t *ret_n);

/* List the pieces of a file that begin at or after `offset`, in file order. */
MUST_CHECK int meta_read_pieces(struct meta_reader *reader,
                                uint64_t ino,
                                uint64_t offset,
                                size_t limit,
                                struct meta_piece *ret_pieces,
                                size_t *ret_n);

/* Find the first live object after `after`, which may be borrowed. Errors:
 * -ENOENT there is none */
MUST_CHECK int meta_read_next_live(struct meta_reader *reader,
                                   const struct object_id *after,
                                   struct object_id *ret_id);

/* List the pieces in the object `after->object.id` of files with at most
 * META_INLINE_MAX bytes of data, now or in a snapshot. The order is by inode,
 * offset and `died`, beginning after those of `after`. Call it only after
 * meta_read_next_live() has succeeded. */
MUST_CHECK int meta_read_small_pieces(struct meta_reader *reader,
                                      const struct meta_piece *after,
                                      size_t limit,
                                      struct meta_piece *ret_pieces,
                                      size_t *ret_n);

/* A file that is queued ("noted") for the rewriter. */
struct meta_rewrite_item {
    uint64_t ino;
    uint32_t why;       /* bitwise OR of enum meta_rewrite_reason */
    int64_t used_ns;    /* the later of its atime and mtime */
    uint64_t mark;      /* see meta_rewrite_dequeue() */
    int64_t changed_ns; /* its ctime; INT64_MIN: the file is deleted */
    uint64_t size;      /* of the file */
    uint32_t policy;    /* see common/object/policy.h */
};

/* Read the first note with an inode number above `ino`. Errors: -ENOENT there
 * is none */
MUST_CHECK int meta_read_rewrite_item(struct meta_reader *reader,
                                      uint64_t ino,
                                      struct meta_rewrite_item *ret_note);

/* The number that ClaimObject would assign next. */
MUST_CHECK int meta_read_next_object(struct meta_reader *reader,
                                     uint64_t *ret_number);

/* Advance `*offset` to the next byte of the file that the note covers.
 * Errors: -ENOENT there is none; those of SQLite */
MUST_CHECK int meta_read_skip_unnoted(struct meta_reader *reader,
                                      const struct meta_rewrite_item *note,
                                      uint64_t *offset);

/* As a tier: the objects that have a narrower code than their policy. */
constexpr unsigned META_TIER_NARROW = 0;

/* List the live objects after `after` that have the coding and class of `tier`.
 */
MUST_CHECK int meta_read_of_tier(struct meta_reader *reader,
                                 uint32_t tier,
                                 const struct object_id *after,
                                 size_t limit,
                                 struct object_id *ret_ids,
                                 size_t *ret_n);

/* A piece, with the policy and the times of its file. The times are 0 for an
 * old extent. */
struct meta_use {
    struct meta_piece piece;
    uint32_t policy;
    bool is_deleted; /* only snapshots or the trash keep it */
    int64_t atime_ns;
    int64_t ctime_ns;
};

/* Pass each piece of the object to `visit`. */
MUST_CHECK int meta_read_uses(struct meta_reader *reader,
                              const struct object_id *id,
                              void (*visit)(void *context,
                                            const struct meta_use *use),
                              void *context);

/* The piece that is all of a live object. Its `ino` is 0.
 * Errors: -ENOENT there is no such object */
MUST_CHECK int meta_read_object_piece(struct meta_reader *reader,
                                      const struct object_id *id,
                                      struct meta_piece *ret_piece);

/* An object of a family (storaged/meta/jobs/shared_move.h). */
struct meta_member {
    struct object_info object;
    uint32_t margin; /* the blocks that each stripe may still lose */
};

/* Find the safest other member of the family of `id` that has `policy`. Left
 * out are narrow, borrowed and lost ones, and those that only a backup keeps.
 * Needs FEATURE_LEVEL_DORMANCY. Errors: -ENOENT there is none */
MUST_CHECK int meta_read_member(struct meta_reader *reader,
                                const struct object_id *id,
                                uint32_t policy,
                                struct meta_member *ret_member);

/* Errors: -ENOENT the object is not lent to `borrower` */
MUST_CHECK int meta_read_loan_number(struct meta_reader *reader,
                                     const struct object_id *id,
                                     uint32_t borrower,
                                     uint64_t *ret_number);

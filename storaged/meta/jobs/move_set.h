/* What carrying out a rewrite plan copies, and which extents then refer to the
 * copy.
 *
 * What is shared stays shared. Bytes that several pieces have are copied once.
 * The extents of other files and of snapshots that have them *follow*, unless
 * their policy asks for another coding than that of the copy. */
#pragma once

#include "storaged/meta/jobs/rewrite_plan.h"

/* An object that is copied from. */
struct move_source {
    struct object_info object;
    uint64_t live;   /* of the object; each clone counts */
    uint64_t moved;  /* of those bytes */
    uint64_t copied; /* shared bytes count once */
    bool is_held;    /* a backup keeps it after the move */
    bool is_shared;  /* of a whole set: a loan or a clone keeps it too */
};

/* A part of an extent that moves. */
struct moved_extent {
    uint64_t ino;
    uint64_t died; /* as in struct meta_piece */
    uint64_t offset;
    uint64_t length;
    uint64_t old_offset; /* in the source */
    uint64_t new_offset; /* in the copy */
    uint32_t source_index;
    uint32_t range_index; /* private */
};

struct move_set {
    struct rewrite_plan ranges;   /* the copy; empty if all has moved already */
    struct moved_extent *extents; /* owned: by died, ino and offset */
    size_t n_extents;
    size_t capacity;
    struct move_source sources[REWRITE_PIECES_MAX];
    size_t n_sources;
};

/* Work out the set of a plan that is not empty. That of inline pieces has only
 * `ranges`. `defaults` is as in policy_to_objio().
 * Errors: those of meta_read_uses() */
MUST_CHECK int move_set_new(struct meta_reader *reader,
                            const struct rewrite_plan *plan,
                            const struct objio_policy *defaults,
                            struct move_set **ret_set);

/* The set for a whole copy (shared_move.h) of the object that the `n` pieces
 * are in. Their files move with all extents that they have in it. The source's
 * `copied` is the part of it that is in use then.
 * Errors: those of meta_read_uses() */
MUST_CHECK int move_set_new_whole(struct meta_reader *reader,
                                  const struct meta_piece *pieces,
                                  size_t n,
                                  const struct objio_policy *policy,
                                  const struct objio_policy *defaults,
                                  struct move_set **ret_set);

/* The set for a whole copy to which only other shards move.
 * Errors: those of meta_read_object_piece() */
MUST_CHECK int move_set_new_bare(struct meta_reader *reader,
                                 const struct object_id *id,
                                 const struct objio_policy *policy,
                                 struct move_set **ret_set);

void move_set_free(struct move_set *set); /* NULL is allowed */

/* Whether the copy is a whole one. One that decrypts never is, because the
 * source may have bytes of files that stay encrypted. */
bool move_set_is_whole(const struct move_set *set);

/* Whether the copy has another coding or class than the object. */
bool move_set_recodes(const struct move_set *set,
                      const struct object_info *object);

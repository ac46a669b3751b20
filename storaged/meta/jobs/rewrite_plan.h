/* Selects the data to copy into one new object: the live remainder of sparse
 * (mostly dead) objects, or the fragments of a file. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/query/meta_read_rewrite.h"

/* Maximum pieces per plan. Moving this many blocks the shard for a few
 * milliseconds. */
constexpr unsigned REWRITE_PIECES_MAX = 1024;

/* Minimum number of consecutive fragments that is worth merging. Fragments that
 * are adjacent in their object count as one. */
constexpr unsigned REWRITE_FRAGMENTS_MIN = 8;

struct rewrite_plan {
    struct objio_policy policy; /* of the new object */
    uint64_t bytes;             /* in all pieces, at most OBJECT_SIZE_MAX */
    uint32_t file_policy;       /* inline pieces: the policy of their files */
    size_t n;
    /* All in objects and sorted by ino and offset, or all inline. */
    struct meta_piece pieces[REWRITE_PIECES_MAX];
};

/* Plan to empty `n` objects, at least one. `*ret_n` is the number of objects
 * that the plan covers. The plan stops at the first object that does not fit,
 * or whose erasure code or realm differs from that of the first object; it and
 * the remaining ones are left to the next plan. A single object that is too
 * large is planned in part. `policy` specifies the requirements for an object
 * with its erasure code. Errors: those of meta_read_on_object() */
MUST_CHECK int rewrite_plan_objects(struct meta_reader *reader,
                                    const struct objio_policy *policy,
                                    const struct object_id *ids,
                                    size_t n,
                                    struct rewrite_plan *ret_plan,
                                    size_t *ret_n);

/* Whether the note is of a small file whose policy has changed. */
bool rewrite_plan_is_small(const struct meta_rewrite_item *note);

/* Whether the file has tiers, and has been unused for their period. */
bool rewrite_plan_is_unused(const struct meta_rewrite_item *note,
                            int64_t now_ns);

/* Plan to re-encode the small file in `note` together with the following ones
 * in the queue that have its realm and policy, so that packed files stay
 * packed. Those that differ from it in rewrite_plan_is_unused() are skipped.
 * `*ret_last` is the inode of the last note that has been considered.
 * The plan may be empty, or cover a file in part. Errors: those of
 * meta_read_pieces() */
MUST_CHECK int rewrite_plan_small_files(struct meta_reader *reader,
                                        const struct objio_policy *policy,
                                        const struct meta_rewrite_item *note,
                                        int64_t now_ns,
                                        struct rewrite_plan *ret_plan,
                                        uint64_t *ret_last);

/* Plan the rewrite of the file in `note`, starting at `*offset`, and set
 * `*offset` to the position at which to resume. Data shared with other files is
 * skipped, unless the file was noted for its coding and the data's erasure code
 * differs from `policy`. An empty plan means that nothing is left. Errors:
 * those of meta_read_pieces() */
MUST_CHECK int rewrite_plan_file(struct meta_reader *reader,
                                 const struct objio_policy *policy,
                                 const struct meta_rewrite_item *note,
                                 uint64_t *offset,
                                 struct rewrite_plan *ret_plan);

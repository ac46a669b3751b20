/* What to copy together into one new object: the rest of objects of which
 * little is live, or the fragments of a file. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/query/meta_read_rewrite.h"

/* The shard stands still for some milliseconds while so many are moved. */
#define REWRITE_PIECES_MAX 1024u

/* So many fragments side by side are worth joining. */
#define REWRITE_FRAGMENTS_MIN 8u

struct rewrite_plan {
    struct objio_policy policy; /* of the new object */
    uint64_t bytes;             /* in all pieces, at most OBJECT_SIZE_MAX */
    size_t n;
    struct meta_piece pieces[REWRITE_PIECES_MAX]; /* by ino and offset */
};

/* Plan to empty `n` objects, at least one. `*ret_n` is how many of them the
 * plan is for: one of another code or realm than the first, or that does not
 * fit in, is
 * left to the next plan with those behind it. Of a single one that is too much
 * a part is planned. `policy` says what an object of its code needs. Errors: as
 * meta_read_on_object() */
MUST_CHECK int rewrite_plan_objects(struct meta_reader *reader,
                                    const struct objio_policy *policy,
                                    const struct object_id *ids,
                                    size_t n,
                                    struct rewrite_plan *ret_plan,
                                    size_t *ret_n);

/* Plan for the noted file from `*offset` on, which becomes where to go on from.
 * What other files share is left to them, unless it has another code than
 * `policy` and that is why. An empty plan: there is no more. Errors: as
 * meta_read_pieces() */
MUST_CHECK int rewrite_plan_file(struct meta_reader *reader,
                                 const struct objio_policy *policy,
                                 const struct meta_note *note,
                                 uint64_t *offset,
                                 struct rewrite_plan *ret_plan);

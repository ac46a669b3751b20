/* Carries out a rewrite plan: claims an object number, copies the data
 * (object_copier.h), syncs it, and commits on condition that the extents still
 * have that data (apply_move.c). A crash at any point leaves only uncommitted
 * blocks, which nodes delete like the uncommitted blocks of mounts. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/jobs/object_copier.h"
#include "storaged/meta/jobs/rate_meter.h"
#include "storaged/meta/jobs/rewrite_plan.h"
#include "storaged/meta/shard/shard.h"

/* Filled in by the caller. */
struct extent_mover {
    struct shard *shard;           /* borrowed */
    struct object_copier *copier;  /* borrowed */
    struct rate_meter *rate_meter; /* borrowed: counts the bytes moved */
    bool is_awaited;               /* a client waits for each move */
    bool can_wait;                 /* see struct object_copy */
    bool (*is_stopping)(void *context);
    void *context; /* borrowed, for is_stopping */
};

/* Move the pieces of the plan, which is not empty, into a new object. For
 * `makes_room`, see object_writer_use_reserve(). Inline pieces are moved only
 * if every block is stored, because they would otherwise lose redundancy.
 * So are all pieces with `can_wait`.
 * An awaited move needs only as many blocks as that client's own writes.
 *
 * Errors: -ESTALE another leader was faster; -EHOSTUNREACH a block of such
 * pieces could not be stored; those of object_copier_run() and shard_run_op()
 */
MUST_CHECK int extent_mover_run(const struct extent_mover *mover,
                                const struct rewrite_plan *plan,
                                bool makes_room);

/* As extent_mover_run(), for pieces of one object that may overlap in it, as
 * those of clones do. They share their copy. `plan->bytes` is ignored. Needs
 * FEATURE_LEVEL_CLASSES. */
MUST_CHECK int extent_mover_run_shared(const struct extent_mover *mover,
                                       const struct rewrite_plan *plan);

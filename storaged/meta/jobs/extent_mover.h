/* Carries out a rewrite plan: finds the extents that share its bytes
 * (move_set.h), has the move admitted (move_admission.h), claims an object
 * number, copies the data (object_copier.h), syncs it, and commits on condition
 * that the extents still have that data (apply_move.c). A crash before that
 * leaves only uncommitted blocks, which nodes delete like those of mounts. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/jobs/object_copier.h"
#include "storaged/meta/jobs/rate_meter.h"
#include "storaged/meta/jobs/rewrite_plan.h"
#include "storaged/meta/shard/shard_job.h"

/* Filled in by the caller. */
struct extent_mover {
    struct shard *shard;           /* borrowed */
    const struct shard_job *job;   /* borrowed: any of that replica */
    struct object_copier *copier;  /* borrowed */
    struct rate_meter *rate_meter; /* borrowed: counts the bytes moved */
    bool is_awaited;               /* a client waits for each move */
    bool can_wait;                 /* see struct object_copy */
    bool (*is_stopping)(void *context);
    void *context; /* borrowed, for is_stopping */
};

/* Move the pieces of the plan, which is not empty, into a new object. They may
 * overlap in their objects. `empties` means that the caller goes on to move all
 * other pieces of those objects.
 *
 * Inline pieces are moved only if every block is stored, because they would
 * otherwise lose redundancy. So are all pieces with `can_wait`. An awaited move
 * is that client's own write, and needs no admission.
 *
 * Errors: -ESTALE another leader was faster; -EHOSTUNREACH a block of such
 * pieces could not be stored; those of move_admission_begin(),
 * object_copier_run() and shard_run_op() */
MUST_CHECK int extent_mover_run(const struct extent_mover *mover,
                                const struct rewrite_plan *plan,
                                bool empties);

/* Carries out a rewrite plan: finds the extents that share its bytes
 * (move_set.h), has the move admitted (move_admission.h), claims an object
 * number, copies the data (object_copier.h), syncs it, and commits on condition
 * that the extents still have that data (apply_move.c). A crash before that
 * leaves only uncommitted blocks, which the next leader turns into garbage. */
#pragma once

#include <pthread.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/jobs/object_copier.h"
#include "storaged/meta/jobs/rate_meter.h"
#include "storaged/meta/jobs/rewrite_plan.h"
#include "storaged/meta/shard/shard_job.h"

/* What the movers of a replica share. Zero it, and initialize the lock. */
struct extent_claims {
    pthread_mutex_t lock;
    uint64_t term; /* the last for which earlier copies have been discarded */
};

/* Filled in by the caller. */
struct extent_mover {
    struct shard *shard;           /* borrowed */
    const struct shard_job *job;   /* borrowed: any of that replica */
    struct object_copier *copier;  /* borrowed */
    struct rate_meter *rate_meter; /* borrowed: counts the bytes moved */
    pthread_mutex_t *family_lock;  /* borrowed: for shared_move.h */
    struct extent_claims *claims;  /* borrowed */
    bool is_awaited;               /* a client waits for each move */
    bool can_wait;                 /* see struct object_copy */
    bool is_joint;                 /* see struct move_admission */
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

/* Discard the copies that earlier leaders have left unfinished, unless that has
 * been done in this term. Errors: those of shard_run_op() */
MUST_CHECK int extent_mover_take_over(const struct extent_mover *mover);

/* The object to which the extents of a set move. */
struct move_target {
    struct object_info object;
    bool is_known; /* it has been committed before, here or by its owner */
    uint64_t loan; /* under which this shard may use another's */
    bool is_lent;  /* the commit lends it to `borrower` */
    uint32_t borrower;
};

/* The two halves of extent_mover_run(), with its errors: store the copy of the
 * set if it is admitted, and point the extents to it. The commit fails with
 * -ERR_MUST_COPY if a known object is no longer live, or its loan is refused.
 */
MUST_CHECK int extent_mover_copy(const struct extent_mover *mover,
                                 const struct cluster_map *map,
                                 struct move_set *set,
                                 bool empties,
                                 struct object_info *ret_info);
MUST_CHECK int extent_mover_commit(const struct extent_mover *mover,
                                   const struct move_set *set,
                                   const struct move_target *target);

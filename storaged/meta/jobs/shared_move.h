/* Moves data to another coding so that its users share one copy, although they
 * are in several shards or move at different times (docs/design/repair.md).
 *
 * A *whole* copy has all bytes of its source at the same offsets. An object and
 * its whole copies are a *family*, of which the owner's database keeps track.
 * An extent changes its coding by going to the member that has it. Only the
 * owner makes missing members, one at a time, and lends them like any object.
 */
#pragma once

#include "storaged/meta/jobs/extent_mover.h"

/* As extent_mover_run(), for pieces in objects. All extents that the plan's
 * files have in a shared object move at once.
 * Errors: also -EAGAIN the owner cannot provide the copy now */
MUST_CHECK int shared_move_run(const struct extent_mover *mover,
                               const struct rewrite_plan *plan,
                               bool empties);

/* Serve and consume a LendCopyRequest. It may wait for a copy, but never for
 * another shard. */
void shared_move_serve(const struct extent_mover *mover,
                       const struct shard_job_request *request);

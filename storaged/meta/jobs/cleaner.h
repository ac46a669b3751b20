/* The cleaner frees the dead bytes of objects whose files were partly
 * overwritten or deleted. It *empties* such an object: it moves the live bytes
 * to a new one, and the old one becomes garbage. The share of dead bytes that
 * makes this worthwhile depends on the need:
 *
 *   always                more than half, after a delay (sparse_objects.h)
 *   space is short        four times the free share of the cluster
 *   the shard is at rest  a twelfth
 *   a writer waits        a 64th; see MakeRoomRequest in reclaim.proto
 *
 * In the last three cases the best objects come first (victims.h), and their
 * garbage is collected before more is copied. While writers are active and the
 * copies of all shards would not fit at once, only the last case applies. With
 * rewrite_after = 0 no object is emptied.
 *
 * A move of slots keeps the objects of its files from being emptied or deleted,
 * so writers wait for as long as it makes progress. While one of its shards is
 * unreachable, requests that find nothing to empty fail with EBUSY.
 *
 * It works only while this replica is the leader. After a crash, the next
 * leader finds the same work (extent_mover.h). */
#pragma once

#include "storaged/meta/jobs/extent_mover.h"
#include "storaged/meta/jobs/freeing.h"
#include "storaged/meta/shard/shard_job.h"

struct cleaner; /* the state of the job */

extern const struct shard_job_type cleaner_job;

/* Call it before the jobs start. `mover` and `freeing` are copied. */
void cleaner_connect(struct cleaner *cleaner,
                     const struct extent_mover *mover,
                     const struct freeing *freeing);

/* Signal that this replica is the leader. Cheap; any thread. */
void cleaner_wake(struct cleaner *cleaner);

/* Serve a MakeRoomRequest, and consume `rpc`. Does not block. */
void cleaner_serve(struct cleaner *cleaner, struct rpc_request *rpc);

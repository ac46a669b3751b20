/* The job on the leader of shard 0 that takes and deletes snapshots, on request
 * and by schedule, one at a time (docs/design/taking-snapshots.md). */
#pragma once

#include "storaged/meta/shard/shard_job.h"

struct snapshotter; /* the state of the job */

extern const struct shard_job_type snapshotter_job;

/* The other shards have no such job, so all functions below accept NULL. */

/* Have the shards compared with the catalog, because the replica has begun to
 * lead or the map has changed. Any thread. */
void snapshotter_wake(struct snapshotter *snapshotter);

/* Serve and consume a ChangeSnapshotRequest. Any thread. */
void snapshotter_serve(struct snapshotter *snapshotter,
                       struct rpc_request *rpc);

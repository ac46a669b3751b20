/* The planner changes the cluster map, which is stored in shard 0. It runs on
 * the leader of shard 0 and acts when a node announces itself, an administrator
 * requests a change, a node has been unresponsive for too long, or blocks or
 * replicas should move to other nodes (map_place.h, map_spread.h). Each change
 * is one SetMap of the next version, so two leaders cannot undo each other's
 * changes. */
#pragma once

#include "storaged/meta/shard/shard_job.h"

struct planner; /* the state of the job */

extern const struct shard_job_type planner_job;

/* Serve and consume a request. Any thread; does not block. `planner` is NULL on
 * shards other than shard 0. */
void planner_serve(struct planner *planner, struct rpc_request *rpc);

/* Whether requests for a session number must be retried, because shard 0 has
 * been recovered and the other shards may know higher numbers. This lasts a few
 * seconds at most. Any thread, while the replica serves. */
bool planner_delays_sessions(struct planner *planner);

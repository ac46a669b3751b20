/* Scans a shard's whole database on request, for consistency checks
 * (meta_check.h) and lists of cross-shard references (meta_crossings.h). Scans
 * run one at a time on a dedicated thread. A client starts a scan and polls
 * until it is done, so no RPC blocks on it. The last result of each kind is
 * kept. */
#pragma once

#include "storaged/meta/shard/shard_job.h"

struct checker; /* the state of the job */

extern const struct shard_job_type checker_job;

/* Serve and consume a CheckShard request for this cluster. */
void checker_serve(struct checker *checker, struct rpc_request *rpc);

/* Serve and consume a ListCrossings request for this cluster. Only the leader
 * provides lists, so that they reflect the current state of the shard. */
void checker_serve_list(struct checker *checker, struct rpc_request *rpc);

/* The JudgeObjects RPC of the metadata service. It reports to a node the status
 * of objects whose blocks the node holds, refuses objects that will no longer
 * be committed (apply_refuse.c), and marks objects with damaged blocks for
 * repair. */
#pragma once

#include "cluster/time/agreed_time.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/shard/shard.h"

/* Serve and consume a JudgeObjects request for this cluster. All requests in
 * progress have completed when shard_stop() returns. */
void meta_verdict_serve(struct shard *shard,
                        struct agreed_time *time,
                        struct rpc_request *rpc);

/* Serve and consume a ReadVerdicts request from this replica's database, on the
 * leader or a follower, without changing anything (verdict_quorum.h). */
void meta_verdict_serve_local(struct shard *shard, struct rpc_request *rpc);

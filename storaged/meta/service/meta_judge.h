/* The metadata service's JudgeObjects: tells nodes what has become of objects
 * that they hold blocks of, refuses those that nobody will commit any more
 * (apply_refuse.c), and marks those for repair whose blocks were found damaged.
 */
#pragma once

#include "common/rpc/rpc_server.h"
#include "storaged/meta/shard/shard.h"

/* Serve a JudgeObjects for this cluster; consumes it. Whatever is under way has
 * been answered when shard_stop() returns. */
void meta_judge_serve(struct shard *shard, struct rpc_request *rpc);

/* Serve a ReadVerdicts from this replica's database, whether it leads or not,
 * and without changing anything (verdict_quorum.h). Consumes the request. */
void meta_judge_serve_local(struct shard *shard, struct rpc_request *rpc);

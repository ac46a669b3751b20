/* The RPCs that keep or release deleted data, which a full shard accepts too:
 * Meta.Hold and Meta.Trash (proto/metadata.proto). */
#pragma once

#include "common/rpc/rpc_server.h"
#include "storaged/meta/shard/shard.h"

/* Take over the request, and reply once its op is applied. Does not block. */
void hold_service_serve(struct shard *shard, struct rpc_request *rpc);
void hold_service_serve_trash(struct shard *shard, struct rpc_request *rpc);

/* Meta.ChangeHistory, with which the leader of shard 0 changes a
 * shard's list of snapshots. */
#pragma once

#include "common/rpc/rpc_server.h"
#include "storaged/meta/service/meta_service.h"

/* Serve and consume the request. Any thread. */
void history_service_serve(struct meta_service *service,
                           struct rpc_request *rpc);

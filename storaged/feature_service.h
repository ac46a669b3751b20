/* "/gabion.Cluster/FeatureLevel": a node reports the highest feature level that
 * it supports, and commits itself to a level when the planner requests that. */
#pragma once

#include <stdint.h>

#include "common/rpc/rpc_server.h"
#include "storaged/state/superblock.h"

struct feature_service {
    uint64_t cluster;
    struct superblock *superblock; /* borrowed */
};

/* The method, for rpc_server_new(). It borrows `service`. */
struct rpc_method feature_service_method(struct feature_service *service);

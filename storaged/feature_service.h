/* Cluster.FeatureLevel: a node reports the highest feature level that
 * it supports, and commits itself to a level when the planner requests that. */
#pragma once

#include <stdint.h>

#include "common/rpc/rpc_server.h"
#include "storaged/state/superblock.h"

struct feature_service {
    uint64_t cluster;
    struct superblock *superblock; /* borrowed */
};

/* Add its RPCs, which borrow `service`, to those of a server. */
void feature_service_bind(struct feature_service *service,
                          struct rpc_bindings *bindings);

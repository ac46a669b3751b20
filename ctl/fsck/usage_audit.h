/* Checks that the shards have the usage sums that other shards have delivered
 * to them: U3 of storaged/meta/usage/rows/usage_shares.h. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/rpc/rpc_client.h"

/* Whether they differ. That can be shown only while no shard changes. */
bool usage_audit_finds_mismatch(struct rpc_client *rpc,
                                const struct cluster_map *map);

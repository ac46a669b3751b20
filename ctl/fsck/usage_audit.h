/* Checks that the shards have the usage sums that other shards have delivered
 * to them: U3 of storaged/meta/usage/usage_shares.h. */
#pragma once

#include <stdbool.h>

#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

/* Whether they differ. That can be shown only while no shard changes. */
bool usage_audit_finds_mismatch(struct rpc_client *rpc,
                                const struct cluster_map *map);

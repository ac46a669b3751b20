/* Keeping the cluster map up to date during a long-running command. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

/* Request a newer map from the nodes of `*map` and replace the caller's
 * reference `*map` with it. If no node replies within a few seconds, `*map` is
 * unchanged. Errors: -ENOMEM */
MUST_CHECK int newest_map(struct rpc_client *rpc, struct cluster_map **map);

/* If the map's level has no snapshots, wait a few seconds for a cluster that is
 * forming, or whose last node has just been upgraded. Errors: -ENOMEM */
MUST_CHECK int newest_map_await_level(struct rpc_client *rpc,
                                      struct cluster_map **map);

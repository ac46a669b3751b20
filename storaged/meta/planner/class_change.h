/* Checks that the data of a class can do without the nodes that leave it. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/rpc/rpc_client.h"

/* `map` is the current map, and `next` gives some of its nodes another class.
 * Errors, described in `msg`: -ENOSPC a class would lack the space or the
 * failure domains; -EAGAIN a shard is unavailable; -ENOMEM */
MUST_CHECK int class_change_check(struct rpc_client *rpc,
                                  const struct cluster_map *map,
                                  const Gabion__ClusterMap *next,
                                  struct errmsg *msg);

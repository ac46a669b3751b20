/* Changes the holds of backups on objects: Meta.Hold. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/metadata.pb-c.h"

constexpr unsigned HOLD_S_MAX = 365u * 24 * 3600;

/* Apply the change in every shard of the map. A shard that fails does not keep
 * it from the others.
 *
 * Errors, of the first such shard and described in `msg`: -ESTALE the hold has
 * ended; those of leader_call_run() */
MUST_CHECK int hold_client_change(struct rpc_client *rpc,
                                  const struct cluster_map *map,
                                  Gabion__ChangeHold *change,
                                  struct errmsg *msg);

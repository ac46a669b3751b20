/* Keeping the cluster map up to date during a long-running command. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

/* Request a newer map from the nodes of `*map` and replace the caller's
 * reference `*map` with it. If no node replies within a few seconds, `*map` is
 * unchanged. Errors: -ENOMEM */
MUST_CHECK int newest_map(struct rpc_client *rpc, struct cluster_map **map);

/* If the cluster is still forming, wait a few seconds for it to reach its
 * feature level. Errors: -ENOMEM */
MUST_CHECK int newest_map_await_level(struct rpc_client *rpc,
                                      struct cluster_map **map);

/* For a step that has failed because it needs all slots to stay in place: wait
 * until they do, and update `*map`. `*deadline_ms` is 0 before the first call,
 * and bounds all waits of the step together.
 *
 * Returns whether to repeat the step. That is false at once if only commands
 * move slots, or if a shard that the move needs has no leader. */
bool newest_map_await_moves(struct rpc_client *rpc,
                            struct cluster_map **map,
                            int64_t *deadline_ms);

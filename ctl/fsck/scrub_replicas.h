/* The part of `gabion scrub --now` that compares the replicas of each shard
 * (storaged/meta/jobs/replica_compare.h). */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/rpc/rpc_client.h"

/* Compare the replicas of all shards and wait for the results. Both arrays have
 * an element for each node of the map; only nodes with `is_up` are queried. Bit
 * s of `ret_differing[i]`, which the caller has zeroed, is set when node i's
 * replica of shard s differs from the majority, or differs from another replica
 * while there is no majority. Returns the number of shards in which no leader
 * has begun a comparison. */
size_t scrub_replicas(struct rpc_client *rpc,
                      const struct cluster_map *map,
                      const bool *is_up,
                      uint64_t *ret_differing);

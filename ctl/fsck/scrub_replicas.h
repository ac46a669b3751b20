/* The part of `gabion scrub --now` that compares the replicas of each shard
 * (storaged/meta/jobs/replica_compare.h). */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/rpc/rpc_client.h"

/* The replicas of one node that differ. */
struct differing_replicas {
    bool has_shard[SHARDS_MAX];
    unsigned n;
};

/* Compare the replicas of all shards and wait for the results. Both arrays have
 * an element for each node of the map; only nodes with `is_up` are queried.
 * `ret_differing`, which the caller has zeroed, gets the replicas that differ
 * from the majority, or from another replica while there is no majority.
 * Returns the number of shards in which no leader has begun a comparison. */
size_t scrub_replicas(struct rpc_client *rpc,
                      const struct cluster_map *map,
                      const bool *is_up,
                      struct differing_replicas *ret_differing);

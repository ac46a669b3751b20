/* Choosing the nodes that replicate the metadata shards of a new cluster.
 *
 * This is a pure function with integer arithmetic only, so every node computes
 * the same plan. common/object/placement spreads thousands of partitions
 * pseudo-randomly. Shards are too few for that to balance, so each shard is
 * assigned to the nodes that are least loaded so far. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/object/placement.h"

/* Divide the metadata slots evenly among `n_shards` shards and choose
 * `n_replicas` distinct nodes for each, in distinct zones as far as possible.
 * Replicas and preferred leaders (listed first) are spread by weight. With
 * equal weights, no node leads two shards more than another node or, as far as
 * zones allow, replicates three more. The order of `nodes` does not matter.
 *
 * `nodes` must be valid (common/object/placement.h) and number at least
 * `n_replicas`. `n_shards` is 1..SHARDS_MAX and `n_replicas` 1..REPLICAS_MAX.
 * The caller frees `*ret_shards` with free(3).
 *
 * Errors: -ENOMEM */
MUST_CHECK int shard_plan(const struct placement_node *nodes,
                          size_t n_nodes,
                          uint32_t n_shards,
                          uint32_t n_replicas,
                          struct cluster_shard **ret_shards);

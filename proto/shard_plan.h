/* Which nodes replicate the metadata shards of a new cluster.
 *
 * A pure function of its arguments, integers only: every node of the cluster
 * computes the same. common/object/placement spreads thousands of partitions by
 * lot; of few shards every one counts, so that here each is dealt to the nodes
 * that have least so far. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object/placement.h"
#include "proto/cluster_map.h"

/* Divide the metadata slots evenly among `n_shards` shards and choose
 * `n_replicas` distinct nodes for each of them, in distinct zones as far as
 * there are zones. Replicas, and the preferred leaders that come first, are
 * spread by weight: when all weights are the same, no node leads two shards
 * more than another, or replicates three more as far as zones allow. The order
 * of `nodes` means nothing.
 *
 * `nodes` are valid (common/object/placement.h), at least `n_replicas` of them;
 * `n_shards` is 1..SHARDS_MAX, `n_replicas` 1..REPLICAS_MAX. `*ret_shards` is
 * for free(3).
 *
 * Errors: -ENOMEM */
MUST_CHECK int shard_plan(const struct placement_node *nodes,
                          size_t n_nodes,
                          uint32_t n_shards,
                          uint32_t n_replicas,
                          struct cluster_shard **ret_shards);

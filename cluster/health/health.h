/* What a cluster survives. `gabion status`, the commands that wait, the
 * dashboard and the metrics all show the result of health_assess().
 *
 * A file needs its blocks, a majority of its shard's replicas, and its key.
 * Each of the three has a health and a number of nodes that may fail, and the
 * cluster has the worst of them. Whatever has not been checked counts as no
 * redundancy, and makes the health unknown unless a fault is known. */
#pragma once

#include "cluster/health/cluster_status.h"

/* Derive the rest of `status` from the replies of its nodes and replicas. */
void health_assess(struct cluster_status *status);

/* How many more replicas an assessed shard may lose and still have a majority.
 * Negative: it has none. */
int health_count_losable_replicas(const struct shard_status *shard);

/* How many more blocks every stripe may verifiably lose. Nodes that are
 * unverified or have unrecorded damage reduce this, but not below 0. */
int health_count_losable_blocks(const struct repair_status *repair);

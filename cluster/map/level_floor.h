/* The floor of the feature levels, below which nothing is served
 * (docs/design/feature-levels.md). */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/feature.h"

/* The first release that supports FEATURE_LEVEL_FLOOR, for messages. */
#define LEVEL_FLOOR_RELEASE "0.6.0"

/* Whether the cluster has yet to reach the floor. A map without the ids of
 * replicas comes from cluster.conf, and does not show the level. */
static inline bool level_floor_is_pending(const struct cluster_map *map)
{
    return map->feature_level < FEATURE_LEVEL_FLOOR &&
           cluster_shard_has_ids(&map->shards[0]);
}

/* The level to which the shards of the cluster migrate. */
static inline uint32_t level_floor_target(const struct cluster_map *map)
{
    return map->feature_level < FEATURE_LEVEL_FLOOR ? FEATURE_LEVEL_FLOOR
           : map->feature_level > FEATURE_LEVEL_MAX ? FEATURE_LEVEL_MAX
                                                    : map->feature_level;
}

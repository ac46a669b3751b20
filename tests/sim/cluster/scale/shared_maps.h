/* Thousands of processes would each compute and hold the same cluster maps.
 * Maps are immutable results of pure functions, so in the scenario of scale.h
 * all processes share them. */
#pragma once

#include <stdint.h>

struct cluster_map;

/* The place of the map that is made from an input with this hash. It is NULL at
 * first, and holds a reference until the run ends. */
struct cluster_map **shared_map(uint64_t hash);

/* Borrowed: the one with the highest version. */
extern struct cluster_map *shared_map_newest;

/* A process is making a map from cluster.conf. */
extern bool shared_map_is_loading;

/* The image's `map_questions`. Any thread may call these. */
struct map_questions {
    /* The share of all possible blocks whose assigned node differs. */
    double (*moved)(const struct cluster_map *old,
                    const struct cluster_map *new);
    unsigned (*count_dead)(const struct cluster_map *map);
    unsigned (*count_replicas)(const struct cluster_map *map, unsigned node);
    uint64_t (*version)(const struct cluster_map *map);
};

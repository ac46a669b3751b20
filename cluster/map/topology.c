#include "cluster/map/topology.h"

#include <assert.h>

#include "cluster/map/id_list.h"

/* 2^32 divided by the golden ratio, whose multiples are spread most evenly. */
constexpr uint64_t GOLDEN = 0x9e3779b9;

/* Such a map has no incarnations. */
static bool is_from_conf(const struct cluster_map *map)
{
    return map->version == 1;
}

bool topology_is_large(const struct cluster_map *map)
{
    return map->n_nodes > TOPOLOGY_SMALL_MAX;
}

/* An odd step visits all numbers below a power of two. */
struct topology_walk topology_walk_from(const struct cluster_map *map,
                                        uint32_t node)
{
    uint32_t size = 2;

    while (size <= map->nodes[map->n_nodes - 1].id) {
        size *= 2;
    }
    return (struct topology_walk){ .map = map,
                                   .first = node % size,
                                   .id = node % size,
                                   .step = (uint32_t)(GOLDEN * size >> 32) | 1,
                                   .mask = size - 1 };
}

const struct cluster_node *topology_walk_next(struct topology_walk *walk)
{
    while (((walk->id + walk->step) & walk->mask) != walk->first) {
        const struct cluster_node *node;

        walk->id = (walk->id + walk->step) & walk->mask;
        node = cluster_map_node(walk->map, walk->id);
        if (node != nullptr && !node->is_dead &&
            (node->incarnation != 0 || is_from_conf(walk->map))) {
            return node;
        }
    }
    return nullptr;
}

/* The substitute is half a level of the tree away, and so usually on another
 * host. */
const struct cluster_node *topology_parent(const struct cluster_map *map,
                                           uint32_t node,
                                           unsigned which)
{
    const struct cluster_node *own = cluster_map_node(map, node);
    size_t first = 0; /* of the parent's level */
    size_t width = TOPOLOGY_FAN_OUT;
    size_t index;

    assert(which <= 1);
    if (own == nullptr || (size_t)(own - map->nodes) < TOPOLOGY_FAN_OUT) {
        return nullptr;
    }
    index = (size_t)(own - map->nodes) / TOPOLOGY_FAN_OUT - 1;
    while (index >= first + width) {
        first += width;
        width *= TOPOLOGY_FAN_OUT;
    }
    index = first + (index - first + which * width / 2) % width;
    assert(&map->nodes[index] < own);
    return &map->nodes[index];
}

void topology_mark_partners(const struct cluster_map *map,
                            uint32_t node,
                            bool *ret_is_partner)
{
    for (size_t i = 0; i < map->n_shards; i++) {
        const struct cluster_shard *shard = &map->shards[i];

        if (!id_list_has32(shard->replicas, shard->n_replicas, node)) {
            continue;
        }
        for (size_t j = 0; j < shard->n_replicas; j++) {
            ret_is_partner[cluster_map_node(map, shard->replicas[j]) -
                           map->nodes] = true;
        }
    }
}

#include "cluster/map/pair.h"

bool pair_is_detached(const struct cluster_map *map)
{
    size_t n_dead = 0;
    size_t n_alive = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        n_dead += map->nodes[i].is_dead;
        n_alive += !map->nodes[i].is_dead && !map->nodes[i].is_draining &&
                   map->nodes[i].incarnation != 0;
    }
    return n_dead > 0 && n_alive == 1 && map->shards[0].n_replicas == 2;
}

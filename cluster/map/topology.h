/* Which nodes stay in contact while a cluster is idle
 * (docs/design/large-clusters.md). In a small cluster all do. In a large one,
 * each node has a fixed number of contacts, which follow from the map.
 *
 * The functions are pure. The nodes that they return are borrowed from the map.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"

constexpr unsigned TOPOLOGY_SMALL_MAX = 32; /* nodes */

/* Children in the tree, and successors in the ring. */
constexpr unsigned TOPOLOGY_FAN_OUT = 8;

bool topology_is_large(const struct cluster_map *map);

/* A walk along the *ring*, an order of the node ids in which consecutive ids
 * are far apart. The successors of a node are therefore spread over the hosts,
 * and few of them change when a node is added or removed. */
struct topology_walk {
    const struct cluster_map *map; /* borrowed */
    uint32_t first;                /* private, like the rest */
    uint32_t id;
    uint32_t step;
    uint32_t mask;
};

/* Begin after `node`, which may be any number. */
struct topology_walk topology_walk_from(const struct cluster_map *map,
                                        uint32_t node);

/* The next node that is not dead and has ever started, or NULL once the walk is
 * back at its beginning. */
const struct cluster_node *topology_walk_next(struct topology_walk *walk);

/* A parent of `node` in the *tree*: with `which` 0 its own, and with 1 a
 * substitute. Both have lower ids, and may be dead. Returns NULL for the first
 * TOPOLOGY_FAN_OUT nodes, and for one that is not in the map. */
const struct cluster_node *topology_parent(const struct cluster_map *map,
                                           uint32_t node,
                                           unsigned which);

/* Set `ret_is_partner[i]` if `map->nodes[i]` and `node` have replicas of the
 * same shard. Other elements are left alone. */
void topology_mark_partners(const struct cluster_map *map,
                            uint32_t node,
                            bool *ret_is_partner);

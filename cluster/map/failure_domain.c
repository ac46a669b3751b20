#include "cluster/map/failure_domain.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/map/shard_plan.h"
#include "common/rpc_address.h"

/* ----------------------------------------------------------------- domains */

/* The highest number up to `zone` that no node has as its zone. */
static uint32_t unused_zone(const Gabion__ClusterMap *map, uint32_t zone)
{
    bool is_used = true;

    while (is_used) {
        is_used = false;
        for (size_t i = 0; i < map->n_node && !is_used; i++) {
            is_used = map->node[i]->zone == zone;
        }
        zone -= is_used;
    }
    return zone;
}

/* What the nodes of one host have in common. */
struct host {
    size_t first;   /* index of its first node */
    size_t n_nodes; /* on the host */
    uint32_t zone;  /* of all its nodes that have one; 0: none, or several */
};

static struct host find_host(const Gabion__ClusterMap *map,
                             const uint64_t *keys,
                             uint64_t key)
{
    struct host host = { 0 };
    bool has_several_zones = false;

    for (size_t i = 0; i < map->n_node; i++) {
        uint32_t zone = map->node[i]->zone;

        if (keys[i] != key) {
            continue;
        }
        if (host.n_nodes++ == 0) {
            host.first = i;
        }
        if (zone != 0) {
            has_several_zones |= host.zone != 0 && host.zone != zone;
            host.zone = zone;
        }
    }
    host.zone = has_several_zones ? 0 : host.zone;
    return host;
}

void failure_domain_list(const Gabion__ClusterMap *map,
                         struct placement_node *ret_nodes)
{
    uint64_t keys[PLACEMENT_NODES_MAX];
    uint32_t host_zones[PLACEMENT_NODES_MAX] = { 0 }; /* by host.first */
    uint32_t last_zone = 0; /* numbers are taken downwards from UINT32_MAX */

    assert(map->n_node <= PLACEMENT_NODES_MAX);
    for (size_t i = 0; i < map->n_node; i++) {
        keys[i] = rpc_address_host_key(map->node[i]->address);
    }
    for (size_t i = 0; i < map->n_node; i++) {
        const Gabion__Node *node = map->node[i];
        struct host host = find_host(map, keys, keys[i]);

        if (host.first == i && host.n_nodes > 1 && host.n_nodes < map->n_node) {
            last_zone = unused_zone(map, last_zone - 1);
            host_zones[i] = host.zone != 0 ? host.zone : last_zone;
        }
        ret_nodes[i] = (struct placement_node){
            .id = node->id,
            .zone = node->zone != 0 ? node->zone : host_zones[host.first],
            .weight = node->weight,
            .host = host.n_nodes < map->n_node ? (uint32_t)host.first + 1 : 0,
        };
    }
}

/* ----------------------------------------------------- checking a placement */

/* Keep only the nodes that the first `n_blocks` columns of the table name, and
 * return their number. */
static size_t keep_assigned(const Gabion__ClusterMap *map,
                            uint32_t n_blocks,
                            struct placement_node *nodes)
{
    bool is_assigned[UINT16_MAX + 1] = { false };
    size_t n = 0;

    for (size_t i = 0; i < map->n_placement; i++) {
        if (i % map->placement_width < n_blocks) {
            is_assigned[map->placement[i]] = true;
        }
    }
    for (size_t i = 0; i < map->n_node; i++) {
        if (is_assigned[nodes[i].id]) {
            nodes[n++] = nodes[i];
        }
    }
    return n;
}

/* How many of the first `n` nodes are in `zone`. */
static uint32_t count_in_zone(const struct placement_node *nodes,
                              size_t n,
                              uint32_t zone)
{
    uint32_t count = 0;

    for (size_t i = 0; i < n && zone != 0; i++) {
        count += nodes[i].zone == zone;
    }
    return count;
}

/* How many of the first `n` nodes share the zone and the host of `node`. */
static uint32_t count_on_host(const struct placement_node *nodes,
                              size_t n,
                              const struct placement_node *node)
{
    uint32_t count = 0;

    for (size_t i = 0; i < n && node->host != 0; i++) {
        count += nodes[i].zone == node->zone && nodes[i].host == node->host;
    }
    return count;
}

/* In a list that is spread, every domain appears once before any appears twice,
 * and so on. Compute for each position how many earlier positions are then in
 * the same domain. */
static void find_rounds(const struct placement_node *nodes,
                        size_t n_nodes,
                        uint32_t n_blocks,
                        uint32_t *ret_rounds)
{
    uint32_t position = 0;

    assert(n_blocks <= n_nodes);
    for (uint32_t round = 0; position < n_blocks; round++) {
        for (size_t i = 0; i < n_nodes && position < n_blocks; i++) {
            if (count_in_zone(nodes, i, nodes[i].zone) == round) {
                ret_rounds[position++] = round;
            }
        }
    }
}

/* Whether the host of `list[position]` has its turn there: no host of its zone
 * that has a node left has fewer of the earlier positions. `n_of_host[i]` is
 * the number of nodes on the host of `nodes[i]`. */
static bool is_turn_of_host(const struct placement_node *nodes,
                            size_t n_nodes,
                            const uint32_t *n_of_host,
                            const struct placement_node *list,
                            uint32_t position)
{
    uint32_t n_own = count_on_host(list, position, &list[position]);

    for (size_t i = 0; i < n_nodes && n_own > 0; i++) {
        if (nodes[i].zone == list[position].zone) {
            uint32_t n = count_on_host(list, position, &nodes[i]);

            if (n < n_own && n < n_of_host[i]) {
                return false;
            }
        }
    }
    return true;
}

bool failure_domain_is_spread(const Gabion__ClusterMap *map)
{
    struct placement_node nodes[PLACEMENT_NODES_MAX];
    struct placement_node list[PLACEMENT_WIDTH_MAX];
    uint32_t rounds[PLACEMENT_WIDTH_MAX];
    uint32_t n_of_host[PLACEMENT_NODES_MAX] = { 0 };
    uint16_t index_of[UINT16_MAX + 1] = { 0 };
    uint32_t width = map->placement_width;
    uint32_t n_blocks = map->policy->k + map->policy->m;
    size_t n_nodes;

    n_blocks = n_blocks < width ? n_blocks : width;
    failure_domain_list(map, nodes);
    n_nodes = keep_assigned(map, n_blocks, nodes);
    find_rounds(nodes, n_nodes, n_blocks, rounds);
    for (size_t i = 0; i < n_nodes; i++) {
        index_of[nodes[i].id] = (uint16_t)i;
        n_of_host[i] = count_on_host(nodes, n_nodes, &nodes[i]);
    }
    for (size_t row = 0; row < PLACEMENT_PARTITIONS; row++) {
        for (uint32_t i = 0; i < n_blocks; i++) {
            list[i] = nodes[index_of[map->placement[row * width + i]]];
            if (count_in_zone(list, i, list[i].zone) != rounds[i] ||
                !is_turn_of_host(nodes, n_nodes, n_of_host, list, i)) {
                return false;
            }
        }
    }
    return true;
}

/* ------------------------------------------------------------ a new cluster */

int failure_domain_place_new(Gabion__ClusterMap *map)
{
    struct placement_node nodes[PLACEMENT_NODES_MAX];
    struct placement *placement = NULL;
    struct cluster_shard *shards = NULL;
    size_t n_replicas = map->shard[0]->n_replica;
    int rc;

    failure_domain_list(map, nodes);
    rc = placement_new(nodes, map->n_node, map->placement_width, &placement);
    if (rc == 0) {
        rc = shard_plan(nodes, map->n_node, (uint32_t)map->n_shard,
                        (uint32_t)n_replicas, &shards);
    }
    if (rc == 0) {
        assert(placement_width(placement) == map->placement_width);
        memcpy(map->placement, placement_table(placement),
               map->n_placement * sizeof *map->placement);
    }
    for (size_t i = 0; i < map->n_shard && rc == 0; i++) {
        assert(map->shard[i]->n_replica == n_replicas);
        memcpy(map->shard[i]->replica, shards[i].replicas,
               n_replicas * sizeof *shards[i].replicas);
    }
    placement_unref(placement);
    free(shards);
    return rc;
}

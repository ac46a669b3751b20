#include "cluster/map/failure_domain.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/map/shard_plan.h"
#include "common/rpc_address.h"
#include "common/sorted.h"

/* ----------------------------------------------------------------- domains */

/* A node, by its index in the map. */
struct member {
    uint64_t host; /* rpc_address_host_key() */
    uint32_t index;
};

DEFINE_ORDER(by_host, struct member, member, member->host, member->index);
DEFINE_ORDER(by_zone, uint32_t, zone, *zone);

/* What the nodes of one host have in common. */
struct host {
    uint16_t first;   /* index of its first node */
    uint16_t n_nodes; /* on the host */
    uint32_t zone;    /* of all its nodes that have one; 0: none, or several */
};

/* Describe the host of the first of `n` sorted members. */
static struct host describe_host(const Gabion__ClusterMap *map,
                                 const struct member *members,
                                 size_t n)
{
    struct host host = { .first = (uint16_t)members[0].index };
    bool has_several_zones = false;

    while (host.n_nodes < n && members[host.n_nodes].host == members[0].host) {
        uint32_t zone = map->node[members[host.n_nodes++].index]->zone;

        if (zone != 0) {
            has_several_zones |= host.zone != 0 && host.zone != zone;
            host.zone = zone;
        }
    }
    host.zone = has_several_zones ? 0 : host.zone;
    return host;
}

/* Find the host of each node. */
static void find_hosts(const Gabion__ClusterMap *map, struct host *ret_hosts)
{
    struct member members[PLACEMENT_NODES_MAX];
    struct host host = { 0 };

    for (uint32_t i = 0; i < map->n_node; i++) {
        members[i] =
            (struct member){ rpc_address_host_key(map->node[i]->address), i };
    }
    SORT(members, map->n_node, by_host);
    for (size_t i = 0; i < map->n_node; i++) {
        if (i == 0 || members[i].host != members[i - 1].host) {
            host = describe_host(map, &members[i], map->n_node - i);
        }
        ret_hosts[members[i].index] = host;
    }
}

void failure_domain_list(const Gabion__ClusterMap *map,
                         struct placement_node *ret_nodes)
{
    struct host hosts[PLACEMENT_NODES_MAX];
    uint32_t zones[PLACEMENT_NODES_MAX];
    uint32_t last_zone = 0; /* numbers are taken downwards from UINT32_MAX */

    assert(map->n_node <= PLACEMENT_NODES_MAX);
    for (size_t i = 0; i < map->n_node; i++) {
        zones[i] = map->node[i]->zone;
        hosts[i] = (struct host){ 0 };
    }
    SORT(zones, map->n_node, by_zone);
    find_hosts(map, hosts);
    for (size_t i = 0; i < map->n_node; i++) {
        const Gabion__Node *node = map->node[i];
        struct host *host = &hosts[hosts[i].first];
        bool is_domain = host->n_nodes > 1 && host->n_nodes < map->n_node;

        if (host->first == i && is_domain) {
            do {
                last_zone--;
            } while (SEARCH(zones, map->n_node, by_zone, last_zone) != nullptr);
            host->zone = host->zone != 0 ? host->zone : last_zone;
        }
        ret_nodes[i] = (struct placement_node){
            .id = node->id,
            .zone = node->zone != 0 || !is_domain ? node->zone : host->zone,
            .weight = node->weight,
            .host = host->n_nodes < map->n_node ? host->first + 1u : 0,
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
    for (size_t row = 0; row < map->n_placement / width; row++) {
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
    struct placement *placement = nullptr;
    struct cluster_shard *shards = nullptr;
    const struct placement_shape shape = { (uint32_t)(map->n_placement /
                                                      map->placement_width),
                                           map->placement_width };
    size_t n_replicas = map->shard[0]->n_replica;
    int rc;

    failure_domain_list(map, nodes);
    rc = placement_new_shaped(nodes, map->n_node, shape, &placement);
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

#include "storaged/membership/map_edit.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/map/failure_domain.h"
#include "cluster/map/id_list.h"
#include "common/object/placement.h"
#include "common/random.h"
#include "common/rpc_address.h"
#include "proto/route.h"
#include "proto/wire.h"

Gabion__Node *map_edit_find_node(const Gabion__ClusterMap *map, uint32_t id)
{
    for (size_t i = 0; i < map->n_node; i++) {
        if (map->node[i]->id == id) {
            return map->node[i];
        }
    }
    return nullptr;
}

/* Give the node's replicas new ids. */
static void renumber(Gabion__ClusterMap *map, uint32_t node)
{
    for (size_t i = 0; i < map->n_shard; i++) {
        Gabion__Shard *shard = map->shard[i];

        for (size_t j = 0; j < shard->n_replica_id; j++) {
            if (shard->replica[j] == node) {
                shard->replica_id[j] = random_id();
            }
        }
    }
}

int map_edit_announce(Gabion__ClusterMap *map,
                      uint32_t node,
                      uint64_t incarnation,
                      const char *address)
{
    Gabion__Node *found = map_edit_find_node(map, node);
    bool is_new;
    char *copy;

    if (found == nullptr) {
        return -ENOENT;
    }
    is_new = found->incarnation != incarnation;
    if (!is_new && !found->dead && strcmp(found->address, address) == 0) {
        return -EALREADY;
    }
    copy = strdup(address);
    if (copy == nullptr) {
        return -ENOMEM;
    }
    free(found->address);
    found->address = copy;
    found->incarnation = incarnation;
    found->dead = false;
    if (is_new &&
        found->weight_source == GABION__WEIGHT_SOURCE__WEIGHT_MEASURED) {
        found->weight_source = GABION__WEIGHT_SOURCE__WEIGHT_PENDING;
    }
    if (is_new && found->class_source == GABION__CLASS_SOURCE__CLASS_DETECTED) {
        found->class_source = GABION__CLASS_SOURCE__CLASS_PENDING;
    }
    if (is_new) {
        renumber(map, node);
    }
    map->version++;
    return 0;
}

int map_edit_admit_join(Gabion__ClusterMap *map,
                        uint32_t node,
                        uint64_t made_ms,
                        uint64_t join)
{
    Gabion__Node *found = map_edit_find_node(map, node);

    if (found == nullptr) {
        return -ENOENT;
    }
    if (found->joined_ms >= made_ms) {
        return found->joined_ms == made_ms && found->join == join ? -EALREADY
                                                                  : -EEXIST;
    }
    found->joined_ms = made_ms;
    found->join = join;
    map->version++;
    return 0;
}

int map_edit_declare_dead(Gabion__ClusterMap *map, uint32_t node)
{
    Gabion__Node *found = map_edit_find_node(map, node);

    if (found == nullptr || found->dead) {
        return found == nullptr ? -ENOENT : -EALREADY;
    }
    found->dead = true;
    map->version++;
    return 0;
}

int map_edit_drain(Gabion__ClusterMap *map, uint32_t node, bool drains)
{
    Gabion__Node *found = map_edit_find_node(map, node);

    if (found == nullptr || found->draining == drains) {
        return found == nullptr ? -ENOENT : -EALREADY;
    }
    found->draining = drains;
    map->version++;
    return 0;
}

int map_edit_set_weight(Gabion__ClusterMap *map,
                        uint32_t node,
                        uint32_t weight,
                        Gabion__WeightSource source)
{
    Gabion__Node *found = map_edit_find_node(map, node);

    if (found == nullptr) {
        return -ENOENT;
    }
    weight = weight != 0 ? weight : found->weight;
    if (found->weight == weight && found->weight_source == source) {
        return -EALREADY;
    }
    found->weight = weight;
    found->weight_source = source;
    map->version++;
    return 0;
}

static bool is_same_host(const Gabion__Node *a, const Gabion__Node *b)
{
    return rpc_address_host_key(a->address) == rpc_address_host_key(b->address);
}

int map_edit_set_zone(Gabion__ClusterMap *map,
                      uint32_t node,
                      uint32_t zone,
                      const char *name)
{
    const Gabion__Node *found = map_edit_find_node(map, node);
    bool is_one_host = true;
    int rc = -EALREADY;

    if (found == nullptr) {
        return -ENOENT;
    }
    for (size_t i = 0; i < map->n_node; i++) {
        is_one_host = is_one_host && is_same_host(map->node[i], found);
    }
    for (size_t i = 0; i < map->n_node && rc != -ENOMEM; i++) {
        Gabion__Node *other = map->node[i];

        if ((is_one_host ? other == found : is_same_host(other, found)) &&
            (other->zone != zone || strcmp(other->zone_name, name) != 0)) {
            other->zone = zone;
            rc = cluster_map_name_zone(other, name);
        }
    }
    map->version += rc == 0;
    return rc;
}

/* Whether the map gives the node a replica. */
static bool has_replica(const Gabion__ClusterMap *map, uint32_t node)
{
    for (size_t i = 0; i < map->n_shard; i++) {
        if (id_list_has32(map->shard[i]->replica, map->shard[i]->n_replica,
                          node)) {
            return true;
        }
    }
    return false;
}

int map_edit_remove(Gabion__ClusterMap *map, uint32_t node)
{
    Gabion__Node *found = map_edit_find_node(map, node);
    size_t place = 0;

    if (found == nullptr) {
        return -ENOENT;
    }
    if (has_replica(map, node)) {
        return -EBUSY;
    }
    while (map->node[place] != found) {
        place++;
    }
    gabion__node__free_unpacked(found, nullptr);
    map->n_node--;
    memmove(&map->node[place], &map->node[place + 1],
            (map->n_node - place) * sizeof(Gabion__Node *));
    map->last_node = node > map->last_node ? node : map->last_node;
    map->version++;
    return 0;
}

/* The place that a replica on `node` takes in the shard: its own, else that of
 * a replica in the same failure domain, else the last one. The domain thus
 * never gets more than its share, and map_spread() leaves the replica alone. */
static size_t find_place(const Gabion__ClusterMap *map,
                         const Gabion__Shard *shard,
                         uint32_t node)
{
    struct placement_node nodes[PLACEMENT_NODES_MAX];
    size_t place = shard->n_replica - 1;
    uint32_t zone = 0;

    failure_domain_list(map, nodes);
    for (size_t i = 0; i < map->n_node; i++) {
        zone = nodes[i].id == node ? nodes[i].zone : zone;
    }
    for (size_t i = 0; i < shard->n_replica; i++) {
        if (shard->replica[i] == node) {
            return i;
        }
        for (size_t j = 0; j < map->n_node && zone != 0; j++) {
            if (nodes[j].id == shard->replica[i] && nodes[j].zone == zone) {
                place = i;
            }
        }
    }
    return place;
}

int map_edit_reclaim(Gabion__ClusterMap *map,
                     uint32_t shard,
                     uint32_t node,
                     uint64_t id)
{
    Gabion__Shard *found = shard < map->n_shard ? map->shard[shard] : nullptr;
    size_t place;

    if (found == nullptr || id == 0 ||
        found->n_replica_id != found->n_replica) {
        return -EINVAL;
    }
    if (map_edit_find_node(map, node) == nullptr) {
        return -ENOENT;
    }
    place = find_place(map, found, node);
    if (found->replica[place] == node && found->replica_id[place] == id) {
        return -EALREADY;
    }
    for (size_t i = 0; i < found->n_replica; i++) {
        found->replica_id[i] = random_id();
    }
    found->replica[place] = node;
    found->replica_id[place] = id;
    map->version++;
    return 0;
}

int map_edit_add_node(Gabion__ClusterMap *map,
                      const char *address,
                      uint32_t zone,
                      uint32_t weight,
                      uint32_t *ret_node)
{
    uint32_t id = map->last_node + 1;
    Gabion__Node node;

    for (size_t i = 0; i < map->n_node; i++) {
        const Gabion__Node *other = map->node[i];

        if (strcmp(other->address, address) == 0) {
            *ret_node = other->id;
            return other->incarnation == 0 && other->zone == zone &&
                           other->weight == weight
                       ? -EALREADY
                       : -EEXIST;
        }
        id = map->node[i]->id >= id ? map->node[i]->id + 1 : id;
    }
    if (map->n_node >= PLACEMENT_NODES_MAX || id > UINT16_MAX) {
        return -ENOSPC;
    }
    gabion__node__init(&node);
    node.id = id;
    node.zone = zone;
    node.weight = weight;
    node.address = stub_text(address);
    if (WIRE_APPEND(map, node, &node) != 0) {
        return -ENOMEM;
    }
    map->version++;
    *ret_node = id;
    return 0;
}

#include "storaged/membership/map_place.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/cluster_classes.h"
#include "cluster/map/failure_domain.h"
#include "common/feature.h"
#include "common/object/policy.h"
#include "storaged/membership/map_classes.h"
#include "storaged/membership/map_spread.h"

bool map_place_is_usable(const Gabion__Node *node)
{
    return node->incarnation != 0 && !node->dead && !node->draining;
}

size_t map_place_count_usable(const Gabion__ClusterMap *map)
{
    size_t n = 0;

    for (size_t i = 0; i < map->n_node; i++) {
        n += map_place_is_usable(map->node[i]);
    }
    return n;
}

/* Return the number of assigned nodes per partition. While there are too few
 * nodes for the widest policy in use, only the blocks of that policy lack
 * assigned nodes. */
static uint32_t count_homes(const Gabion__ClusterMap *map)
{
    uint32_t n_least = map->policy->k + map->policy->m;
    uint32_t n_assigned = cluster_map_count_assigned(map);
    size_t n_usable = map_place_count_usable(map);

    n_assigned = n_usable < n_assigned ? (uint32_t)n_usable : n_assigned;
    return n_assigned > n_least ? n_assigned : n_least;
}

bool map_place_has_enough(const Gabion__ClusterMap *map)
{
    return map_place_count_usable(map) >= count_homes(map);
}

bool map_place_is_stale(const Gabion__ClusterMap *map)
{
    bool is_home[UINT16_MAX + 1] = { false };
    uint32_t width = map->placement_width;
    uint32_t n_assigned = count_homes(map);
    bool is_due = false;

    for (size_t i = 0; i < map->n_placement; i++) {
        if (i % width < n_assigned) {
            is_home[map->placement[i]] = true;
        }
    }
    for (size_t i = 0; i < map->n_node; i++) {
        is_due = is_due ||
                 map_place_is_usable(map->node[i]) != is_home[map->node[i]->id];
    }
    return is_due && map_place_has_enough(map);
}

/* List all nodes that may store blocks, for the placement. */
static size_t list_nodes(const Gabion__ClusterMap *map,
                         bool by_host,
                         struct placement_node *nodes)
{
    size_t n = 0;

    failure_domain_list(map, nodes);
    for (size_t i = 0; i < map->n_node; i++) {
        const Gabion__Node *node = map->node[i];
        uint32_t zone = by_host ? nodes[i].zone : node->zone;
        uint32_t host = by_host ? nodes[i].host : 0;

        if (node->incarnation != 0) {
            nodes[n++] = (struct placement_node){
                .id = node->id,
                .zone = zone,
                .host = host,
                .weight = map_place_is_usable(node) ? node->weight : 0,
            };
        }
    }
    return n;
}

int map_place_combine(int first_rc, int second_rc)
{
    return first_rc == -EALREADY || (first_rc == 0 && second_rc != -EALREADY)
               ? second_rc
               : first_rc;
}

int map_place_store(const struct placement *placement,
                    uint32_t **table,
                    size_t *n_ids,
                    uint32_t *width)
{
    size_t n;
    uint32_t *copy = cluster_classes_copy_table(placement, &n);
    bool is_equal;

    if (copy == nullptr) {
        return -ENOMEM;
    }
    is_equal = n == *n_ids && placement_width(placement) == *width &&
               memcmp(copy, *table, n * sizeof *copy) == 0;
    free(*table);
    *table = copy;
    *n_ids = n;
    *width = placement_width(placement);
    return is_equal ? -EALREADY : 0;
}

void map_place_allow_growth(Gabion__ClusterMap *map)
{
    if (map->n_node > PLACEMENT_SMALL_NODES_MAX || map->n_class_table > 0 ||
        map->n_hot_tier > 0) {
        map->client_level = FEATURE_LEVEL_FLOOR;
    }
}

static uint32_t count_partitions(const Gabion__ClusterMap *map)
{
    return map->client_level != 0
               ? placement_shape_for(map_place_count_usable(map),
                                     map->policy->k + map->policy->m)
                     .n_partitions
               : PLACEMENT_PARTITIONS;
}

static int place(Gabion__ClusterMap *map, bool by_host)
{
    struct placement_node nodes[PLACEMENT_NODES_MAX];
    size_t n_nodes = list_nodes(map, by_host, nodes);
    struct placement *old = nullptr;
    struct placement *new = nullptr;
    int rc = n_nodes < count_homes(map)
                 ? -ENOSPC
                 : placement_decode_sized(map->placement, map->n_placement,
                                          map->placement_width,
                                          count_partitions(map), &old);

    if (rc == 0) {
        rc = placement_edit(old, count_homes(map), nodes, n_nodes, &new);
    }
    if (rc == 0) {
        rc = map_place_store(new, &map->placement, &map->n_placement,
                             &map->placement_width);
        rc = map_place_combine(rc, map_classes_place(map));
    }
    map->version += rc == 0;
    placement_unref(old);
    placement_unref(new);
    return rc;
}

int map_place(Gabion__ClusterMap *map)
{
    return place(map, failure_domain_is_spread(map));
}

int map_place_by_host(Gabion__ClusterMap *map)
{
    return failure_domain_is_spread(map) ? -EALREADY : place(map, true);
}

static int add_tier(Gabion__ClusterMap *map, uint32_t tier, struct errmsg *msg)
{
    uint32_t n_blocks = policy_k(tier) + policy_m(tier);
    size_t n_usable = map_place_count_usable(map);
    char text[POLICY_TEXT_SIZE];

    if (policy_class(tier) != DISK_CLASS_ANY) {
        return map_classes_admit(map, tier, msg);
    }
    if (n_blocks <= cluster_map_count_assigned(map)) {
        return -EALREADY;
    }
    if (n_blocks > n_usable) {
        policy_print(policy_k(tier), policy_m(tier), text);
        errmsg_set(msg, "%s needs %" PRIu32 " nodes, but only %zu are usable",
                   text, n_blocks, n_usable);
        return -ENOSPC;
    }
    map->homes = n_blocks;
    /* The table stays as it is if spares have become homes where they were. */
    return map_place_combine(0, map_place(map));
}

int map_place_add_policy(Gabion__ClusterMap *map,
                         uint32_t policy,
                         struct errmsg *msg)
{
    uint64_t version = map->version;
    int rc;

    if (policy == 0 || !policy_is_valid(policy)) {
        errmsg_set(msg, "this node does not support the policy: upgrade it");
        return -EINVAL;
    }
    if (policy_has_tiers(policy) &&
        policy_shape(policy) == policy_shape(policy_cold(policy))) {
        errmsg_set(
            msg,
            "the cold policy needs another coding or class than the hot one");
        return -EINVAL;
    }
    rc = add_tier(map, policy_hot(policy), msg);
    if (policy_has_tiers(policy) && (rc == 0 || rc == -EALREADY)) {
        rc = map_place_combine(rc, add_tier(map, policy_cold(policy), msg));
        rc = map_place_combine(rc, map_classes_add_hot(map, policy));
    }
    map->version = version + (rc == 0);
    return rc;
}

/* Backups may have a policy that was once admitted, so it gets its nodes back
 * when the cluster grows again. */
static bool widen(Gabion__ClusterMap *map)
{
    uint32_t n_usable = (uint32_t)map_place_count_usable(map);
    uint32_t n = MIN(map->former_homes, n_usable);

    if (n <= cluster_map_count_assigned(map)) {
        return false;
    }
    map->homes = n;
    return true;
}

int map_rearrange(Gabion__ClusterMap *map)
{
    uint64_t version = map->version + 1;
    bool is_wider = widen(map);
    int placed = is_wider || map_place_is_stale(map) ? map_place(map)
                 : map_classes_are_stale(map)        ? map_classes_place(map)
                                                     : -EALREADY;
    int spread;

    if (placed != 0 && placed != -EALREADY) {
        return placed;
    }
    spread = map_spread(map);
    if (spread != 0 && (spread != -EALREADY || (placed != 0 && !is_wider))) {
        return spread;
    }
    map->version = version;
    return 0;
}

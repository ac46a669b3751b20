#include "storaged/membership/node_change.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include "cluster/map/cluster_classes.h"
#include "cluster/map/id_list.h"
#include "storaged/membership/map_classes.h"
#include "storaged/membership/map_edit.h"
#include "storaged/membership/map_place.h"
#include "storaged/membership/map_spread.h"

/* Check that the remaining nodes can take over the blocks and replicas. */
static int check_remaining(const Gabion__ClusterMap *map, struct errmsg *msg)
{
    const Gabion__Policy *policy = map->policy;
    uint32_t n_assigned = cluster_map_count_assigned(map);
    size_t n_usable = map_place_count_usable(map);

    if (n_usable < policy->k + policy->m) {
        errmsg_set(msg,
                   "%" PRIu32 "+%" PRIu32 " blocks need %" PRIu32
                   " nodes, and %zu would be left: add a node first, or change "
                   "to a narrower policy ('gabion config set policy', 'gabion "
                   "policy / default -R')",
                   policy->k, policy->m, policy->k + policy->m, n_usable);
        return -ENOSPC;
    }
    if (n_usable < n_assigned) {
        errmsg_set(msg,
                   "a policy that files use or have used needs %" PRIu32
                   " nodes, and %zu would be left: add one first",
                   n_assigned, n_usable);
        return -ENOSPC;
    }
    for (size_t i = 0; i < map->n_shard; i++) {
        if (map->shard[i]->n_replica > n_usable) {
            errmsg_set(msg,
                       "the metadata has %zu replicas, and %zu nodes would be "
                       "left for them: add one first",
                       map->shard[i]->n_replica, n_usable);
            return -ENOSPC;
        }
    }
    return 0;
}

static int drain(Gabion__ClusterMap *map,
                 const Gabion__ChangeNodeRequest *request,
                 struct errmsg *msg)
{
    int rc = map_edit_drain(map, request->node, true);

    if (rc == 0) {
        rc = map_spread_trim(map, request->allows_pair);
    }
    if (rc == 0) {
        rc = check_remaining(map, msg);
    }
    return rc == 0 ? map_rearrange(map) : rc;
}

static int undrain(Gabion__ClusterMap *map, uint32_t node)
{
    int rc = map_edit_drain(map, node, false);

    return rc == 0 ? map_rearrange(map) : rc;
}

static int weigh(Gabion__ClusterMap *map,
                 uint32_t node,
                 uint32_t weight,
                 struct errmsg *msg)
{
    int rc;

    if (weight == 0 || weight > CLUSTER_WEIGHT_MAX) {
        errmsg_set(msg, "the weight must be in the range 1..%u",
                   CLUSTER_WEIGHT_MAX);
        return -EINVAL;
    }
    rc = map_edit_set_weight(map, node, weight,
                             GABION__WEIGHT_SOURCE__WEIGHT_FIXED);
    return rc == 0 ? map_place(map) : rc;
}

/* Whether any block is assigned to the node. */
static bool is_home(const Gabion__ClusterMap *map, uint32_t node)
{
    for (size_t i = 0; i < map->n_placement; i++) {
        if (map->placement[i] == node &&
            i % map->placement_width < cluster_map_count_assigned(map)) {
            return true;
        }
    }
    return map_classes_is_home(map, node);
}

static int remove_node(Gabion__ClusterMap *map,
                       uint32_t node,
                       struct errmsg *msg)
{
    int rc = is_home(map, node) ? -EBUSY : map_edit_remove(map, node);

    if (rc == -ENOENT && node <= map->last_node) {
        return -EALREADY;
    }
    if (rc == -EBUSY) {
        errmsg_set(msg,
                   "node %" PRIu32
                   " is still assigned data or metadata: drain it or, if it is "
                   "lost, add a replacement node",
                   node);
    }
    return rc == 0 ? map_place(map) : rc;
}

static int spread(Gabion__ClusterMap *map, struct errmsg *msg)
{
    int rc = map_place_by_host(map);

    if (rc == -ENOSPC) {
        errmsg_set(msg,
                   "only %zu nodes are usable, too few for the default "
                   "policy: start or add nodes first",
                   map_place_count_usable(map));
    }
    return rc == 0 ? map_rearrange(map) : rc;
}

/* `*ret_node` is the node that is missing after -ENOENT. */
static int rezone(Gabion__ClusterMap *map,
                  const Gabion__ChangeNodeRequest *request,
                  uint32_t *ret_node,
                  struct errmsg *msg)
{
    uint64_t version = map->version;
    int rc = 0;

    if (!zone_is_valid(request->zone, request->zone_name)) {
        errmsg_set(msg, "the name of the zone is invalid");
        return -EINVAL;
    }
    for (size_t i = 0; i < request->n_zoned && (rc == 0 || rc == -EALREADY);
         i++) {
        *ret_node = request->zoned[i];
        rc = map_edit_set_zone(map, *ret_node, request->zone,
                               request->zone_name);
    }
    if (rc != 0 && rc != -EALREADY) {
        return rc;
    }
    if (map->version == version) {
        return -EALREADY;
    }
    rc = map_classes_place(map) == -ENOMEM ? -ENOMEM : spread(map, msg);
    return rc == -EALREADY ? map_rearrange(map) : rc;
}

/* `*ret_node` is the node that is missing after -ENOENT. */
static int reclassify(Gabion__ClusterMap *map,
                      const Gabion__ChangeNodeRequest *request,
                      uint32_t *ret_node,
                      struct errmsg *msg)
{
    if (request->disk_class >= DISK_CLASSES) {
        errmsg_set(msg, "this node does not know the class: upgrade it");
        return -EINVAL;
    }
    for (size_t i = 0; i < request->n_zoned; i++) {
        Gabion__Node *node = map_edit_find_node(map, request->zoned[i]);

        *ret_node = request->zoned[i];
        if (node == nullptr) {
            return -ENOENT;
        }
        node->class_source = GABION__CLASS_SOURCE__CLASS_PENDING;
        if (request->disk_class != DISK_CLASS_ANY) {
            node->class_source = GABION__CLASS_SOURCE__CLASS_FIXED;
            node->disk_class = request->disk_class;
        }
    }
    map->version++;
    return map_classes_place(map) == -ENOMEM ? -ENOMEM : map_rearrange(map);
}

static bool is_leaving(const Gabion__Node *node,
                       const Gabion__ChangeNodeRequest *request)
{
    if (request->change == GABION__NODE_CHANGE__NODE_CLASS) {
        return request->disk_class != DISK_CLASS_ANY &&
               request->disk_class != node->disk_class &&
               id_list_has32(request->zoned, request->n_zoned, node->id);
    }
    return request->change == GABION__NODE_CHANGE__NODE_DRAIN &&
           request->node == node->id;
}

bool node_change_narrow_class(Gabion__ClusterMap *map,
                              const Gabion__ChangeNodeRequest *request,
                              uint32_t disk_class,
                              uint32_t *ret_n_left)
{
    const Gabion__ClassTable *table = cluster_classes_find(map, disk_class);
    bool loses_node = false;

    *ret_n_left = 0;
    for (size_t i = 0; table != nullptr && i < map->n_node; i++) {
        const Gabion__Node *node = map->node[i];

        if (node->disk_class == disk_class) {
            bool leaves = is_leaving(node, request);

            loses_node |= leaves && node->incarnation != 0;
            *ret_n_left += !leaves && map_place_is_usable(node);
        }
    }
    if (!loses_node || *ret_n_left >= table->homes) {
        return false;
    }
    map_classes_narrow(map, disk_class, *ret_n_left);
    return true;
}

uint32_t node_change_narrow(Gabion__ClusterMap *map,
                            const Gabion__ChangeNodeRequest *request)
{
    bool removes = request->change == GABION__NODE_CHANGE__NODE_REMOVE;
    uint32_t n_assigned = cluster_map_count_assigned(map);
    uint32_t widest = MAX(n_assigned, map->former_homes);
    bool has_node = false;
    uint32_t n_left = 0;

    if (!removes && request->change != GABION__NODE_CHANGE__NODE_DRAIN) {
        return 0;
    }
    for (size_t i = 0; i < map->n_node; i++) {
        const Gabion__Node *node = map->node[i];

        if (node->id == request->node) {
            has_node = node->incarnation != 0;
        } else if (node->incarnation != 0) {
            n_left += removes || (!node->dead && !node->draining);
        }
    }
    if (!has_node || n_left >= widest ||
        n_left < map->policy->k + map->policy->m) {
        return 0;
    }
    map->former_homes = widest;
    map->homes = MIN(n_assigned, n_left);
    return n_left;
}

int node_change_apply(Gabion__ClusterMap *map,
                      const Gabion__ChangeNodeRequest *request,
                      struct errmsg *msg)
{
    uint64_t version = map->version;
    uint32_t node = request->node;
    int rc;

    switch (request->change) {
    case GABION__NODE_CHANGE__NODE_DRAIN:
        rc = drain(map, request, msg);
        break;
    case GABION__NODE_CHANGE__NODE_UNDRAIN:
        rc = undrain(map, request->node);
        break;
    case GABION__NODE_CHANGE__NODE_WEIGHT:
        rc = weigh(map, request->node, request->weight, msg);
        break;
    case GABION__NODE_CHANGE__NODE_REMOVE:
        rc = remove_node(map, request->node, msg);
        break;
    case GABION__NODE_CHANGE__NODE_SPREAD:
        rc = spread(map, msg);
        break;
    case GABION__NODE_CHANGE__NODE_WEIGH_DISK:
        rc = map_edit_set_weight(map, node, 0,
                                 GABION__WEIGHT_SOURCE__WEIGHT_PENDING);
        break;
    case GABION__NODE_CHANGE__NODE_ZONE:
        rc = rezone(map, request, &node, msg);
        break;
    case GABION__NODE_CHANGE__NODE_CLASS:
        rc = reclassify(map, request, &node, msg);
        break;
    default:
        errmsg_set(
            msg, "this node does not support the requested change: upgrade it");
        return -EINVAL;
    }
    if (rc == -ENOENT) {
        errmsg_set(msg, "the cluster has no node %" PRIu32, node);
    }
    /* The map has changed even if no block or replica was reassigned. */
    if (map->version == version || (rc != 0 && rc != -EALREADY)) {
        return rc;
    }
    map->version = version + 1;
    return 0;
}

/* Derives the weights and the classes of nodes from their disks.
 *
 * A node without a weight of its own starts with the default, and is weighed
 * once for each data directory that it gets. The size of a filesystem that
 * shares a pool with others changes all the time, and must not move data. */
#include <errno.h>
#include <inttypes.h>

#include "cluster/map/cluster_space.h"
#include "common/log.h"
#include "storaged/membership/map_classes.h"
#include "storaged/membership/map_edit.h"
#include "storaged/membership/map_place.h"
#include "storaged/meta/planner/planner_internal.h"

struct weighing {
    const struct cluster_map *map; /* borrowed: whose nodes were queried */
    struct cluster_space space;
};

static bool is_pending(const struct cluster_node *node)
{
    return node->weight_source == GABION__WEIGHT_SOURCE__WEIGHT_PENDING &&
           node->incarnation != 0 && !node->is_dead && !node->is_draining;
}

static bool lacks_class(const struct cluster_node *node)
{
    return node->class_source == GABION__CLASS_SOURCE__CLASS_PENDING &&
           node->incarnation != 0 && !node->is_dead && !node->is_draining;
}

/* Move the nodes whose new disks are of another class, with the checks of the
 * command. Afterwards `weighing` changes no class that is known. */
static void change_classes(struct planner *planner, struct weighing *weighing)
{
    for (size_t i = 0; i < weighing->space.n; i++) {
        struct node_space *disk = &weighing->space.nodes[i];
        const struct cluster_node *node =
            cluster_map_node(weighing->map, disk->node);
        struct errmsg msg = { "" };

        if (!lacks_class(node) || node->disk_class == DISK_CLASS_ANY ||
            disk->detected_class == DISK_CLASS_ANY ||
            disk->detected_class == node->disk_class) {
            continue;
        }
        if (planner_nodes_detect_class(planner, node->id, &msg) == -ENOSPC) {
            log_warn("node keeps its class node=%" PRIu32
                     " class=%s detected=%s reason=\"%s\"",
                     node->id, disk_class_name(node->disk_class),
                     disk_class_name(disk->detected_class), msg.text);
            disk->detected_class = node->disk_class;
        } else {
            disk->detected_class = DISK_CLASS_ANY; /* until the next poll */
        }
    }
}

/* Returns whether a node has got its class. */
static bool take_classes(const struct weighing *weighing,
                         Gabion__ClusterMap *map)
{
    bool has_taken = false;

    for (size_t i = 0; i < weighing->space.n; i++) {
        const struct node_space *disk = &weighing->space.nodes[i];

        if (disk->detected_class != DISK_CLASS_ANY &&
            lacks_class(cluster_map_node(weighing->map, disk->node))) {
            Gabion__Node *node = map_edit_find_node(map, disk->node);

            node->disk_class = disk->detected_class;
            node->fast_metadata = disk->has_fast_metadata;
            node->class_source = GABION__CLASS_SOURCE__CLASS_DETECTED;
            has_taken = true;
        }
    }
    return has_taken;
}

/* planner_edit; the context is a struct weighing. */
static int edit_weights(struct planner *,
                        Gabion__ClusterMap *map,
                        const void *context,
                        struct errmsg *)
{
    const struct weighing *weighing = context;
    const struct cluster_space *space = &weighing->space;
    bool moves_data = false;
    int rc = -EALREADY;

    if (map->version != weighing->map->version) {
        return -EAGAIN;
    }
    for (size_t i = 0; i < space->n; i++) {
        const struct node_space *disk = &space->nodes[i];
        const struct cluster_node *node =
            cluster_map_node(weighing->map, disk->node);

        if (disk->is_known && is_pending(node)) {
            uint32_t weight =
                cluster_space_weigh(space, weighing->map, disk->total);

            moves_data = moves_data || weight != node->weight;
            rc = map_edit_set_weight(map, node->id, weight,
                                     GABION__WEIGHT_SOURCE__WEIGHT_MEASURED);
        }
    }
    rc = take_classes(weighing, map) ? 0 : rc;
    if (rc == 0 &&
        (moves_data ? map_place(map) : map_classes_place(map)) == -ENOMEM) {
        return -ENOMEM;
    }
    map->version = weighing->map->version + 1;
    return rc;
}

void planner_weights_measure(struct planner *planner,
                             const struct cluster_map *map)
{
    struct weighing weighing = { .map = map };
    struct errmsg msg = { "" };
    bool is_due = false;

    for (size_t i = 0; i < map->n_nodes && !is_due; i++) {
        is_due = (is_pending(&map->nodes[i]) || lacks_class(&map->nodes[i])) &&
                 planner_nodes_is_up(planner, map->nodes[i].id);
    }
    if (is_due && cluster_space_query(planner->job.host->rpc, map,
                                      &weighing.space) == 0) {
        change_classes(planner, &weighing);
        if (planner_change(planner, edit_weights, &weighing, &msg) == 0) {
            log_debug("weights derived from the sizes of the disks");
        }
    }
    cluster_space_clear(&weighing.space);
}

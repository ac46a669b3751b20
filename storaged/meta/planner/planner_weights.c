/* Derives the weights of nodes from the sizes of their disks.
 *
 * A node without a weight of its own starts with the default, and is weighed
 * once for each data directory that it gets. The size of a filesystem that
 * shares a pool with others changes all the time, and must not move data. */
#include <errno.h>

#include "cluster/map/cluster_space.h"
#include "common/log.h"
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

/* planner_edit; the context is a struct weighing. */
static int edit_weights(struct planner *planner,
                        Gabion__ClusterMap *map,
                        const void *context,
                        struct errmsg *msg)
{
    const struct weighing *weighing = context;
    const struct cluster_space *space = &weighing->space;
    bool moves_data = false;
    int rc = -EALREADY;

    (void)planner;
    (void)msg;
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
    if (moves_data && map_place(map) == -ENOMEM) {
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
        is_due = is_pending(&map->nodes[i]) &&
                 planner_nodes_is_up(planner, map->nodes[i].id);
    }
    if (is_due &&
        cluster_space_query(planner->job.host->rpc, map, &weighing.space) ==
            0 &&
        planner_change(planner, edit_weights, &weighing, &msg) == 0) {
        log_debug("weights derived from the sizes of the disks");
    }
    cluster_space_clear(&weighing.space);
}

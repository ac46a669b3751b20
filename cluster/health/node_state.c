#include "cluster/health/node_state.h"

/* Whether every block is on its assigned node. */
static bool is_all_in_place(const struct cluster_status *status)
{
    uint64_t layout = cluster_map_layout(status->map);

    for (size_t i = 0; i < status->n_shards; i++) {
        const struct replica_status *leader = status->shards[i].leader;

        if (leader == nullptr || leader->layout != layout ||
            leader->n_repair > 0) {
            return false;
        }
    }
    return status->repair.n_unverified == 0;
}

const char *node_state(const struct cluster_status *status, size_t i)
{
    const struct cluster_node *node = &status->map->nodes[i];

    if (node->is_dead) {
        return "dead";
    }
    if (!status->nodes[i].up && node->incarnation != 0 &&
        node->maintenance_until_ms != 0) {
        return "maintenance";
    }
    if (!status->nodes[i].up) {
        return node->incarnation == 0 ? "new" : "down";
    }
    if (!node->is_draining) {
        return "up";
    }
    return (status->nodes[i].n_blocks == 0 || is_all_in_place(status)) &&
                   cluster_map_count_replicas(status->map, node->id) == 0
               ? "empty"
               : "draining";
}

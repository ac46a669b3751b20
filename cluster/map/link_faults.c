#include "cluster/map/link_faults.h"

#include <assert.h>

#include "common/log.h"
#include "common/rpc/path/path_watch.h"

void link_faults_watch(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       uint32_t self)
{
    struct rpc_peer *peers[PLACEMENT_NODES_MAX];
    size_t n = 0;

    assert(map->n_nodes <= PLACEMENT_NODES_MAX);
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];

        if (node->id != self &&
            rpc_client_node(rpc, node->id, node->address, &peers[n]) == 0) {
            n++;
        }
    }
    if (n > 0 &&
        path_watch_set_nodes(rpc, map->version, peers, n, self != 0) != 0) {
        log_debug("cannot watch the paths to all nodes");
    }
}

void link_faults_get(struct rpc_client *rpc,
                     size_t n_max,
                     struct link_faults *ret_faults)
{
    struct path_report reports[LINK_FAULTS_MAX];

    assert(n_max <= LINK_FAULTS_MAX);
    ret_faults->n = path_watch_list(rpc, reports, n_max);
    for (size_t i = 0; i < ret_faults->n; i++) {
        Gabion__LinkFault *message = &ret_faults->messages[i];

        gabion__link_fault__init(message);
        message->node = reports[i].node;
        message->kind = reports[i].fault;
        message->loss_percent = reports[i].loss_percent;
        message->relay = reports[i].relay;
        message->age_ms = reports[i].age_ms;
        ret_faults->list[i] = message;
    }
}

#include "cluster/map/link_faults.h"

#include <assert.h>

#include "cluster/map/topology.h"
#include "common/clock.h"
#include "common/fd_io.h"
#include "common/log.h"
#include "common/rpc/path/path_damage.h"
#include "common/rpc/path/path_watch.h"

/* How long an unused connection stays open in a large cluster. Programs wait
 * for the handshakes of a client, so it keeps its own for longer. */
constexpr int NODE_IDLE_MS = 20000;
constexpr int CLIENT_IDLE_MS = 120000;

/* path_directory.find */
static const char *find_address(void *context, uint32_t id)
{
    const struct cluster_node *node = cluster_map_node(context, id);

    return node != nullptr ? node->address : nullptr;
}

/* path_directory.release */
static void release_map(void *context)
{
    cluster_map_unref(context);
}

/* A client needs contacts only as witnesses, so any will do. */
static void mark_contacts(const struct cluster_map *map,
                          uint32_t self,
                          bool *ret_is_contact)
{
    struct topology_walk walk =
        topology_walk_from(map, self != 0 ? self : (uint32_t)clock_mono_ms());
    const struct cluster_node *node;

    for (size_t i = 0;
         i < TOPOLOGY_FAN_OUT && (node = topology_walk_next(&walk)) != nullptr;
         i++) {
        ret_is_contact[node - map->nodes] = true;
    }
    topology_mark_partners(map, self, ret_is_contact);
}

void link_faults_watch(struct rpc_client *rpc,
                       struct cluster_map *map,
                       uint32_t self)
{
    struct rpc_peer *peers[PLACEMENT_NODES_MAX];
    bool is_contact[PLACEMENT_NODES_MAX] = { false };
    struct path_nodes nodes = { .version = map->version,
                                .peers = peers,
                                .self = self };
    bool is_large = topology_is_large(map);

    assert(map->n_nodes <= PLACEMENT_NODES_MAX);
    if (is_large) {
        fd_raise_limit(UINT64_MAX); /* it may call all nodes */
        mark_contacts(map, self, is_contact);
        nodes.others = (struct path_directory){ find_address, release_map,
                                                cluster_map_ref(map) };
        nodes.idle_ms = self != 0 ? NODE_IDLE_MS : CLIENT_IDLE_MS;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];

        if (node->id != self && (!is_large || is_contact[i]) &&
            rpc_client_node(rpc, node->id, node->address,
                            &peers[nodes.n_peers]) == 0) {
            nodes.n_peers++;
        }
    }
    if ((is_large || nodes.n_peers > 0) &&
        path_watch_set_nodes(rpc, &nodes) != 0) {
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
    ret_faults->n +=
        path_damage_list(rpc, reports + ret_faults->n, n_max - ret_faults->n);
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

#include "ctl/status/status_links.h"

#include <stdlib.h>

#include "cli/output/json.h"
#include "cluster/map/link_faults.h"
#include "common/rpc/path/path_watch.h"

static bool is_down_for_a_node(const struct cluster_status *status, uint32_t id)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const Gabion__NodeStatsReply *reply = status->nodes[i].reply;

        for (size_t j = 0; reply != nullptr && j < reply->n_link_fault; j++) {
            const Gabion__LinkFault *fault = reply->link_fault[j];

            if (fault->node == id && fault->relay == 0 &&
                fault->kind != PATH_DAMAGE) {
                return true;
            }
        }
    }
    return false;
}

bool status_links_await_relays(struct cluster_status *status,
                               struct rpc_client *rpc,
                               int64_t until_ms)
{
    bool has_relay = false;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct node_status *node = &status->nodes[i];

        if (!is_down_for_a_node(status, node->id) &&
            path_watch_await_relay(rpc, node->id, until_ms)) {
            has_relay |= !node->up;
        }
    }
    if (status->own_faults != nullptr) {
        link_faults_get(rpc, LINK_FAULTS_MAX, status->own_faults);
    }
    return has_relay;
}

static json_t *link_json(const struct cluster_status *status,
                         const struct link *link)
{
    const Gabion__LinkFault *fault = link->fault;
    json_t *object = json_object();

    json_put(&object, "from",
             json_text(status_link_end_name(status, link->from).text));
    if (link->from < status->map->n_nodes) {
        json_put(&object, "from_node",
                 json_uint(status->map->nodes[link->from].id));
    }
    json_put(&object, "to_node", json_uint(fault->node));
    json_put(&object, "fault",
             json_text(path_fault_name((enum path_fault)fault->kind)));
    if (fault->kind == PATH_LOSS) {
        json_put(&object, "loss_percent", json_uint(fault->loss_percent));
    }
    if (fault->relay != 0) {
        json_put(&object, "relay", json_uint(fault->relay));
    }
    return object;
}

void status_links_put(const struct cluster_status *status, json_t **object)
{
    struct links links = status_links_list(status);
    json_t *array = json_array();

    for (size_t i = 0; i < links.n; i++) {
        json_append(&array, link_json(status, &links.list[i]));
    }
    json_put(object, "link_faults", array);
    free(links.list);
}

#include "storaged/local_nodes.h"

#include <stdlib.h>
#include <string.h>

#include "common/rpc/rpc_pin.h"
#include "common/rpc_address.h"

static bool is_listed(const char *list, uint32_t node)
{
    char *end;

    while (strtoul(list, &end, 10) != node) {
        if (*end != ',') {
            return false;
        }
        list = end + 1;
    }
    return true;
}

static bool has_moved(const struct cluster_node *self, struct map_tracker *maps)
{
    struct cluster_map *map = map_tracker_get(maps);
    const struct cluster_node *known = cluster_map_node(map, self->id);
    bool differs =
        known != nullptr && strcmp(known->address, self->address) != 0;

    cluster_map_unref(map);
    return differs;
}

int local_nodes_pin(const struct node_config *config,
                    struct map_tracker *maps,
                    struct rpc_client *rpc)
{
    const struct cluster_node *self = cluster_map_node(config->map, config->id);
    uint64_t host = rpc_address_host_key(self->address);
    bool pins_host = has_moved(self, maps);
    int rc = 0;

    if (config->local_nodes == nullptr) {
        return 0;
    }
    for (size_t i = 0; i < config->map->n_nodes && rc == 0; i++) {
        const struct cluster_node *node = &config->map->nodes[i];

        if (rpc_address_host_key(node->address) == host &&
            (pins_host || is_listed(config->local_nodes, node->id))) {
            rc = rpc_client_pin(rpc, node->id, node->address);
        }
    }
    return rc;
}

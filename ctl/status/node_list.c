#include "ctl/status/node_list.h"

#include <inttypes.h>

#include "cli/output/json.h"
#include "cluster/health/class_status.h"
#include "common/rpc_address.h"
#include "common/text/size_text.h"
#include "ctl/status/maintenance_status.h"
#include "ctl/status/status_classes.h"

void node_list_put_place(const struct cluster_node *node,
                         const char *zone_key,
                         json_t **object)
{
    char host[RPC_TARGET_SIZE_MAX];
    char zone[ZONE_NAME_SIZE];

    rpc_address_host(node->address, host);
    json_put(object, "host", json_text(host));
    json_put(object, zone_key,
             json_text(zone_print(node->zone, node->zone_name, zone)));
}

static json_t *node_json(const struct cluster_status *cluster, size_t i)
{
    const struct cluster_node *node = &cluster->map->nodes[i];
    const struct node_status *status = &cluster->nodes[i];
    json_t *object = json_object();

    json_put(&object, "id", json_uint(node->id));
    json_put(&object, "address", json_text(node->address));
    json_put(&object, "zone", json_uint(node->zone));
    node_list_put_place(node, "zone_name", &object);
    json_put(&object, "class", json_text(class_status_name(node->disk_class)));
    json_put(&object, "weight", json_uint(node->weight));
    json_put(&object, "state", json_text(node_state(cluster, i)));
    maintenance_status_put(node, &object);
    json_put(&object, "replicas",
             json_uint(cluster_map_count_replicas(cluster->map, node->id)));
    if (status->up) {
        json_put(&object, "used", json_uint(status->used));
        json_put(&object, "available", json_uint(status->available));
        json_put(&object, "blocks", json_uint(status->n_blocks));
    }
    return object;
}

static void list_json(const struct cluster_status *status, FILE *file)
{
    json_t *nodes = json_array();

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        json_append(&nodes, node_json(status, i));
    }
    json_print(json_pack("{s:o, s:o}", "version",
                         json_uint(status->map->version), "nodes", nodes),
               file);
}

void node_list(const struct cluster_status *status, bool json, FILE *file)
{
    const struct cluster_map *map = status->map;
    bool has_classes = status_classes_are_several(map);

    if (json) {
        list_json(status, file);
        return;
    }
    (void)fprintf(file, "%-5s %-24s %-8s %7s %-11s %10s %10s %9s %s\n", "node",
                  "address", "zone", "weight", "state", "used", "available",
                  "blocks", has_classes ? "replicas class" : "replicas");
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];
        const struct node_status *has = &status->nodes[i];
        char zone[ZONE_NAME_SIZE];

        (void)fprintf(file, "%-5" PRIu32 " %-24s %-8s %7" PRIu32 " %-11s ",
                      node->id, node->address,
                      node->zone != 0
                          ? zone_print(node->zone, node->zone_name, zone)
                          : "none",
                      node->weight, node_state(status, i));
        if (has->up) {
            (void)fprintf(file, "%10s %10s %9" PRIu64 " ",
                          size_text(has->used).text,
                          size_text(has->available).text, has->n_blocks);
        } else {
            (void)fprintf(file, "%10s %10s %9s ", "-", "-", "-");
        }
        (void)fprintf(file, "%-*zu%s\n", has_classes ? 9 : 0,
                      cluster_map_count_replicas(map, node->id),
                      has_classes ? class_status_name(node->disk_class) : "");
    }
    maintenance_status_print(map, file);
}

#include "ctl/status/node_list.h"

#include <inttypes.h>
#include <string.h>

#include "ctl/util/json.h"
#include "ctl/util/size_text.h"

/* Whether no block is needed but those at the homes. */
static bool all_is_home(const struct cluster_status *status)
{
    uint64_t layout = cluster_map_layout(status->map);

    for (size_t i = 0; i < status->n_shards; i++) {
        const struct replica_status *leader = status->shards[i].leader;

        if (leader == NULL || leader->layout != layout ||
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
    if (!status->nodes[i].up) {
        return node->incarnation == 0 ? "new" : "down";
    }
    if (!node->is_draining) {
        return "up";
    }
    return (status->nodes[i].n_blocks == 0 || all_is_home(status)) &&
                   cluster_map_count_replicas(status->map, node->id) == 0
               ? "empty"
               : "draining";
}

static void print_json(const struct cluster_status *cluster,
                       size_t i,
                       FILE *file)
{
    const struct cluster_map *map = cluster->map;
    const struct cluster_node *node = &map->nodes[i];
    const struct node_status *status = &cluster->nodes[i];

    (void)fprintf(file, "{\"id\":%" PRIu32 ",\"address\":", node->id);
    json_print_string(node->address, file);
    (void)fprintf(file,
                  ",\"zone\":%" PRIu32 ",\"weight\":%" PRIu32
                  ",\"state\":\"%s\",\"replicas\":%zu",
                  node->zone, node->weight, node_state(cluster, i),
                  cluster_map_count_replicas(map, node->id));
    if (status->up) {
        (void)fprintf(file,
                      ",\"used\":%" PRIu64 ",\"available\":%" PRIu64
                      ",\"blocks\":%" PRIu64,
                      status->used, status->available, status->n_blocks);
    }
    (void)fputc('}', file);
}

static void list_json(const struct cluster_status *status, FILE *file)
{
    const struct cluster_map *map = status->map;

    (void)fprintf(file, "{\"version\":%" PRIu64 ",\"nodes\":[", map->version);
    for (size_t i = 0; i < map->n_nodes; i++) {
        (void)fputs(i > 0 ? "," : "", file);
        print_json(status, i, file);
    }
    (void)fputs("]}\n", file);
}

void node_list(const struct cluster_status *status, bool json, FILE *file)
{
    const struct cluster_map *map = status->map;

    if (json) {
        list_json(status, file);
        return;
    }
    (void)fprintf(file, "%-5s %-24s %6s %7s %-8s %10s %10s %9s %s\n", "node",
                  "address", "zone", "weight", "state", "used", "available",
                  "blocks", "replicas");
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];
        const struct node_status *has = &status->nodes[i];

        (void)fprintf(file,
                      "%-5" PRIu32 " %-24s %6" PRIu32 " %7" PRIu32 " %-8s ",
                      node->id, node->address, node->zone, node->weight,
                      node_state(status, i));
        if (has->up) {
            (void)fprintf(file, "%10s %10s %9" PRIu64 " ",
                          size_text(has->used).text,
                          size_text(has->available).text, has->n_blocks);
        } else {
            (void)fprintf(file, "%10s %10s %9s ", "-", "-", "-");
        }
        (void)fprintf(file, "%zu\n", cluster_map_count_replicas(map, node->id));
    }
}

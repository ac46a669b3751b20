#include <inttypes.h>
#include <string.h>

#include "ctl/status/host_tolerance.h"
#include "ctl/status/node_list.h"
#include "ctl/status/status.h"
#include "ctl/util/json.h"
#include "ctl/util/size_text.h"

/* Replicas are always a few batches behind; more is told. */
#define LAG_TOLD 1000u

static void print_node(const struct cluster_status *status,
                       size_t i,
                       int address_width,
                       FILE *file)
{
    const struct node_status *node = &status->nodes[i];

    (void)fprintf(file, "%-5" PRIu32 " %-*s %-8s ", node->id, address_width,
                  node->address, node_state(status, i));
    if (!node->up) {
        (void)fprintf(file, "%s\n", node->trouble.text);
        return;
    }
    (void)fprintf(file, "%10s %10s %9" PRIu64 "\n", size_text(node->used).text,
                  size_text(node->available).text, node->n_blocks);
}

static bool is_node_up(const struct cluster_status *status, uint32_t node)
{
    const struct cluster_node *found = cluster_map_node(status->map, node);

    return found != NULL && status->nodes[found - status->map->nodes].up;
}

/* Replicas that are not well, on nodes that are: the others have been told. */
static void print_replicas(const struct cluster_status *status,
                           const struct shard_status *shard,
                           FILE *file)
{
    for (size_t i = 0; i < shard->n_replicas; i++) {
        const struct replica_status *replica = &shard->replicas[i];
        uint64_t lag = status_lag(shard, replica);

        if (!replica->up && !is_node_up(status, replica->node)) {
            continue;
        }
        if (!replica->up) {
            (void)fprintf(file, "  replica on node %" PRIu32 ": down, %s\n",
                          replica->node, replica->trouble.text);
        } else if (lag > LAG_TOLD) {
            (void)fprintf(file,
                          "  replica on node %" PRIu32 ": %" PRIu64
                          " batches behind\n",
                          replica->node, lag);
        }
    }
}

static void print_shard(const struct cluster_status *status,
                        const struct shard_status *shard,
                        FILE *file)
{
    const struct replica_status *leader = shard->leader;

    if (leader != NULL) {
        (void)fprintf(file,
                      "%-5" PRIu32 " %-6" PRIu32 " %4zu of %-2zu %10" PRIu64
                      " %10" PRIu64 " %10" PRIu64 " %10" PRIu64 "\n",
                      shard->id, leader->node, shard->n_up, shard->n_replicas,
                      leader->n_inodes, leader->n_objects, leader->n_garbage,
                      leader->n_sessions);
    } else {
        (void)fprintf(file,
                      "%-5" PRIu32 " nobody %4zu of %-2zu its files are not "
                      "available\n",
                      shard->id, shard->n_up, shard->n_replicas);
    }
    print_replicas(status, shard, file);
}

static const char *health_text(enum status_health health)
{
    static const char *const texts[] = { [HEALTH_GOOD] = "healthy",
                                         [HEALTH_DEGRADED] = "degraded",
                                         [HEALTH_AT_RISK] = "at risk" };

    return texts[health];
}

void status_print(const struct cluster_status *status, FILE *file)
{
    const struct cluster_map *map = status->map;
    int address_width = (int)strlen("address");
    size_t n_up = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        int width = (int)strlen(status->nodes[i].address);

        address_width = width > address_width ? width : address_width;
        n_up += status->nodes[i].up;
    }
    (void)fprintf(file,
                  "cluster %016" PRIx64 ", policy %" PRIu32 "+%" PRIu32
                  ", %zu of %zu nodes up, %s\n",
                  map->id, map->policy.k, map->policy.m, n_up, map->n_nodes,
                  health_text(status->health));
    (void)fprintf(file, "%-5s %-*s %-8s %10s %10s %9s\n", "node", address_width,
                  "address", "state", "used", "available", "blocks");
    for (size_t i = 0; i < map->n_nodes; i++) {
        print_node(status, i, address_width, file);
    }
    (void)fprintf(file, "%-5s %-6s %10s %10s %10s %10s %10s\n", "shard",
                  "leader", "replicas", "inodes", "objects", "to delete",
                  "sessions");
    for (size_t i = 0; i < status->n_shards; i++) {
        print_shard(status, &status->shards[i], file);
    }
    status_print_warnings(status, file);
    host_tolerance_print(status, file);
    status_print_repair(status, file); /* last: what matters most */
}

/* -------------------------------------------------------------------- JSON */

static void print_node_json(const struct cluster_status *status,
                            size_t i,
                            FILE *file)
{
    const struct node_status *node = &status->nodes[i];

    (void)fprintf(file, "{\"id\":%" PRIu32 ",\"address\":", node->id);
    json_print_string(node->address, file);
    (void)fprintf(file, ",\"state\":\"%s\"", node_state(status, i));
    if (node->up) {
        (void)fprintf(file,
                      ",\"up\":true,\"total\":%" PRIu64
                      ",\"available\":%" PRIu64 ",\"used\":%" PRIu64
                      ",\"blocks\":%" PRIu64 ",\"block_bytes\":%" PRIu64 "}",
                      node->total, node->available, node->used, node->n_blocks,
                      node->block_bytes);
        return;
    }
    (void)fputs(",\"up\":false,\"error\":", file);
    json_print_string(node->trouble.text, file);
    (void)fputc('}', file);
}

static void print_replica_json(const struct shard_status *shard,
                               const struct replica_status *replica,
                               FILE *file)
{
    (void)fprintf(file, "{\"node\":%" PRIu32 ",", replica->node);
    if (replica->up) {
        (void)fprintf(file,
                      "\"up\":true,\"leads\":%s,\"term\":%" PRIu64
                      ",\"applied\":%" PRIu64 ",\"lag\":%" PRIu64 "}",
                      replica == shard->leader ? "true" : "false",
                      replica->term, replica->applied,
                      status_lag(shard, replica));
        return;
    }
    (void)fputs("\"up\":false,\"error\":", file);
    json_print_string(replica->trouble.text, file);
    (void)fputc('}', file);
}

static void print_shard_json(const struct shard_status *shard, FILE *file)
{
    const struct replica_status *leader = shard->leader;

    (void)fprintf(file, "{\"id\":%" PRIu32 ",\"health\":\"%s\",", shard->id,
                  health_text(shard->health));
    if (leader != NULL) {
        (void)fprintf(
            file,
            "\"leader\":%" PRIu32 ",\"term\":%" PRIu64 ",\"inodes\":%" PRIu64
            ",\"objects\":%" PRIu64 ",\"garbage\":%" PRIu64
            ",\"sessions\":%" PRIu64 ",\"applied\":%" PRIu64 ",",
            leader->node, leader->term, leader->n_inodes, leader->n_objects,
            leader->n_garbage, leader->n_sessions, leader->applied);
    }
    (void)fputs("\"replicas\":[", file);
    for (size_t i = 0; i < shard->n_replicas; i++) {
        (void)fputs(i > 0 ? "," : "", file);
        print_replica_json(shard, &shard->replicas[i], file);
    }
    (void)fputs("]}", file);
}

void status_print_json(const struct cluster_status *status, FILE *file)
{
    const struct cluster_map *map = status->map;

    (void)fprintf(file,
                  "{\"cluster\":\"%016" PRIx64 "\",\"version\":%" PRIu64
                  ",\"healthy\":%s,\"health\":\"%s\",\"policy\":{\"k\":%" PRIu32
                  ",\"m\":%" PRIu32 ",\"unit\":%" PRIu32
                  ",\"min_write\":%" PRIu32 "},\"nodes\":[",
                  map->id, map->version,
                  status_is_healthy(status) ? "true" : "false",
                  health_text(status->health), map->policy.k, map->policy.m,
                  map->policy.unit, map->policy.min_write);
    for (size_t i = 0; i < map->n_nodes; i++) {
        (void)fputs(i > 0 ? "," : "", file);
        print_node_json(status, i, file);
    }
    (void)fputs("],", file);
    status_print_repair_json(&status->repair, file);
    (void)fputc(',', file);
    host_tolerance_print_json(status, file);
    status_print_warnings_json(status, file);
    (void)fputs(",\"shards\":[", file);
    for (size_t i = 0; i < status->n_shards; i++) {
        (void)fputs(i > 0 ? "," : "", file);
        print_shard_json(&status->shards[i], file);
    }
    (void)fputs("]}\n", file);
}

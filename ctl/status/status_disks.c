#include "ctl/status/status_disks.h"

#include <ctype.h>
#include <inttypes.h>
#include <strings.h>

#include "cli/local_server.h"
#include "common/rpc_address.h"

struct errmsg status_disks_path(ProtobufCBinaryData bytes)
{
    struct errmsg path = { "" };

    for (size_t i = 0; i < bytes.len && i + 1 < sizeof path.text; i++) {
        path.text[i] = (char)(iscntrl(bytes.data[i]) ? '?' : bytes.data[i]);
    }
    return path;
}

struct served_disk status_disks_find(const struct cluster_map *map,
                                     uint32_t node)
{
    const struct local_server_query query = { .cluster = map->id,
                                              .is_running = true };
    struct arena arena = { 0 };
    const struct local_server *server =
        map->id != 0 ? local_server_find(query, &arena) : NULL;
    const struct local_disk *disk = local_server_disk(server, node);
    struct served_disk served = { .is_served = disk != NULL };

    errmsg_set(&served.name, "%" PRIu32, node);
    if (disk != NULL) {
        errmsg_set(&served.path, "%s", disk->path);
        served.name = served.path;
    } else if (server != NULL) {
        char host[RPC_TARGET_SIZE_MAX];

        rpc_address_host(cluster_map_node(map, node)->address, host);
        served.is_served = strcasecmp(host, server->host) == 0;
    }
    arena_close(&arena);
    return served;
}

bool status_disks_is_pair(const struct cluster_map *map)
{
    return map->n_shards > 0 && map->shards[0].n_replicas == 2;
}

bool status_disks_is_mirrored(const struct cluster_status *status)
{
    return status->redundancy == HEALTH_GOOD && status->repair.margin > 0 &&
           status_disks_is_pair(status->map);
}

void status_disks_warn_down(const struct cluster_status *status,
                            status_warning_cb *report,
                            void *context)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct node_status *node = &status->nodes[i];
        struct served_disk disk = status_disks_find(status->map, node->id);
        struct errmsg warning;

        if (node->up || !disk.is_served) {
            continue;
        }
        errmsg_set(&warning,
                   "the disk %s%sof node %" PRIu32
                   " is down: mount it again, or mount an empty disk there and "
                   "run 'gabion disk replace %s'",
                   disk.path.text, disk.path.text[0] != '\0' ? " " : "",
                   node->id, disk.name.text);
        report(warning.text, context);
        if (status_disks_is_pair(status->map) &&
            status->shards[0].leader == NULL) {
            errmsg_set(&warning,
                       "the other disk waits for it: to read the files "
                       "meanwhile, run 'gabion disk detach %s'",
                       disk.name.text);
            report(warning.text, context);
        }
    }
}

void status_disks_warn(const struct cluster_status *status,
                       status_warning_cb *report,
                       void *context)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct node_status *node = &status->nodes[i];
        const Gabion__NodeStatsReply *reply = node->reply;
        char host[RPC_TARGET_SIZE_MAX];
        struct errmsg warning;

        if (reply == NULL || !reply->disk_is_failing) {
            continue;
        }
        rpc_address_host(node->address, host);
        errmsg_set(&warning,
                   "node %" PRIu32
                   " on %s has a failing disk%s%s, with %" PRIu64
                   " recent errors: replace it",
                   node->id, host, reply->data_path.len > 0 ? " at " : "",
                   status_disks_path(reply->data_path).text,
                   reply->n_recent_disk_errors);
        report(warning.text, context);
    }
}

void status_disks_put(const struct cluster_status *status, json_t **object)
{
    json_t *array = json_array();

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const Gabion__NodeStatsReply *reply = status->nodes[i].reply;

        if (reply != NULL && reply->n_disk_errors > 0) {
            json_append(&array,
                        json_pack("{s:o, s:o, s:o, s:b}", "node",
                                  json_uint(reply->node), "errors",
                                  json_uint(reply->n_disk_errors),
                                  "recent_errors",
                                  json_uint(reply->n_recent_disk_errors),
                                  "failing", reply->disk_is_failing));
        }
    }
    json_put(object, "disk_errors", array);
}

#include "ctl/status/status_disks.h"

#include <inttypes.h>
#include <strings.h>

#include "cli/local_server.h"
#include "common/fd_io.h"
#include "common/rpc_address.h"
#include "ctl/host/host_control.h"
#include "ctl/status/change_check.h"

static struct errmsg read_reason(const char *path)
{
    char text[sizeof(struct errmsg)];
    ssize_t size = path != nullptr ? fd_read_file(path, text, sizeof text) : 0;

    return status_disks_path(
        (ProtobufCBinaryData){ size > 0 ? (size_t)size : 0, (uint8_t *)text });
}

struct served_disk status_disks_find(const struct cluster_map *map,
                                     uint32_t node)
{
    const struct local_server_query query = { .cluster = map->id,
                                              .is_running = true };
    struct arena arena = { 0 };
    const struct local_server *server =
        map->id != 0 ? local_server_find(query, &arena) : nullptr;
    const struct local_disk *disk = local_server_disk(server, node);
    struct served_disk served = { .is_served = disk != nullptr };

    errmsg_set(&served.name, "%" PRIu32, node);
    if (disk != nullptr) {
        errmsg_set(&served.path, "%s", disk->path);
        served.name = served.path;
        served.reason =
            read_reason(local_server_reason_path(server, node, &arena));
    } else if (server != nullptr) {
        char host[RPC_TARGET_SIZE_MAX];

        rpc_address_host(cluster_map_node(map, node)->address, host);
        served.is_served = strcasecmp(host, server->host) == 0;
    }
    arena_close(&arena);
    return served;
}

bool status_disks_are_served(const struct cluster_map *map, uint32_t without)
{
    for (size_t i = 0; i < map->n_nodes; i++) {
        if (map->nodes[i].id != without &&
            !status_disks_find(map, map->nodes[i].id).is_served) {
            return false;
        }
    }
    return true;
}

struct disk_remedies status_disks_find_remedies(
    const struct cluster_status *status)
{
    bool is_stopped = status_disks_count_stopped_shards(status) > 0;
    bool can_take_over = status_disks_is_pair(status->map) &&
                         status_disks_are_served(status->map, 0);

    for (size_t i = 0; i < status->n_shards; i++) {
        can_take_over &= status->shards[i].n_up > 0;
    }
    return (struct disk_remedies){
        .can_replace = !is_stopped || can_take_over,
        .replace_option =
            change_check_lacks_data(status) && !is_stopped ? " --yes" : "",
        .can_detach = is_stopped && can_take_over,
    };
}

bool status_disks_is_mirrored(const struct cluster_status *status)
{
    return status->redundancy == HEALTH_GOOD && status->repair.margin > 0 &&
           status_disks_is_pair(status->map);
}

struct errmsg status_disks_read_reminder(const struct cluster_map *map)
{
    const struct local_server_query query = { .cluster = map->id,
                                              .is_running = true };
    struct arena arena = { 0 };
    const struct local_server *server =
        map->id != 0 ? local_server_find(query, &arena) : nullptr;
    struct errmsg reminder =
        read_reason(server != nullptr
                        ? arena_printf(&arena, "%s/" HOST_REMINDER, server->dir)
                        : nullptr);

    arena_close(&arena);
    return reminder;
}

void status_disks_put(const struct cluster_status *status, json_t **object)
{
    json_t *array = json_array();

    for (size_t i = 0; i < status->map->n_nodes * NODE_DISKS; i++) {
        const struct disk_figures disk = status_disks_get(status, i);

        if (disk.n_errors + disk.n_outages > 0) {
            json_append(&array,
                        json_pack("{s:o, s:b, s:o, s:o, s:b, s:o}", "node",
                                  json_uint(disk.node->id), "metadata",
                                  disk.is_metadata, "errors",
                                  json_uint(disk.n_errors), "recent_errors",
                                  json_uint(disk.n_recent), "failing",
                                  disk.is_failing, "recent_outages",
                                  json_uint(disk.n_outages)));
        }
    }
    json_put(object, "disk_errors", array);
}

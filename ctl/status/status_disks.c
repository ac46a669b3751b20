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

bool status_disks_blocks_pair(const struct cluster_status *status,
                              const struct node_status *node)
{
    return node->up && node->is_new && status_disks_is_pair(status->map) &&
           status->shards[0].leader == NULL;
}

void status_disks_warn_down(const struct cluster_status *status,
                            status_warning_cb *report,
                            void *context)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct node_status *node = &status->nodes[i];
        struct served_disk disk;
        struct errmsg warning;

        if (node->up && !node->is_new) {
            continue;
        }
        disk = status_disks_find(status->map, node->id);
        if (disk.is_served && status_disks_blocks_pair(status, node)) {
            errmsg_set(&warning,
                       "node %" PRIu32
                       " has lost its metadata: to copy that from the other "
                       "disk, run 'gabion disk detach %s'",
                       node->id, disk.name.text);
            report(warning.text, context);
        }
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
                       "the other disk waits for it: to continue on one disk "
                       "meanwhile, run 'gabion disk detach %s'",
                       disk.name.text);
            report(warning.text, context);
        }
    }
}

/* A node has one disk, and possibly another for its metadata. */
#define NODE_DISKS 2u

struct disk {
    const struct node_status *node; /* borrowed */
    bool is_metadata;
    bool is_failing;
    uint64_t n_errors;
    uint64_t n_recent;
};

static struct disk get_disk(const struct cluster_status *status, size_t index)
{
    struct disk disk = { .node = &status->nodes[index / NODE_DISKS],
                         .is_metadata = index % NODE_DISKS != 0 };
    const Gabion__NodeStatsReply *reply = disk.node->reply;

    if (reply != NULL && disk.is_metadata) {
        disk.is_failing = reply->metadata_disk_is_failing;
        disk.n_errors = reply->n_metadata_disk_errors;
        disk.n_recent = reply->n_recent_metadata_disk_errors;
    } else if (reply != NULL) {
        disk.is_failing = reply->disk_is_failing;
        disk.n_errors = reply->n_disk_errors;
        disk.n_recent = reply->n_recent_disk_errors;
    }
    return disk;
}

static struct errmsg describe_failing(const struct disk *disk)
{
    ProtobufCBinaryData path = disk->node->reply->data_path;
    char host[RPC_TARGET_SIZE_MAX];
    struct errmsg place = { "" };
    struct errmsg text;

    rpc_address_host(disk->node->address, host);
    if (path.len > 0) {
        errmsg_set(&place, " at %s%s", status_disks_path(path).text,
                   disk->is_metadata ? "/meta" : "");
    }
    errmsg_set(&text,
               "node %" PRIu32 " on %s has a failing %sdisk%s, with %" PRIu64
               " recent errors: replace it",
               disk->node->id, host, disk->is_metadata ? "metadata " : "",
               place.text, disk->n_recent);
    return text;
}

void status_disks_warn(const struct cluster_status *status,
                       status_warning_cb *report,
                       void *context)
{
    for (size_t i = 0; i < status->map->n_nodes * NODE_DISKS; i++) {
        const struct disk disk = get_disk(status, i);

        if (disk.is_failing) {
            report(describe_failing(&disk).text, context);
        }
    }
}

void status_disks_put(const struct cluster_status *status, json_t **object)
{
    json_t *array = json_array();

    for (size_t i = 0; i < status->map->n_nodes * NODE_DISKS; i++) {
        const struct disk disk = get_disk(status, i);

        if (disk.n_errors > 0) {
            json_append(&array,
                        json_pack("{s:o, s:b, s:o, s:o, s:b}", "node",
                                  json_uint(disk.node->id), "metadata",
                                  disk.is_metadata, "errors",
                                  json_uint(disk.n_errors), "recent_errors",
                                  json_uint(disk.n_recent), "failing",
                                  disk.is_failing));
        }
    }
    json_put(object, "disk_errors", array);
}

#include "cluster/health/disk_status.h"

#include <ctype.h>
#include <errno.h>

struct errmsg status_disks_path(ProtobufCBinaryData bytes)
{
    struct errmsg path = { "" };

    for (size_t i = 0; i < bytes.len && i + 1 < sizeof path.text; i++) {
        path.text[i] = (char)(iscntrl(bytes.data[i]) ? '?' : bytes.data[i]);
    }
    return path;
}

size_t status_disks_count_stopped_shards(const struct cluster_status *status)
{
    size_t n = 0;

    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];

        n += shard->leader == nullptr && shard->n_up <= shard->n_replicas / 2;
    }
    return n;
}

bool status_disks_is_pair(const struct cluster_map *map)
{
    return map->n_shards > 0 && map->shards[0].n_replicas == 2;
}

/* A replica on a full disk may reply, although it cannot even vote. */
static bool can_take_part(const struct cluster_status *status,
                          const struct replica_status *replica)
{
    const struct node_status *node = status_node(status, replica->node);

    return replica->up &&
           (node->metadata_total == 0 || node->metadata_available > 0);
}

const char *status_disks_find_awaited(const struct cluster_status *status,
                                      uint32_t node)
{
    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];

        for (size_t j = 0;
             j < 2 && shard->n_replicas == 2 && shard->leader == nullptr; j++) {
            const struct replica_status *replica = &shard->replicas[j];

            if (replica->node == node && !can_take_part(status, replica) &&
                can_take_part(status, &shard->replicas[1 - j])) {
                return replica->up ? err_text(-ENOSPC) : replica->failure.text;
            }
        }
    }
    return nullptr;
}

bool status_disks_blocks_pair(const struct cluster_status *status,
                              const struct node_status *node)
{
    return node->up &&
           (status_disks_find_awaited(status, node->id) != nullptr ||
            (node->is_new && status_disks_is_pair(status->map) &&
             status->shards[0].leader == nullptr));
}

struct disk_figures status_disks_get(const struct cluster_status *status,
                                     size_t index)
{
    struct disk_figures disk = { .node = &status->nodes[index / NODE_DISKS],
                                 .is_metadata = index % NODE_DISKS != 0 };
    const Gabion__NodeStatsReply *reply = disk.node->reply;

    if (reply != nullptr && disk.is_metadata) {
        disk.is_failing = reply->metadata_disk_is_failing;
        disk.n_errors = reply->n_metadata_disk_errors;
        disk.n_recent = reply->n_recent_metadata_disk_errors;
    } else if (reply != nullptr) {
        disk.is_failing = reply->disk_is_failing;
        disk.n_errors = reply->n_disk_errors;
        disk.n_recent = reply->n_recent_disk_errors;
        disk.n_outages = reply->n_recent_disk_outages;
    }
    return disk;
}

/* The queries of client/data/write_room.h. */
#include "cluster/map/cluster_room.h"
#include "common/container.h"

#include "client/fs/client.h"
#include "client/meta/meta_reclaim.h"
#include "client/meta/session_freeing.h"

int client_measure_room(struct file_meta *meta,
                        const struct objio_policy *policy,
                        struct file_room *room)
{
    struct client *client = CONTAINER_OF(meta, struct client, file_meta.base);
    struct cluster_map *map = map_watch_newest(client->watch);
    struct cluster_room found;
    int rc = cluster_room_query(client->rpc, map, policy, &found);

    cluster_map_unref(map);
    if (rc == 0) {
        room->total = found.total;
        room->available = found.available;
        room->object_size = found.object_size;
    }
    return rc;
}

enum file_outlook client_reclaim(struct file_meta *meta,
                                 uint32_t disk_class,
                                 uint64_t wanted,
                                 struct file_room *room)
{
    struct client *client = CONTAINER_OF(meta, struct client, file_meta.base);
    bool is_removing = wanted > 0 && session_is_removing(client->session);
    struct meta_outlook outlook;

    if (wanted > 0) {
        session_report_closed(client->session);
    }
    outlook = meta_reclaim(client->meta, disk_class, wanted);
    if (wanted > 0 && outlook.has_garbage && !outlook.is_cleaning) {
        session_hasten_heartbeats(client->session);
    }
    room->working_size = outlook.working_size;
    if (meta_client_is_interrupted(client->meta)) {
        room->timeout_ms = 0;
        return OUTLOOK_NONE;
    }
    if (outlook.lacks_shard) {
        room->timeout_ms =
            client->config.hard ? INT64_MAX : client->config.timeout_ms;
    }
    return outlook.is_cleaning                  ? OUTLOOK_CLEANING
           : outlook.has_garbage || is_removing ? OUTLOOK_GARBAGE
                                                : OUTLOOK_NONE;
}

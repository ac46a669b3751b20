#include "ctl/status/status_disks.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <strings.h>

#include "cli/local_server.h"
#include "common/disk_outages.h"
#include "common/rpc_address.h"
#include "ctl/host/host_control.h"
#include "ctl/status/change_check.h"

struct errmsg status_disks_path(ProtobufCBinaryData bytes)
{
    struct errmsg path = { "" };

    for (size_t i = 0; i < bytes.len && i + 1 < sizeof path.text; i++) {
        path.text[i] = (char)(iscntrl(bytes.data[i]) ? '?' : bytes.data[i]);
    }
    return path;
}

static struct errmsg read_reason(const char *path)
{
    char text[sizeof(struct errmsg)];
    FILE *file = path != NULL ? fopen(path, "re") : NULL;
    size_t size = file != NULL ? fread(text, 1, sizeof text, file) : 0;

    if (file != NULL) {
        (void)fclose(file);
    }
    return status_disks_path((ProtobufCBinaryData){ size, (uint8_t *)text });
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
        served.reason =
            read_reason(local_server_reason_path(server, node, &arena));
    } else if (server != NULL) {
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

size_t status_disks_count_stopped_shards(const struct cluster_status *status)
{
    size_t n = 0;

    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];

        n += shard->leader == NULL && shard->n_up <= shard->n_replicas / 2;
    }
    return n;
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
        .needs_recovery = is_stopped && !status_disks_is_pair(status->map),
    };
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

/* A replica on a full disk may reply, although it cannot even vote. */
static bool can_take_part(const struct cluster_status *status,
                          const struct replica_status *replica)
{
    const struct node_status *node = status_node(status, replica->node);

    return replica->up &&
           (node->metadata_total == 0 || node->metadata_available > 0);
}

/* Why a shard of a pair waits for the replica of `node`, or NULL. */
static const char *find_awaited(const struct cluster_status *status,
                                uint32_t node)
{
    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];

        for (size_t j = 0;
             j < 2 && shard->n_replicas == 2 && shard->leader == NULL; j++) {
            const struct replica_status *replica = &shard->replicas[j];

            if (replica->node == node && !can_take_part(status, replica) &&
                can_take_part(status, &shard->replicas[1 - j])) {
                return replica->up ? err_text(-ENOSPC) : replica->failure.text;
            }
        }
    }
    return NULL;
}

bool status_disks_blocks_pair(const struct cluster_status *status,
                              const struct node_status *node)
{
    return node->up && (find_awaited(status, node->id) != NULL ||
                        (node->is_new && status_disks_is_pair(status->map) &&
                         status->shards[0].leader == NULL));
}

static void warn_of_disk(const struct node_status *node,
                         const struct served_disk *disk,
                         const struct disk_remedies *remedies,
                         status_warning_cb *report,
                         void *context)
{
    struct errmsg name;
    struct errmsg warning;

    errmsg_set(&name, "the disk %s%sof node %" PRIu32, disk->path.text,
               disk->path.text[0] != '\0' ? " " : "", node->id);
    errmsg_set(&warning, "%s is down: %s", name.text,
               disk->reason.text[0] != '\0' ? disk->reason.text
                                            : "mount it again");
    report(warning.text, context);
    if (remedies->can_replace) {
        errmsg_set(&warning,
                   "if it is permanently lost%s, mount an empty disk there and "
                   "run 'gabion disk replace %s%s'",
                   remedies->replace_option[0] != '\0'
                       ? ", with the data that only it has"
                       : "",
                   disk->name.text, remedies->replace_option);
        report(warning.text, context);
    }
    if (remedies->can_detach) {
        errmsg_set(&warning,
                   "the other disk waits for it: to continue on one disk "
                   "meanwhile, run 'gabion disk detach %s'",
                   disk->name.text);
        report(warning.text, context);
    }
}

void status_disks_warn_down(const struct cluster_status *status,
                            status_warning_cb *report,
                            void *context)
{
    const struct disk_remedies remedies = status_disks_find_remedies(status);
    struct errmsg warning;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct node_status *node = &status->nodes[i];
        struct served_disk disk;

        if (node->up && !status_disks_blocks_pair(status, node)) {
            continue;
        }
        disk = status_disks_find(status->map, node->id);
        if (disk.is_served && status_disks_blocks_pair(status, node)) {
            errmsg_set(&warning,
                       "node %" PRIu32
                       " %s%s: to continue with the metadata of the "
                       "other disk, run 'gabion disk detach %s'",
                       node->id,
                       node->is_new ? "has lost its metadata"
                                    : "cannot use its metadata: ",
                       node->is_new ? "" : find_awaited(status, node->id),
                       disk.name.text);
            report(warning.text, context);
        }
        if (!node->up && disk.is_served) {
            warn_of_disk(node, &disk, &remedies, report, context);
        }
    }
    if (remedies.needs_recovery) {
        report("metadata shards have no quorum: bring their nodes back. Only "
               "if their disks are "
               "destroyed, see 'gabion recover --help'",
               context);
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
    uint64_t n_outages; /* recent */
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
        disk.n_outages = reply->n_recent_disk_outages;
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

/* The text has no number, so that a notification is not repeated. */
static struct errmsg describe_outages(const struct disk *disk)
{
    char host[RPC_TARGET_SIZE_MAX];
    struct errmsg text;

    rpc_address_host(disk->node->address, host);
    errmsg_set(&text,
               "the disk of node %" PRIu32
               " on %s, at %s, keeps failing and coming back: "
               "check its cable and its power, or replace it",
               disk->node->id, host,
               status_disks_path(disk->node->reply->data_path).text);
    return text;
}

static struct errmsg read_reminder(const struct cluster_map *map)
{
    const struct local_server_query query = { .cluster = map->id,
                                              .is_running = true };
    struct arena arena = { 0 };
    const struct local_server *server =
        map->id != 0 ? local_server_find(query, &arena) : NULL;
    struct errmsg reminder = read_reason(
        server != NULL ? arena_printf(&arena, "%s/" HOST_REMINDER, server->dir)
                       : NULL);

    arena_close(&arena);
    return reminder;
}

void status_disks_warn(const struct cluster_status *status,
                       status_warning_cb *report,
                       void *context)
{
    const struct errmsg reminder = read_reminder(status->map);

    if (reminder.text[0] != '\0') {
        report(reminder.text, context);
    }
    for (size_t i = 0; i < status->map->n_nodes * NODE_DISKS; i++) {
        const struct disk disk = get_disk(status, i);

        if (disk.is_failing) {
            report(describe_failing(&disk).text, context);
        }
        if (disk.n_outages >= DISK_OUTAGES_TO_WARN) {
            report(describe_outages(&disk).text, context);
        }
    }
}

void status_disks_put(const struct cluster_status *status, json_t **object)
{
    json_t *array = json_array();

    for (size_t i = 0; i < status->map->n_nodes * NODE_DISKS; i++) {
        const struct disk disk = get_disk(status, i);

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

#include "ctl/status/status_disks.h"

#include <ctype.h>
#include <inttypes.h>

#include "common/rpc_address.h"

struct errmsg status_disks_path(ProtobufCBinaryData bytes)
{
    struct errmsg path = { "" };

    for (size_t i = 0; i < bytes.len && i + 1 < sizeof path.text; i++) {
        path.text[i] = (char)(iscntrl(bytes.data[i]) ? '?' : bytes.data[i]);
    }
    return path;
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

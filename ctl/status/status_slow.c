#include "ctl/status/status_slow.h"

#include "cli/output/json.h"
#include "common/rpc_address.h"
#include "ctl/status/status_disks.h"

static json_t *part_json(const struct node_status *node,
                         const Gabion__SlowPart *part)
{
    char host[RPC_TARGET_SIZE_MAX];
    json_t *object = json_object();

    rpc_address_host(node->address, host);
    json_put(&object, "node", json_uint(node->id));
    json_put(&object, "host", json_text(host));
    json_put(&object, "part", json_text(part->is_link ? "link" : "disk"));
    if (part->path.len > 0) {
        json_put(&object, "path",
                 json_text(status_disks_path(part->path).text));
    }
    return object;
}

void status_slow_put(const struct cluster_status *status, json_t **object)
{
    json_t *array = json_array();

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const Gabion__SlowPart *part = status_slow_part(status, i);

        if (part != nullptr) {
            json_append(&array, part_json(&status->nodes[i], part));
        }
    }
    json_put(object, "slow_nodes", array);
}

#include "ctl/status/status_certificates.h"

#include <string.h>

#include "cli/admin/mount_list.h"

/* Whether a node has listed just one caller, a client: then this program has
 * that identity, and a request for the mounts would be logged as refused. */
static bool is_client(const struct cluster_status *status)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const Gabion__NodeStatsReply *node = status->nodes[i].reply;

        if (node != nullptr && node->n_caller == 1) {
            return strncmp(node->caller[0]->identity, "admin/",
                           strlen("admin/")) != 0;
        }
    }
    return false;
}

void status_certificates_fetch_mounts(struct cluster_status *status,
                                      struct rpc_client *rpc,
                                      int64_t deadline_ms)
{
    Gabion__ListMountsReply *mounts;
    struct errmsg ignored;

    if (status->shards[0].leader != nullptr && !is_client(status) &&
        mount_list_fetch(rpc, status->map, deadline_ms, &mounts, &ignored) ==
            0) {
        status->mounts = mounts;
    }
}

#include "cluster/health/link_status.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/map/link_faults.h"
#include "common/array.h"
#include "common/rpc/path/path_fault.h"
#include "common/sorted.h"

/* A node that has started shortly before a probe may not have listened yet. A
 * mount's report also ages until its next heartbeat. */
constexpr int START_MARGIN_MS = 3000;

/* An unreachable node shows a faulty link only if it was running. */
static bool is_evident(const struct node_status *to,
                       const Gabion__LinkFault *fault,
                       uint64_t delay_ms)
{
    if (fault->kind != PATH_CUT) {
        return fault->kind > PATH_SOUND && fault->kind < PATH_N_FAULTS;
    }
    return to->reply != nullptr &&
           to->reply->serving_ms > fault->age_ms + delay_ms + START_MARGIN_MS;
}

static void add_faults(struct links *links,
                       size_t from,
                       Gabion__LinkFault *const *faults,
                       size_t n,
                       uint64_t delay_ms)
{
    const struct cluster_map *map = links->status->map;

    for (size_t i = 0; i < n; i++) {
        const struct cluster_node *node =
            cluster_map_node(map, faults[i]->node);
        size_t to = node != nullptr ? (size_t)(node - map->nodes) : from;

        if (to != from &&
            is_evident(&links->status->nodes[to], faults[i], delay_ms) &&
            ARRAY_GROW(&links->list, links->n) == 0) {
            links->list[links->n++] = (struct link){ from, to, faults[i] };
        }
    }
}

uint64_t status_link_pair(const struct link *link)
{
    return (uint64_t)MIN(link->from, link->to) << 32 |
           MAX(link->from, link->to);
}

DEFINE_ORDER(by_pair, struct link, link, status_link_pair(link), link->from);

struct links status_links_list(const struct cluster_status *status)
{
    const Gabion__ListMountsReply *mounts = status->mounts;
    size_t n_nodes = status->map->n_nodes;
    struct links links = { .status = status };

    for (size_t i = 0; i < n_nodes; i++) {
        const Gabion__NodeStatsReply *reply = status->nodes[i].reply;

        if (reply != nullptr) {
            add_faults(&links, i, reply->link_fault, reply->n_link_fault, 0);
        }
    }
    if (status->own_faults != nullptr) {
        add_faults(&links, n_nodes, status->own_faults->list,
                   status->own_faults->n, 0);
    }
    for (size_t i = 0; mounts != nullptr && i < mounts->n_mount; i++) {
        const Gabion__MountInfo *mount = mounts->mount[i];

        add_faults(&links, n_nodes + 1 + i, mount->report->link_fault,
                   mount->report->n_link_fault, mount->idle_ms);
    }
    SORT(links.list, links.n, by_pair);
    return links;
}

size_t status_links_count(const struct cluster_status *status)
{
    struct links links = status_links_list(status);
    uint64_t last_pair = UINT64_MAX;
    size_t n = 0;

    for (size_t i = 0; i < links.n; i++) {
        const struct link *link = &links.list[i];

        if (link->from < status->map->n_nodes &&
            link->fault->kind != PATH_DAMAGE) {
            n += status_link_pair(link) != last_pair;
            last_pair = status_link_pair(link);
        }
    }
    free(links.list);
    return n;
}

struct errmsg status_link_end_name(const struct cluster_status *status,
                                   size_t end)
{
    size_t n_nodes = status->map->n_nodes;
    struct errmsg name = { "this machine" };

    if (end < n_nodes) {
        errmsg_set(&name, "node %" PRIu32, status->map->nodes[end].id);
    } else if (end > n_nodes && status->mounts != nullptr) {
        const Gabion__MountInfo *mount =
            status->mounts->mount[end - n_nodes - 1];

        errmsg_set(&name, "%s %.60s on %.40s",
                   mount->report->kind == GABION__MOUNT_KIND__MOUNT_S3
                       ? "gateway"
                       : "mount",
                   mount->report->location, mount->host);
    }
    return name;
}

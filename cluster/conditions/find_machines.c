/* Faults of the nodes' disks, links and configuration files. */
#include <inttypes.h>
#include <string.h>

#include "cluster/conditions/finders.h"
#include "cluster/health/disk_status.h"
#include "cluster/health/node_set.h"
#include "common/disk_outages.h"
#include "common/rpc_address.h"

static void check_disk(struct findings *findings,
                       const struct disk_figures *disk)
{
    const struct node_status *node = disk->node;
    const struct errmsg path = status_disks_path(node->reply->data_path);
    bool has_path = path.text[0] != '\0';
    char host[RPC_TARGET_SIZE_MAX];

    rpc_address_host(node->address, host);
    if (disk->is_failing) {
        findings_add(findings, CONDITION_DISK_FAILING,
                     "node %" PRIu32 " on %s has a failing %sdisk%s%s%s, with "
                     "%" PRIu64 " recent errors",
                     node->id, host, disk->is_metadata ? "metadata " : "",
                     has_path ? " at " : "", path.text,
                     has_path && disk->is_metadata ? "/meta" : "",
                     disk->n_recent);
    }
    /* The text has no count, so that a notification is not repeated. */
    if (disk->n_outages >= DISK_OUTAGES_TO_WARN) {
        findings_add(findings, CONDITION_DISK_UNSTABLE,
                     "the disk of node %" PRIu32
                     " on %s, at %s, keeps failing and coming back",
                     node->id, host, path.text);
    }
}

void find_disks(struct findings *findings)
{
    struct node_set damaged = { 0 };
    uint32_t newest = 0;
    uint64_t n = 0;

    for (size_t i = 0; i < findings->status->map->n_nodes * NODE_DISKS; i++) {
        const struct disk_figures disk = status_disks_get(findings->status, i);

        if (disk.is_failing || disk.n_outages > 0) {
            check_disk(findings, &disk);
        }
        if (!disk.is_failing && disk.n_recent > 0) {
            n += disk.n_recent;
            if (disk.node->id != newest) {
                node_set_add(&damaged, disk.node->id);
            }
            newest = disk.node->id;
        }
    }
    if (n > 0) {
        findings_add(findings, CONDITION_DISK_ERRORS,
                     "%" PRIu64 " damaged block%s recently been found on %s", n,
                     n == 1 ? " has" : "s have", node_set_text(&damaged).text);
        findings_suggest(findings, "check all blocks again",
                         "gabion scrub --now");
    }
}

void find_slow(struct findings *findings)
{
    for (size_t i = 0; i < findings->status->map->n_nodes; i++) {
        const Gabion__SlowPart *part = status_slow_part(findings->status, i);
        const struct node_status *node = &findings->status->nodes[i];
        char host[RPC_TARGET_SIZE_MAX];

        if (part == nullptr) {
            continue;
        }
        rpc_address_host(node->address, host);
        if (part->is_link) {
            findings_add(findings, CONDITION_SLOW_LINK,
                         "node %" PRIu32 " on %s has a slow network link",
                         node->id, host);
        } else {
            findings_add(findings, CONDITION_SLOW_DISK,
                         "node %" PRIu32 " on %s has a %s disk%s%s", node->id,
                         host, node->up ? "slow" : "slow or hung",
                         part->path.len > 0 ? " at " : "",
                         status_disks_path(part->path).text);
        }
    }
}

/* The nodes of a host share one file, so equal warnings are reported once. */
void find_confs(struct findings *findings)
{
    const struct node_status *nodes = findings->status->nodes;

    for (size_t i = 0; i < findings->status->map->n_nodes; i++) {
        const char *warning = nodes[i].conf_warning.text;
        bool is_new = warning[0] != '\0';

        for (size_t j = 0; j < i && is_new; j++) {
            is_new = strcmp(nodes[j].conf_warning.text, warning) != 0;
        }
        if (is_new) {
            findings_add(findings, CONDITION_CONF_IGNORED,
                         "node %" PRIu32 ": %s", nodes[i].id, warning);
            findings_advise(findings, "%s", "");
        }
    }
}

/* Nodes that are not in service. */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/conditions/finders.h"
#include "cluster/health/disk_status.h"
#include "cluster/health/node_set.h"
#include "cluster/health/node_state.h"
#include "cluster/map/level_floor.h"
#include "common/clock.h"
#include "common/rpc_address.h"

#define UNIT "gabion-storaged@"

/* The nodes of one host that have the same condition. */
struct group {
    enum condition_id id;
    size_t index; /* of the first one */
    struct node_set nodes;
    bool is_host_up;
    char host[RPC_TARGET_SIZE_MAX];
};

/* Round up, to at least 1. */
static uint64_t to_minutes(int64_t seconds)
{
    return (uint64_t)MAX((seconds + 59) / 60, 1);
}

/* The ids of a set, for a command line. */
static struct errmsg list_ids(const struct node_set *set, const char *separator)
{
    struct errmsg list = { "" };

    for (size_t i = 0; i < set->n && i < NODE_SET_IDS_MAX; i++) {
        const struct errmsg before = list;

        errmsg_set(&list, "%s%s%" PRIu32, before.text, i > 0 ? separator : "",
                   set->ids[i]);
    }
    return list;
}

static struct served_disk find_disk(const struct findings *findings, size_t i)
{
    const struct cluster_map *map = findings->status->map;

    return findings->observer.find_disk != nullptr
               ? findings->observer.find_disk(map, map->nodes[i].id)
               : (struct served_disk){ .is_served = false };
}

static void suggest_server_log(struct findings *findings)
{
    findings_suggest(findings,
                     "find the cause, if the server runs as a service",
                     "journalctl -n 50 -u gabion-server");
}

/* CONDITIONS: the node has none. A dead node counts as down for as long as its
 * data is missed. */
static enum condition_id classify(const struct cluster_status *status, size_t i)
{
    const char *state = node_state(status, i);

    if (strcmp(state, "dead") == 0 && status->redundancy == HEALTH_GOOD) {
        return CONDITION_NODE_DEAD;
    }
    if (status->nodes[i].up) {
        return strcmp(state, "empty") == 0 ? CONDITION_NODE_DRAINED
                                           : CONDITIONS;
    }
    if (strcmp(state, "maintenance") == 0) {
        return CONDITION_NODE_MAINTENANCE;
    }
    return strcmp(state, "new") == 0 ? CONDITION_NODE_NEW : CONDITION_NODE_DOWN;
}

/* What the cluster does about a node that stays down. */
static const char *describe_outlook(const struct findings *findings, size_t i)
{
    const struct cluster_status *status = findings->status;
    const struct cluster_map *map = status->map;
    const int64_t *down_s = findings->observer.down_s;
    uint64_t minutes =
        to_minutes(map->dead_after_s - (down_s != nullptr ? down_s[i] : 0));
    size_t n_takers = 0;

    for (size_t j = 0; j < map->n_nodes; j++) {
        n_takers += status->nodes[j].up && !map->nodes[j].is_dead &&
                    !map->nodes[j].is_draining;
    }
    if (status->shards[0].leader == nullptr) {
        return "Nothing is rebuilt until the metadata has a quorum";
    }
    if (n_takers < map->policy.k + map->policy.m) {
        return "Too few nodes remain to rebuild the data elsewhere";
    }
    if (map->nodes[i].is_dead) {
        return "Meanwhile the cluster rebuilds the data on other nodes";
    }
    if (map->dead_after_s == 0) {
        return "Automatic rebuilding is off: dead_after is 0";
    }
    return arena_printf(findings->arena,
                        "Otherwise the cluster starts to rebuild the data on "
                        "other nodes within %" PRIu64 " minute%s",
                        minutes, finder_plural(minutes));
}

static void report_disk(struct findings *findings,
                        enum condition_id id,
                        size_t i,
                        const struct served_disk *disk)
{
    const struct disk_remedies *remedies = findings->observer.remedies;
    const char *reason =
        disk->reason.text[0] != '\0' ? disk->reason.text : "mount it again";

    findings_add(findings, id, "the disk %s%sof node %" PRIu32 " is down",
                 disk->path.text, disk->path.text[0] != '\0' ? " " : "",
                 findings->status->nodes[i].id);
    findings_advise(findings, "%s", reason);
    suggest_server_log(findings);
    if (remedies->can_replace) {
        findings_advise(findings,
                        "%s. If it is permanently lost%s, mount an empty disk "
                        "there and run 'gabion disk replace %s%s'",
                        reason,
                        remedies->replace_option[0] != '\0'
                            ? ", with the data that only it has"
                            : "",
                        disk->name.text, remedies->replace_option);
        findings_suggest(findings, "after mounting an empty disk in its place",
                         "gabion disk replace %s%s", disk->name.text,
                         remedies->replace_option);
    }
}

static void suggest_start(struct findings *findings, const struct group *group)
{
    const struct node_set *nodes = &group->nodes;

    findings_suggest(findings, "find the cause",
                     "journalctl -n 50 -u " UNIT "%" PRIu32, nodes->ids[0]);
    findings_suggest(findings, node_set_choose(nodes, "start it", "start them"),
                     "systemctl start " UNIT "%s%s%s",
                     node_set_choose(nodes, "", "{"), list_ids(nodes, ",").text,
                     node_set_choose(nodes, "", "}"));
    if ((group->is_host_up || nodes->n == 1 ||
         findings->status->map->nodes[group->index].is_dead) &&
        status_disks_count_stopped_shards(findings->status) == 0) {
        findings_suggest(findings, "if it has a new, empty disk",
                         "gabion disk replace %" PRIu32, nodes->ids[0]);
    }
}

static void report_down(struct findings *findings, const struct group *group)
{
    const struct node_set *nodes = &group->nodes;

    if (findings->status->nodes[group->index].is_old) {
        findings_add(findings, group->id,
                     "%s on %s %s older than release " LEVEL_FLOOR_RELEASE,
                     node_set_text(nodes).text, group->host,
                     node_set_choose(nodes, "is", "are"));
        findings_advise(findings,
                        "the other nodes refuse that release: upgrade Gabion "
                        "on %s, and restart its nodes",
                        group->host);
        return;
    }
    if (group->is_host_up) {
        findings_add(findings, group->id, "%s on %s %s down",
                     node_set_text(nodes).text, group->host,
                     node_set_choose(nodes, "is", "are"));
        findings_advise(findings, "log in to %s and bring %s back. %s",
                        group->host,
                        node_set_choose(nodes, "the node", "the nodes"),
                        describe_outlook(findings, group->index));
    } else {
        findings_add(findings, group->id, "host %s is down, with %s",
                     group->host, node_set_text(nodes).text);
        findings_advise(findings, "check the power and the network of %s. %s",
                        group->host, describe_outlook(findings, group->index));
    }
    suggest_start(findings, group);
}

static void report_group(struct findings *findings, const struct group *group)
{
    const struct cluster_node *first =
        &findings->status->map->nodes[group->index];
    const struct node_set *nodes = &group->nodes;
    const struct node_set_text names = node_set_text(nodes);
    const char *is = node_set_choose(nodes, "is", "are");

    if (group->id == CONDITION_NODE_DOWN) {
        report_down(findings, group);
    } else if (group->id == CONDITION_NODE_DEAD) {
        findings_add(findings, group->id, "%s %s dead", names.text, is);
        suggest_start(findings, group);
        findings_suggest(findings, "or retire it",
                         "gabion node remove %" PRIu32, first->id);
    } else if (group->id == CONDITION_NODE_MAINTENANCE) {
        uint64_t minutes = to_minutes(
            (int64_t)(first->maintenance_until_ms / 1000) - clock_real_s());

        findings_add(findings, group->id,
                     "%s %s down for maintenance, and rebuilding is held off "
                     "for %" PRIu64 " more minute%s",
                     names.text, is, minutes, finder_plural(minutes));
        findings_suggest(findings, "if it takes longer",
                         "gabion node maintenance %s --for 1h",
                         list_ids(nodes, " ").text);
    } else if (group->id == CONDITION_NODE_NEW) {
        findings_add(findings, group->id, "%s %s never started", names.text,
                     node_set_choose(nodes, "has", "have"));
        findings_suggest(findings, "how to join", "gabion node --help");
    } else {
        findings_add(findings, group->id, "%s %s drained", names.text, is);
        findings_suggest(findings, "remove it", "gabion node remove %" PRIu32,
                         first->id);
    }
}

/* Gather the group of the node at `index`, and remove it from `ids`. */
static struct group take_group(const struct cluster_status *status,
                               const uint64_t *hosts,
                               enum condition_id *ids,
                               size_t index)
{
    struct group group = { .id = ids[index], .index = index };

    rpc_address_host(status->map->nodes[index].address, group.host);
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        group.is_host_up |= hosts[i] == hosts[index] && status->nodes[i].up;
        if (hosts[i] == hosts[index] && ids[i] == group.id &&
            status->nodes[i].is_old == status->nodes[index].is_old) {
            node_set_add(&group.nodes, status->nodes[i].id);
            ids[i] = CONDITIONS;
        }
    }
    return group;
}

static void check_nodes(struct findings *findings)
{
    const struct cluster_status *status = findings->status;
    size_t n = status->map->n_nodes;
    enum condition_id *ids = ARENA_NEW(findings->arena, enum condition_id, n);
    uint64_t *hosts = ARENA_NEW(findings->arena, uint64_t, n);

    for (size_t i = 0; i < n; i++) {
        hosts[i] = rpc_address_host_key(status->map->nodes[i].address);
        ids[i] = classify(status, i);
        if (!status->nodes[i].up) {
            const struct served_disk disk = find_disk(findings, i);

            if (disk.is_served) {
                report_disk(findings, ids[i], i, &disk);
                ids[i] = CONDITIONS;
            }
        }
    }
    for (size_t i = 0; i < n; i++) {
        if (ids[i] != CONDITIONS) {
            const struct group group = take_group(status, hosts, ids, i);

            report_group(findings, &group);
        }
    }
}

static void check_pair(struct findings *findings, size_t i)
{
    const struct node_status *node = &findings->status->nodes[i];
    const char *reason = status_disks_find_awaited(findings->status, node->id);
    bool is_blocking = status_disks_blocks_pair(findings->status, node);
    struct served_disk disk;

    if (is_blocking) {
        findings_add(findings, CONDITION_PAIR_STOPPED, "node %" PRIu32 " %s%s",
                     node->id,
                     node->is_new ? "has lost its metadata"
                                  : "cannot use its metadata: ",
                     node->is_new ? "" : reason);
    } else if (reason != nullptr) {
        findings_add(findings, CONDITION_PAIR_STOPPED,
                     "the other disk waits for node %" PRIu32, node->id);
    } else {
        return;
    }
    disk = find_disk(findings, i);
    if (disk.is_served &&
        (is_blocking || findings->observer.remedies->can_detach)) {
        findings_advise(findings,
                        "to continue with the metadata of the other disk, run "
                        "'gabion disk detach %s'",
                        disk.name.text);
        findings_suggest(findings, "to continue on one disk meanwhile",
                         "gabion disk detach %s", disk.name.text);
    }
}

static void report_unreachable(struct findings *findings, const char *reason)
{
    findings_add_plain(findings, CONDITION_UNREACHABLE);
    findings_advise(findings, "%s. The last error was: %s",
                    condition_table[CONDITION_UNREACHABLE].advice, reason);
    if (findings->observer.has_server) {
        suggest_server_log(findings);
    } else {
        findings_suggest(findings, "on each host",
                         "systemctl status '" UNIT "*'");
    }
}

void find_nodes(struct findings *findings)
{
    const struct cluster_status *status = findings->status;
    size_t n_up = 0;

    for (size_t i = 0; status != nullptr && i < status->map->n_nodes; i++) {
        n_up += status->nodes[i].up;
    }
    if (n_up == 0) {
        report_unreachable(findings, status != nullptr
                                         ? status->nodes[0].failure.text
                                         : findings->observer.failure);
        return;
    }
    check_nodes(findings);
    for (size_t i = 0;
         status_disks_is_pair(status->map) && i < status->map->n_nodes; i++) {
        check_pair(findings, i);
    }
}

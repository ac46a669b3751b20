/* The warnings of `gabion status`. */
#include <inttypes.h>
#include <string.h>

#include "cli/output/mirror_hold.h"
#include "cluster/health/host_tolerance.h"
#include "cluster/health/key_status.h"
#include "cluster/health/node_groups.h"
#include "cluster/health/node_set.h"
#include "cluster/snapshot/snapshot_client.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/object/policy.h"
#include "common/rpc_address.h"
#include "ctl/status/bottleneck.h"
#include "ctl/status/slot_balance.h"
#include "ctl/status/status.h"
#include "ctl/status/status_certificates.h"
#include "ctl/status/status_classes.h"
#include "ctl/status/status_clocks.h"
#include "ctl/status/status_disks.h"
#include "ctl/status/status_durability.h"
#include "ctl/status/status_links.h"
#include "ctl/status/status_slow.h"
#include "ctl/util/backup_figures.h"

/* How many warnings of one kind a brief list has. */
#define BRIEF_WARNINGS 5u

static void check_alarms(const struct cluster_status *status,
                         status_warning_cb *report,
                         void *context)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct node_status *node = &status->nodes[i];
        struct errmsg warning;

        if (node->n_held_orphans > 0) {
            errmsg_set(
                &warning,
                "node %" PRIu32 ": mass-deletion alarm: the metadata has no "
                "record of %" PRIu64 " of its blocks, and they are kept: "
                "see gabion scrub --help",
                node->id, node->n_held_orphans);
            report(warning.text, context);
        }
    }
}

/* One warning is enough, because the remedy is the same for all keys. */
static void check_keys(const struct cluster_status *status,
                       status_warning_cb *report,
                       void *context)
{
    struct node_set lacking = { 0 };
    struct errmsg warning;

    for (size_t j = 0; j < status->map->n_keys && lacking.n == 0; j++) {
        for (size_t i = 0; i < status->map->n_nodes; i++) {
            if (key_status_of(&status->nodes[i], j) == KEY_MISSING) {
                node_set_add(&lacking, status->nodes[i].id);
            }
        }
        if (lacking.n > 0) {
            errmsg_set(
                &warning,
                "%s %s data key %" PRIu32
                ": copy the key file from another node or from your backup",
                node_set_text(&lacking).text,
                node_set_choose(&lacking, "lacks", "lack"),
                status->map->keys[j].number);
            report(warning.text, context);
        }
    }
}

static void check_coding(const struct cluster_status *status,
                         status_warning_cb *report,
                         void *context)
{
    char policy[POLICY_TEXT_SIZE];
    struct errmsg warning;

    if (status->repair.outdated_policy != 0) {
        policy_print_full(status->repair.outdated_policy, policy);
        errmsg_set(&warning,
                   "some files are stored as %s, which is weaker than their "
                   "policy: 'gabion policy DIR POLICY -R' has them converted",
                   policy);
        report(warning.text, context);
    }
}

/* The placement knows hosts only by their spelling and their zone. */
static void check_spelling(const struct cluster_node *node,
                           const struct cluster_node *first,
                           status_warning_cb *report,
                           void *context)
{
    struct errmsg warning;

    if (rpc_address_host_key(node->address) !=
            rpc_address_host_key(first->address) &&
        (node->zone == 0 || node->zone != first->zone)) {
        errmsg_set(&warning,
                   "%s and %s are on one host, but get blocks as if they were "
                   "on two: spell the host the same way, or give nodes %" PRIu32
                   " and %" PRIu32 " one zone",
                   first->address, node->address, first->id, node->id);
        report(warning.text, context);
    }
}

static void check_hosts(const struct cluster_status *status,
                        status_warning_cb *report,
                        void *context)
{
    const struct cluster_map *map = status->map;
    struct arena arena = { 0 };
    const uint64_t *first = node_groups_find(status, GROUP_BY_MACHINE, &arena);

    if (host_tolerance_needs_spread(map)) {
        report(HOST_TOLERANCE_WARNING, context);
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        check_spelling(&map->nodes[i], &map->nodes[first[i]], report, context);
    }
    arena_close(&arena);
}

static void check_capacity(const struct cluster_status *status,
                           status_warning_cb *report,
                           void *context)
{
    struct node_space nodes[PLACEMENT_NODES_MAX];
    struct cluster_space space = { nodes, 0 };
    struct errmsg warning;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct cluster_node *place = &status->map->nodes[i];
        const struct node_status *node = &status->nodes[i];

        if (place->incarnation != 0 && !place->is_dead && !place->is_draining) {
            nodes[space.n++] = (struct node_space){
                .node = place->id,
                .is_known = node->up,
                .filesystem = node->filesystem,
                .total = node->total,
            };
        }
    }
    if (bottleneck_describe(&space, status->map, &warning)) {
        report(warning.text, context);
    }
}

/* The nodes of a host share one file, so equal warnings are reported once. */
static void check_conf(const struct cluster_status *status,
                       size_t index,
                       status_warning_cb *report,
                       void *context)
{
    const struct node_status *node = &status->nodes[index];
    bool is_new = node->conf_warning.text[0] != '\0';
    struct errmsg warning;

    for (size_t i = 0; i < index && is_new; i++) {
        is_new = strcmp(status->nodes[i].conf_warning.text,
                        node->conf_warning.text) != 0;
    }
    if (is_new) {
        errmsg_set(&warning, "node %" PRIu32 ": %s", node->id,
                   node->conf_warning.text);
        report(warning.text, context);
    }
}

static void check_confs(const struct cluster_status *status,
                        status_warning_cb *report,
                        void *context)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        check_conf(status, i, report, context);
    }
}

static uint64_t count_missed(const struct cluster_status *status)
{
    return status->n_shards > 0 && status->shards[0].leader != NULL
               ? status->shards[0].leader->n_missed_schedules
               : 0;
}

/* The reply of the leader of shard 0, which has the catalog; or NULL. */
static const Gabion__ShardStatsReply *get_catalog(
    const struct cluster_status *status)
{
    const struct replica_status *leader =
        status->n_shards > 0 ? status->shards[0].leader : NULL;

    return leader != NULL ? leader->reply : NULL;
}

void status_fetch_schedules(struct cluster_status *status,
                            struct rpc_client *rpc,
                            int64_t timeout_ms)
{
    const struct snapshot_client client = { .rpc = rpc,
                                            .map = status->map,
                                            .timeout_ms = timeout_ms };
    const Gabion__ShardStatsReply *catalog = get_catalog(status);

    if (catalog == NULL) {
        return;
    }
    if (catalog->n_snapshots < 2 ||
        snapshot_client_list(&client, false, &status->snapshots, NULL) != 0) {
        status->snapshots = NULL;
    }
    if (catalog->n_missed_schedules + catalog->n_backups == 0 ||
        snapshot_client_list(&client, true, &status->schedules, NULL) != 0) {
        status->schedules = NULL;
    }
}

static void check_schedules(const struct cluster_status *status,
                            status_warning_cb *report,
                            void *context)
{
    const uint64_t n_named_max = 5;
    const Gabion__ListSnapshotsReply *list = status->schedules;
    uint64_t n_missed = count_missed(status);
    struct errmsg warning;

    if (n_missed == 0) {
        return;
    }
    if (list == NULL || list->n_schedule == 0 || n_missed > n_named_max) {
        errmsg_set(&warning,
                   "%" PRIu64
                   " snapshot %s been missed: see gabion snapshot schedule",
                   n_missed, n_missed == 1 ? "schedule has" : "schedules have");
        report(warning.text, context);
        return;
    }
    for (size_t i = 0; i < list->n_schedule; i++) {
        const Gabion__SnapshotSchedule *schedule = list->schedule[i];

        if (snapshot_schedule_deadline(schedule) <= list->now_ms) {
            errmsg_set(
                &warning,
                "the snapshot schedule of %.200s has been missed since %s: %s",
                schedule->path, snapshot_time_text(schedule->due_ms).text,
                schedule->failure[0] != '\0' ? schedule->failure
                                             : "other snapshots delay it");
            report(warning.text, context);
        }
    }
}

static void check_mirrors(const struct cluster_status *status,
                          status_warning_cb *report,
                          void *context)
{
    uint64_t n_late = status_mirrors(status).n_late;
    struct errmsg warning;

    if (n_late > 0) {
        errmsg_set(&warning,
                   "the recovery point of %" PRIu64
                   " mirror%s is too old: see gabion mirror status",
                   n_late, n_late == 1 ? "" : "s");
        report(warning.text, context);
    }
}

static void check_holds(const struct cluster_status *status,
                        status_warning_cb *report,
                        void *context)
{
    const Gabion__ListSnapshotsReply *list = status->snapshots;

    for (size_t i = 0; list != NULL && i < list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = list->snapshot[i];

        for (size_t j = 0; j < snapshot->n_hold; j++) {
            if (mirror_hold_is_left_behind(list, i, snapshot->hold[j])) {
                report(mirror_hold_describe(snapshot->path, snapshot->name,
                                            snapshot->hold[j],
                                            "a mirror that has stopped pulling")
                           .text,
                       context);
            }
        }
    }
}

static void check_backups(const struct cluster_status *status,
                          status_warning_cb *report,
                          void *context)
{
    backup_figures_warn(status->schedules, report, context);
}

/* Passes on the first `n_max` warnings. */
struct limiter {
    status_warning_cb *report;
    void *context; /* borrowed */
    size_t n_max, n;
};

/* A status_warning_cb. */
static void report_limited(const char *warning, void *context)
{
    struct limiter *limiter = context;

    if (limiter->n++ < limiter->n_max) {
        limiter->report(warning, limiter->context);
    }
}

typedef void check_fn(const struct cluster_status *status,
                      status_warning_cb *report,
                      void *context);

void status_find_warnings(const struct cluster_status *status,
                          bool is_brief,
                          status_warning_cb *report,
                          void *context)
{
    static check_fn *const checks[] = {
        check_keys,          check_coding,       status_durability_warn,
        status_classes_warn, status_disks_warn,  status_slow_warn,
        status_links_warn,   check_hosts,        check_capacity,
        check_schedules,     check_mirrors,      check_holds,
        check_backups,       slot_balance_warn,  check_alarms,
        check_confs,         status_clocks_warn, status_certificates_warn,
    };

    for (size_t i = 0; i < sizeof checks / sizeof *checks; i++) {
        struct limiter limiter = { report, context,
                                   is_brief ? BRIEF_WARNINGS : SIZE_MAX, 0 };
        struct errmsg rest;

        checks[i](status, report_limited, &limiter);
        if (limiter.n > limiter.n_max) {
            errmsg_set(&rest,
                       "%zu more of this kind: see gabion status --verbose",
                       limiter.n - limiter.n_max);
            report(rest.text, context);
        }
    }
}

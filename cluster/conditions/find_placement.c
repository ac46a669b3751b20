/* Blocks that are placed less safely than their policies ask for. */
#include <inttypes.h>

#include "cluster/conditions/finders.h"
#include "cluster/health/class_status.h"
#include "cluster/health/durability.h"
#include "cluster/health/node_groups.h"
#include "cluster/health/space_status.h"
#include "common/object/policy.h"
#include "common/rpc_address.h"

/* The text has no estimate, which varies and would repeat notifications. */
static void report_durability(struct findings *findings,
                              const struct durability_row *row,
                              bool is_default)
{
    uint32_t goal = findings->status->map->min_nines;
    char policy[POLICY_TEXT_SIZE];

    policy_print_full(row->estimate.policy, policy);
    findings_add(findings, CONDITION_DURABILITY_LOW,
                 "data in %s has fewer than the %" PRIu32 " nines of min_nines",
                 policy, goal);
    if (row->estimate.separate_nines < goal && is_default) {
        findings_advise(findings,
                        "replace any dead disks, or run 'gabion durability "
                        "--nines %" PRIu32 "'",
                        goal);
    } else if (row->estimate.separate_nines < goal) {
        findings_advise(findings, "'gabion policy DIR POLICY -R' converts it");
    } else if (row->basis->pool.on_filesystem > 1) {
        findings_advise(findings, "give each node a disk of its own");
    } else {
        findings_advise(findings,
                        "its metadata is on too few disks, so add hosts, or "
                        "give each node its own metadata disk");
    }
}

void find_durability(struct findings *findings)
{
    uint32_t goal = findings->status->map->min_nines;
    struct durability_list list = { 0 };

    if (goal > 0) {
        list =
            findings->observer.durability != nullptr
                ? *findings->observer.durability
                : durability_list(findings->status, nullptr, findings->arena);
    }
    for (size_t i = 0; i < list.n; i++) {
        if (list.rows[i].estimate.nines < goal) {
            report_durability(findings, &list.rows[i], i == 0);
        }
    }
}

/* The placement knows hosts only by their spelling and their zone. */
void find_hosts(struct findings *findings)
{
    const struct cluster_map *map = findings->status->map;
    const uint64_t *firsts =
        node_groups_find(findings->status, GROUP_BY_MACHINE, findings->arena);

    if (findings->observer.needs_spread != nullptr
            ? *findings->observer.needs_spread
            : host_tolerance_needs_spread(map)) {
        findings_add_plain(findings, CONDITION_NOT_SPREAD);
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];
        const struct cluster_node *first = &map->nodes[firsts[i]];

        if (rpc_address_host_key(node->address) !=
                rpc_address_host_key(first->address) &&
            (node->zone == 0 || node->zone != first->zone)) {
            findings_add(findings, CONDITION_HOST_SPELLING,
                         "%s and %s are on one host, but get blocks as if they "
                         "were on two",
                         first->address, node->address);
            findings_advise(findings,
                            "spell the host the same way, or give nodes "
                            "%" PRIu32 " and %" PRIu32 " one zone",
                            first->id, node->id);
        }
    }
}

/* ------------------------------------------------------------------ classes */

/* How many more nodes the widest policy of the class needs. */
static uint32_t count_missing(const struct cluster_map *map,
                              uint32_t disk_class)
{
    uint32_t n = map->classes[disk_class].n_assigned;

    for (size_t i = 0; i < map->n_nodes && n > 0; i++) {
        const struct cluster_node *node = &map->nodes[i];

        n -= node->disk_class == disk_class && !node->is_dead &&
             !node->is_draining;
    }
    return n;
}

/* Whether the class assigns blocks to a usable node of another class. */
static bool borrows(const struct cluster_map *map, uint32_t disk_class)
{
    const struct placement *placement =
        placement_of_class(map->placement, disk_class);
    const uint32_t *list = placement_table(placement);
    uint32_t n_assigned = map->classes[disk_class].n_assigned;

    /* The failure domains force that on every list, so the first one tells. */
    for (uint32_t i = 0; i < n_assigned; i++) {
        if (cluster_map_node(map, list[i])->disk_class != disk_class) {
            return true;
        }
    }
    return false;
}

static void check_policies(struct findings *findings, uint32_t disk_class)
{
    const struct cluster_map *map = findings->status->map;
    Gabion__Spill spill = map->classes[disk_class].spill;
    bool is_full = spill == GABION__SPILL__SPILL_FULL;
    uint32_t n_missing = count_missing(map, disk_class);

    if (n_missing > 0) {
        findings_add(findings, CONDITION_CLASS_LACKS_NODES,
                     "the class %s lacks %" PRIu32 " node%s for its policies, "
                     "so blocks are missing or on slower disks",
                     disk_class_name(disk_class), n_missing,
                     finder_plural(n_missing));
    } else if (borrows(map, disk_class)) {
        findings_add(findings, CONDITION_CLASS_LACKS_DOMAINS,
                     "the class %s has too few failure domains for its "
                     "policies, so some blocks are on slower disks",
                     disk_class_name(disk_class));
    }
    if (spill != GABION__SPILL__SPILL_NONE) {
        findings_add(findings, CONDITION_CLASS_SPILLING,
                     "the class %s %s, so new data of its hot tier spills to "
                     "the cold tier",
                     disk_class_name(disk_class),
                     is_full ? "is full" : "has too few nodes up");
        findings_advise(findings, "%s",
                        is_full
                            ? "add such disks, or let data become cold sooner"
                            : "bring them back, or replace them");
    }
}

/* With one class, the conditions of its disks and nodes say the same. */
void find_classes(struct findings *findings)
{
    struct class_list list = { .n = 0 };

    for (uint32_t i = 0; i < DISK_CLASSES; i++) {
        check_policies(findings, i);
    }
    if (status_classes_are_several(findings->status->map)) {
        list = findings->observer.classes != nullptr
                   ? *findings->observer.classes
                   : class_status_list(findings->status);
    }
    for (size_t i = 0; i < list.n; i++) {
        const struct class_status *sum = &list.classes[i];

        if (status_space_is_below(SPACE_VERY_LOW_PERCENT, sum->total, sum->used,
                                  sum->available)) {
            findings_add(findings, CONDITION_CLASS_NEARLY_FULL,
                         "the class %s has less than %u %% free space",
                         sum->name, SPACE_VERY_LOW_PERCENT);
        }
        if (sum->losable.n_nodes <= 0 && sum->n_up < sum->n_nodes &&
            findings->status->redundancy >= HEALTH_DEGRADED) {
            findings_add(findings, CONDITION_CLASS_AT_RISK,
                         "no further node of the class %s may fail", sum->name);
        }
    }
}

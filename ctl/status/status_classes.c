#include "ctl/status/status_classes.h"

#include <inttypes.h>

#include "cli/output/size_text.h"
#include "cluster/health/class_status.h"
#include "common/object/policy.h"

/* A node that has just been added has no class yet. */
bool status_classes_are_several(const struct cluster_map *map)
{
    unsigned classes = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        classes |= 1u << map->nodes[i].disk_class;
    }
    return __builtin_popcount(classes & ~(1u << DISK_CLASS_ANY)) > 1;
}

static void print_class(const struct class_status *sum, FILE *file)
{
    const struct class_tolerance *losable = &sum->losable;
    char policy[POLICY_TEXT_SIZE];
    struct errmsg may_fail;

    errmsg_set(&may_fail, "%d node%s, %d host%s", losable->n_nodes,
               losable->n_nodes == 1 ? "" : "s", losable->n_hosts,
               losable->n_hosts == 1 ? "" : "s");
    (void)fprintf(file, "%-7s %5zu %5zu %10s %10s %10s  %-17s ", sum->name,
                  sum->n_nodes, sum->n_up, size_text(sum->total).text,
                  size_text(sum->used).text, size_text(sum->available).text,
                  may_fail.text);
    if (sum->spill != GABION__SPILL__SPILL_NONE) {
        (void)fputs("spilling to the cold tier\n", file);
    } else if (sum->policy != 0) {
        policy_print(policy_k(sum->policy), policy_m(sum->policy), policy);
        (void)fprintf(file, "%s as %s\n",
                      size_text(sum->available_for_files).text, policy);
    } else {
        (void)fputs("-\n", file);
    }
}

void status_classes_print(const struct cluster_status *status, FILE *file)
{
    struct class_list list;

    if (!status_classes_are_several(status->map)) {
        return;
    }
    list = class_status_list(status);
    (void)fprintf(file, "\n%-7s %5s %5s %10s %10s %10s  %-17s %s\n", "class",
                  "nodes", "up", "raw size", "used", "available", "may fail",
                  "room for files");
    for (size_t i = 0; i < list.n; i++) {
        print_class(&list.classes[i], file);
    }
    (void)fputs("A host counts here only with its disks of that class.\n",
                file);
}

static json_t *class_json(const struct class_status *sum)
{
    json_t *object = json_object();
    char policy[POLICY_TEXT_SIZE];

    json_put(&object, "class", json_text(sum->name));
    json_put(&object, "nodes", json_uint(sum->n_nodes));
    json_put(&object, "nodes_up", json_uint(sum->n_up));
    json_put(&object, "raw_total", json_uint(sum->total));
    json_put(&object, "raw_used", json_uint(sum->used));
    json_put(&object, "raw_available", json_uint(sum->available));
    if (sum->policy != 0) {
        policy_print_full(sum->policy, policy);
        json_put(&object, "coding", json_text(policy));
        json_put(&object, "room_for_files",
                 json_uint(sum->available_for_files));
    }
    json_put(&object, "nodes_may_fail", json_integer(sum->losable.n_nodes));
    json_put(&object, "hosts_may_fail", json_integer(sum->losable.n_hosts));
    json_put(&object, "spilling",
             json_boolean(sum->spill != GABION__SPILL__SPILL_NONE));
    return object;
}

void status_classes_put(const struct cluster_status *status, json_t **object)
{
    const struct class_list list = class_status_list(status);
    json_t *array = json_array();

    for (size_t i = 0; i < list.n; i++) {
        json_append(&array, class_json(&list.classes[i]));
    }
    json_put(object, "classes", array);
}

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

void status_classes_warn(const struct cluster_status *status,
                         status_warning_cb *report,
                         void *context)
{
    for (uint32_t i = 0; i < DISK_CLASSES; i++) {
        Gabion__Spill spill = status->map->classes[i].spill;
        bool is_full = spill == GABION__SPILL__SPILL_FULL;
        uint32_t n_missing = count_missing(status->map, i);
        struct errmsg warning;

        if (n_missing > 0) {
            errmsg_set(&warning,
                       "the class %s lacks %" PRIu32
                       " node%s for its policies, so blocks are missing or on "
                       "slower disks: replace or add such disks",
                       disk_class_name(i), n_missing,
                       n_missing == 1 ? "" : "s");
            report(warning.text, context);
        } else if (borrows(status->map, i)) {
            errmsg_set(&warning,
                       "the class %s has too few failure domains for its "
                       "policies, so some "
                       "blocks are on slower disks: add such disks to another "
                       "host or zone",
                       disk_class_name(i));
            report(warning.text, context);
        }
        if (spill != GABION__SPILL__SPILL_NONE) {
            errmsg_set(&warning,
                       "the class %s %s, so new data of its hot tier spills to "
                       "the cold tier: %s",
                       disk_class_name(i),
                       is_full ? "is full" : "has too few nodes up",
                       is_full
                           ? "add such disks, or let data become cold sooner"
                           : "bring them back, or replace them");
            report(warning.text, context);
        }
    }
}

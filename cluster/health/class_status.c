#include "cluster/health/class_status.h"

#include "cluster/health/node_groups.h"
#include "cluster/map/cluster_space.h"
#include "common/object/policy.h"

static uint32_t find_costliest(const struct cluster_status *status,
                               uint32_t disk_class)
{
    const struct policy_list used = status_list_policies(status);
    uint32_t found = 0;

    for (size_t i = 0; i < used.n && disk_class != DISK_CLASS_ANY; i++) {
        uint32_t policy = used.policies[i];

        if (policy_class(policy) == disk_class &&
            (found == 0 || policy_m(policy) * policy_k(found) >
                               policy_m(found) * policy_k(policy))) {
            found = policy;
        }
    }
    return found;
}

/* A filesystem that nodes share counts once. */
static void add_nodes(const struct cluster_status *status,
                      uint32_t disk_class,
                      struct arena *arena,
                      struct class_status *sum)
{
    const struct cluster_map *map = status->map;
    const uint64_t *disks =
        node_groups_find(status, GROUP_BY_FILESYSTEM, arena);
    bool *is_counted = ARENA_NEW(arena, bool, map->n_nodes);
    struct cluster_space space = {
        ARENA_NEW(arena, struct node_space, map->n_nodes), 0
    };

    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct node_status *node = &status->nodes[i];

        if (map->nodes[i].disk_class != disk_class) {
            continue;
        }
        sum->n_nodes++;
        sum->n_up += node->up;
        sum->used += node->used;
        if (map->nodes[i].is_dead || map->nodes[i].is_draining) {
            continue;
        }
        if (!is_counted[disks[i]]) {
            is_counted[disks[i]] = true;
            sum->total += node->total;
            sum->available += node->available;
        }
        space.nodes[space.n++] = (struct node_space){
            .node = node->id,
            .is_known = node->up,
            .filesystem = node->filesystem,
            .total = node->total,
            .available = node->available,
        };
    }
    if (sum->policy != 0) {
        const struct objio_policy coding = { .k = policy_k(sum->policy),
                                             .m = policy_m(sum->policy) };
        uint64_t total;

        cluster_space_sum(&space, &coding, &total, &sum->available_for_files);
    }
}

const char *class_status_name(uint32_t disk_class)
{
    return disk_class != DISK_CLASS_ANY ? disk_class_name(disk_class)
                                        : "unknown";
}

struct class_list class_status_list(const struct cluster_status *status)
{
    struct class_list list = { .n = 0 };
    struct arena arena = { 0 };

    for (uint32_t i = DISK_CLASSES; i-- > 0;) {
        struct class_status sum = {
            .name = class_status_name(i),
            .policy = find_costliest(status, i),
            .spill = status->map->classes[i].spill,
        };

        add_nodes(status, i, &arena, &sum);
        if (sum.n_nodes > 0 || sum.policy != 0) {
            sum.losable = host_tolerance_of_class(status, i);
            list.classes[list.n++] = sum;
        }
    }
    arena_close(&arena);
    return list;
}

/* A node that has just been added has no class yet. */
bool status_classes_are_several(const struct cluster_map *map)
{
    unsigned classes = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        classes |= 1u << map->nodes[i].disk_class;
    }
    return __builtin_popcount(classes & ~(1u << DISK_CLASS_ANY)) > 1;
}

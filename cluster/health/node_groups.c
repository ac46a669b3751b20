#include "cluster/health/node_groups.h"

#include <sys/param.h>

#include "common/rpc_address.h"
#include "common/sorted.h"

struct member {
    uint64_t key;
    uint64_t index;
};

DEFINE_ORDER(by_key, struct member, member, member->key, member->index);

/* A key that no zone has, nor in practice any hash. */
static uint64_t own_key(uint64_t index)
{
    return ~index;
}

/* Replace each key by the index of its first occurrence. */
static uint64_t *to_groups(uint64_t *keys, size_t n, struct arena *arena)
{
    struct member *members = ARENA_NEW(arena, struct member, n);

    for (size_t i = 0; i < n; i++) {
        members[i] = (struct member){ keys[i], i };
    }
    SORT(members, n, by_key);
    for (size_t i = 0, first = 0; i < n; i++) {
        first = members[i].key == members[first].key ? first : i;
        keys[members[i].index] = members[first].index;
    }
    return keys;
}

/* Group by what each node itself has, without regard to the others. */
static uint64_t *group_directly(const struct cluster_status *status,
                                enum node_grouping grouping,
                                struct arena *arena)
{
    uint64_t *keys = ARENA_NEW(arena, uint64_t, status->map->n_nodes);

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct node_status *node = &status->nodes[i];

        if (grouping == GROUP_BY_FILESYSTEM) {
            keys[i] = node->up ? node->filesystem : own_key(i);
        } else if (grouping == GROUP_BY_MACHINE) {
            keys[i] = node->machine != 0 ? node->machine : own_key(i);
        } else {
            keys[i] = rpc_address_host_key(status->map->nodes[i].address);
        }
    }
    return to_groups(keys, status->map->n_nodes, arena);
}

static uint64_t find_root(const uint64_t *groups, uint64_t index)
{
    while (groups[index] != index) {
        index = groups[index];
    }
    return index;
}

/* Join the spellings of a host, with their nodes that are down. */
static uint64_t *group_by_host(const struct cluster_status *status,
                               struct arena *arena)
{
    uint64_t *hosts = group_directly(status, GROUP_BY_HOST, arena);
    const uint64_t *machines = group_directly(status, GROUP_BY_MACHINE, arena);

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        uint64_t a = find_root(hosts, i);
        uint64_t b = find_root(hosts, machines[i]);

        hosts[MAX(a, b)] = MIN(a, b);
    }
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        hosts[i] = find_root(hosts, i);
    }
    return hosts;
}

static uint64_t *group_by_zone(const struct cluster_status *status,
                               struct arena *arena)
{
    const struct cluster_map *map = status->map;
    uint64_t *keys = group_by_host(status, arena);
    uint32_t *host_zones = ARENA_NEW(arena, uint32_t, map->n_nodes);

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (host_zones[keys[i]] == 0) {
            host_zones[keys[i]] = map->nodes[i].zone;
        }
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        uint32_t zone =
            map->nodes[i].zone != 0 ? map->nodes[i].zone : host_zones[keys[i]];

        keys[i] = zone != 0 ? zone : own_key(keys[i]);
    }
    return to_groups(keys, map->n_nodes, arena);
}

uint64_t *node_groups_find(const struct cluster_status *status,
                           enum node_grouping grouping,
                           struct arena *arena)
{
    if (grouping == GROUP_BY_ZONE) {
        return group_by_zone(status, arena);
    }
    return grouping == GROUP_BY_HOST ? group_by_host(status, arena)
                                     : group_directly(status, grouping, arena);
}

bool node_groups_has_zones(const struct cluster_map *map)
{
    for (size_t i = 0; i < map->n_nodes; i++) {
        if (map->nodes[i].zone != 0) {
            return true;
        }
    }
    return false;
}

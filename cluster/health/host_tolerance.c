#include "cluster/health/host_tolerance.h"

#include <limits.h>

#include "cluster/health/health.h"
#include "cluster/health/key_status.h"
#include "cluster/health/node_groups.h"
#include "cluster/map/failure_domain.h"
#include "cluster/map/write_needs.h"
#include "common/object/policy.h"
#include "common/sorted.h"

/* The hosts of the nodes, and scratch space for counting by host. */
struct hosts {
    const struct cluster_status *status; /* borrowed */
    const uint64_t *keys; /* borrowed: by index of the node in the map */
    uint64_t *holders;    /* borrowed: the host of each piece at hand */
    size_t n_holders;
    /* Borrowed, by id: 1 + the index of a node whose blocks count; or 0. */
    uint16_t *intact;
    unsigned classes; /* a bit for each class of disks whose nodes may fail */
};

static int min(int a, int b)
{
    return a < b ? a : b;
}

static size_t node_index(const struct cluster_map *map, uint32_t id)
{
    return (size_t)(cluster_map_node(map, id) - map->nodes);
}

static void add_holder(struct hosts *hosts, size_t index)
{
    if ((hosts->classes & 1u << hosts->status->map->nodes[index].disk_class) !=
        0) {
        hosts->holders[hosts->n_holders++] = hosts->keys[index];
    }
}

/* Replace the pieces at hand by the number that each host has, in ascending
 * order. Returns the number of hosts, and empties the list. */
static size_t count_by_host(struct hosts *hosts)
{
    size_t n_hosts = 0;

    SORT(hosts->holders, hosts->n_holders, by_u64);
    for (size_t i = 1, first = 0; i <= hosts->n_holders; i++) {
        if (i == hosts->n_holders ||
            hosts->holders[i] != hosts->holders[first]) {
            hosts->holders[n_hosts++] = i - first;
            first = i;
        }
    }
    SORT(hosts->holders, n_hosts, by_u64);
    hosts->n_holders = 0;
    return n_hosts;
}

/* How many hosts may fail in the worst order if at most `n_redundant` of the
 * pieces at hand may be lost; INT_MAX: all. Empties the list of pieces. */
static int count_losable(struct hosts *hosts, int n_redundant)
{
    size_t n_hosts = count_by_host(hosts);
    int n = 0;

    while (n_hosts > 0 &&
           (n_redundant -= (int)hosts->holders[--n_hosts]) >= 0) {
        n++;
    }
    return n_redundant >= 0 ? INT_MAX : n;
}

/* A lower bound of count_losable() that is quick for the blocks of a stripe. */
static int bound_losable(const struct hosts *hosts, int n_redundant)
{
    int most = 1;

    for (size_t i = 0; i < hosts->n_holders; i++) {
        int count = 1;

        for (size_t j = 0; j < i; j++) {
            count += hosts->holders[j] == hosts->holders[i];
        }
        most = count > most ? count : most;
    }
    return (int)hosts->n_holders <= n_redundant ? INT_MAX : n_redundant / most;
}

static void add_nodes_up(struct hosts *hosts)
{
    for (size_t i = 0; i < hosts->status->map->n_nodes; i++) {
        if (hosts->status->nodes[i].up) {
            add_holder(hosts, i);
        }
    }
}

/* The bound that holds wherever the pieces are: `n_nodes` nodes may fail. */
static int losable_by_nodes(struct hosts *hosts, int n_nodes)
{
    add_nodes_up(hosts);
    return count_losable(hosts, n_nodes);
}

/* For objects of one policy whose blocks are all on their assigned nodes.
 * `*margin` is lowered to the blocks that any stripe may still lose. */
static int losable_by_policy(struct hosts *hosts, uint32_t policy, int *margin)
{
    const struct placement *placement =
        placement_of_class(hosts->status->map->placement, policy_class(policy));
    const uint32_t *list = placement_table(placement);
    uint32_t width = placement_width(placement);
    uint32_t n_blocks = policy_k(policy) + policy_m(policy);
    int n = INT_MAX;

    for (uint32_t row = 0; row < placement_n_partitions(placement);
         row++, list += width) {
        int n_redundant = -(int)policy_k(policy);

        for (uint32_t i = 0; i < n_blocks && i < width; i++) {
            if (hosts->intact[list[i]] != 0) {
                add_holder(hosts, hosts->intact[list[i]] - 1u);
                n_redundant++;
            }
        }
        *margin = min(*margin, n_redundant);
        if (bound_losable(hosts, n_redundant) < n) {
            n = min(n, count_losable(hosts, n_redundant));
        }
        hosts->n_holders = 0;
    }
    return n;
}

static int losable_by_blocks(struct hosts *hosts)
{
    const struct repair_status *repair = &hosts->status->repair;
    const struct policy_list used = status_list_policies(hosts->status);
    int margin = INT_MAX;
    int n = INT_MAX;

    for (size_t i = 0; i < used.n; i++) {
        n = min(n, losable_by_policy(hosts, used.policies[i], &margin));
    }
    /* The table describes the blocks only if none is missing or misplaced. */
    if (repair->n_objects > 0 || repair->n_unchecked_shards > 0 ||
        repair->margin < margin) {
        n = losable_by_nodes(hosts,
                             min(margin, health_count_losable_blocks(repair)));
    }
    return n;
}

static int losable_by_shard(struct hosts *hosts,
                            const struct shard_status *shard)
{
    int n_redundant = health_count_losable_replicas(shard);

    /* Replicas that the map no longer lists may still be voters. */
    if (shard->leader != nullptr &&
        shard->leader->n_members > shard->n_replicas) {
        return losable_by_nodes(hosts, n_redundant);
    }
    for (size_t i = 0; i < shard->n_replicas; i++) {
        if (shard->replicas[i].up) {
            add_holder(hosts,
                       node_index(hosts->status->map, shard->replicas[i].node));
        }
    }
    return count_losable(hosts, n_redundant);
}

static int losable_by_key(struct hosts *hosts, size_t key_index)
{
    const struct cluster_status *status = hosts->status;
    int n_copies = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        if (key_status_of(&status->nodes[i], key_index) == KEY_PRESENT) {
            n_copies++;
            add_holder(hosts, i);
        }
    }
    return count_losable(hosts, n_copies - 1);
}

static size_t count_hosts(struct hosts *hosts)
{
    const struct cluster_map *map = hosts->status->map;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (!map->nodes[i].is_dead &&
            (map->nodes[i].incarnation != 0 || hosts->status->nodes[i].up)) {
            add_holder(hosts, i);
        }
    }
    return count_by_host(hosts);
}

/* `n_nodes` limits the result to failures of at most that many nodes. */
static int losable(struct hosts *hosts, int n_nodes)
{
    const struct cluster_status *status = hosts->status;
    int n = losable_by_blocks(hosts);

    /* A weakness of one class need not concern another. */
    if (hosts->classes == UINT_MAX) {
        n = min(n, status->n_losable);
    }
    for (size_t i = 0; i < status->n_shards; i++) {
        n = min(n, losable_by_shard(hosts, &status->shards[i]));
    }
    if (status->keys.n_lacking + status->keys.n_unchecked > 0) {
        for (size_t i = 0; i < status->map->n_keys; i++) {
            n = min(n, losable_by_key(hosts, i));
        }
    }
    n = min(n, losable_by_nodes(hosts, n_nodes));
    add_nodes_up(hosts);
    n = min(n, (int)count_by_host(hosts));
    return n > 0 ? n : 0;
}

static struct hosts list_hosts(const struct cluster_status *status,
                               unsigned classes,
                               struct arena *arena)
{
    const struct cluster_map *map = status->map;
    const struct hosts hosts = {
        .status = status,
        .keys = node_groups_find(status, GROUP_BY_HOST, arena),
        .holders = ARENA_NEW(arena, uint64_t, map->n_nodes),
        .intact =
            ARENA_NEW(arena, uint16_t, map->nodes[map->n_nodes - 1].id + 1),
        .classes = classes,
    };

    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct node_status *node = &status->nodes[i];

        if (node->up && !node->is_new && !node->is_unverified &&
            !node->has_damage) {
            hosts.intact[map->nodes[i].id] = (uint16_t)(i + 1);
        }
    }
    return hosts;
}

struct class_tolerance host_tolerance_of_class(
    const struct cluster_status *status,
    uint32_t disk_class)
{
    struct arena arena = { 0 };
    struct hosts hosts = list_hosts(status, 1u << disk_class, &arena);
    struct class_tolerance tolerance = { .n_hosts = losable(&hosts, INT_MAX) };
    uint64_t *own = ARENA_NEW(&arena, uint64_t, status->map->n_nodes);

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        own[i] = i;
    }
    hosts.keys = own;
    tolerance.n_nodes = losable(&hosts, INT_MAX);
    arena_close(&arena);
    return tolerance;
}

static struct host_tolerance assess(const struct cluster_status *status,
                                    int n_nodes)
{
    struct arena arena = { 0 };
    struct hosts hosts = list_hosts(status, UINT_MAX, &arena);
    struct host_tolerance tolerance = { 0 };

    tolerance.n_hosts = count_hosts(&hosts);
    tolerance.n_losable = losable(&hosts, n_nodes);
    if (node_groups_has_zones(status->map)) {
        hosts.keys = node_groups_find(status, GROUP_BY_ZONE, &arena);
        tolerance.n_zones = count_hosts(&hosts);
        tolerance.n_losable_zones = losable(&hosts, n_nodes);
    }
    arena_close(&arena);
    return tolerance;
}

struct host_tolerance host_tolerance_get(const struct cluster_status *status)
{
    return assess(status, INT_MAX);
}

struct host_tolerance host_tolerance_get_writable(
    const struct cluster_status *status)
{
    int n_up = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        n_up += status->nodes[i].up;
    }
    return assess(status, n_up - (int)write_needs_nodes(status->map, 0));
}

bool host_tolerance_needs_spread(const struct cluster_map *map)
{
    /* Version 1 is cluster.conf; blocks are placed when the cluster forms. */
    Gabion__ClusterMap *message =
        map->version > 1 ? cluster_map_encode(map) : nullptr;
    bool needs_spread;

    if (message == nullptr) {
        return false;
    }
    needs_spread = !failure_domain_is_spread(message);
    gabion__cluster_map__free_unpacked(message, nullptr);
    return needs_spread;
}

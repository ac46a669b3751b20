#include "cluster/health/host_tolerance.h"

#include <limits.h>

#include "cluster/health/health.h"
#include "cluster/health/key_status.h"
#include "cluster/health/node_groups.h"
#include "cluster/map/failure_domain.h"
#include "cluster/map/pair.h"
#include "common/sorted.h"

/* The hosts of the nodes, and scratch space for counting by host. */
struct hosts {
    const struct cluster_status *status; /* borrowed */
    const uint64_t *keys; /* borrowed: by index of the node in the map */
    uint64_t *holders;    /* borrowed: the host of each piece at hand */
    size_t n_holders;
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
    hosts->holders[hosts->n_holders++] = hosts->keys[index];
}

/* How many hosts may fail in the worst order if at most `n_redundant` of the
 * pieces at hand may be lost. Empties the list of pieces. */
static int count_losable(struct hosts *hosts, int n_redundant)
{
    uint64_t *counts = hosts->holders; /* of each host's pieces */
    size_t n_hosts = 0;
    int n = 0;

    SORT(hosts->holders, hosts->n_holders, by_u64);
    for (size_t i = 1, first = 0; i <= hosts->n_holders; i++) {
        if (i == hosts->n_holders ||
            hosts->holders[i] != hosts->holders[first]) {
            counts[n_hosts++] = i - first;
            first = i;
        }
    }
    SORT(counts, n_hosts, by_u64);
    while (n_hosts > 0 && (n_redundant -= (int)counts[--n_hosts]) >= 0) {
        n++;
    }
    hosts->n_holders = 0;
    return n;
}

/* The bound that holds wherever the pieces are: `n_nodes` nodes may fail. */
static int losable_by_nodes(struct hosts *hosts, int n_nodes)
{
    for (size_t i = 0; i < hosts->status->map->n_nodes; i++) {
        if (hosts->status->nodes[i].up) {
            add_holder(hosts, i);
        }
    }
    return count_losable(hosts, n_nodes);
}

/* For objects of one policy whose blocks are all on their assigned nodes.
 * `*margin` is lowered to the blocks that any stripe may still lose. */
static int losable_by_policy(struct hosts *hosts,
                             uint32_t k,
                             uint32_t m,
                             int *margin)
{
    const struct cluster_map *map = hosts->status->map;
    const uint32_t *list = placement_table(map->placement);
    uint32_t width = placement_width(map->placement);
    int n = INT_MAX;

    for (uint32_t row = 0; row < placement_n_partitions(map->placement);
         row++, list += width) {
        int n_redundant;

        for (uint32_t i = 0; i < k + m && i < width; i++) {
            size_t index = node_index(map, list[i]);
            const struct node_status *node = &hosts->status->nodes[index];

            if (node->up && !node->is_new && !node->is_unverified &&
                !node->has_damage) {
                add_holder(hosts, index);
            }
        }
        n_redundant = (int)hosts->n_holders - (int)k;
        *margin = min(*margin, n_redundant);
        n = min(n, count_losable(hosts, n_redundant));
    }
    return n;
}

static bool is_policy_used(const struct cluster_status *status,
                           uint32_t k,
                           uint32_t m)
{
    bool is_used = status->map->policy.k == k && status->map->policy.m == m;

    for (size_t i = 0; i < status->n_shards && !is_used; i++) {
        const struct replica_status *leader = status->shards[i].leader;

        is_used = leader != NULL && (leader->policies[k] & 1u << m) != 0;
    }
    return is_used;
}

static int losable_by_blocks(struct hosts *hosts)
{
    const struct repair_status *repair = &hosts->status->repair;
    int margin = INT_MAX;
    int n = INT_MAX;

    for (uint32_t k = 1; k <= EC_K_MAX; k++) {
        for (uint32_t m = 0; m <= EC_M_MAX; m++) {
            if (is_policy_used(hosts->status, k, m)) {
                n = min(n, losable_by_policy(hosts, k, m, &margin));
            }
        }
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
    if (shard->leader != NULL && shard->leader->n_members > shard->n_replicas) {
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

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        if (key_status_of(&status->nodes[i], key_index) == KEY_PRESENT) {
            add_holder(hosts, i);
        }
    }
    return count_losable(hosts, (int)hosts->n_holders - 1);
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
    return (size_t)count_losable(hosts, INT_MAX);
}

/* `n_nodes` limits the result to failures of at most that many nodes. */
static int losable(struct hosts *hosts, int n_nodes)
{
    const struct cluster_status *status = hosts->status;
    int n = min(status->n_losable, losable_by_blocks(hosts));

    for (size_t i = 0; i < status->n_shards; i++) {
        n = min(n, losable_by_shard(hosts, &status->shards[i]));
    }
    if (status->keys.n_lacking + status->keys.n_unchecked > 0) {
        for (size_t i = 0; i < status->map->n_keys; i++) {
            n = min(n, losable_by_key(hosts, i));
        }
    }
    n = min(n, losable_by_nodes(hosts, n_nodes));
    return n > 0 ? n : 0;
}

static struct host_tolerance assess(const struct cluster_status *status,
                                    int n_nodes)
{
    struct arena arena = { 0 };
    struct hosts hosts = {
        .status = status,
        .keys = node_groups_find(status, GROUP_BY_HOST, &arena),
        .holders = ARENA_NEW(&arena, uint64_t, status->map->n_nodes),
    };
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
    return assess(status, n_up - (int)pair_min_write(status->map));
}

bool host_tolerance_needs_spread(const struct cluster_map *map)
{
    /* Version 1 is cluster.conf; blocks are placed when the cluster forms. */
    Gabion__ClusterMap *message =
        map->version > 1 ? cluster_map_encode(map) : NULL;
    bool needs_spread;

    if (message == NULL) {
        return false;
    }
    needs_spread = !failure_domain_is_spread(message);
    gabion__cluster_map__free_unpacked(message, NULL);
    return needs_spread;
}

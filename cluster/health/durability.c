#include "cluster/health/durability.h"

#include <assert.h>
#include <math.h>
#include <sys/param.h>

#include "cluster/health/node_groups.h"
#include "common/object/policy.h"
#include "common/sorted.h"

/* Smaller rebuilds show no rate. */
constexpr uint64_t MEASURED_BYTES_MIN = UINT64_C(64) << 20;

/* Caches speed up a small rebuild. A rate above the guess therefore counts only
 * after this part of a disk, or after PROVEN_BYTES. */
constexpr unsigned PROVEN_PART = 10;
constexpr uint64_t PROVEN_BYTES = UINT64_C(256) << 30;

/* A shard is taken to have this much for each inode and object, and room to
 * grow to SHARD_BYTES_MIN. */
constexpr double ROW_BYTES = 1024.0;
constexpr double SHARD_BYTES_MIN = 10e9;

/* ---------------------------------------------------------------- the basis */

struct durability_basis durability_plan(struct pool_disk *disks, size_t n)
{
    return (struct durability_basis){
        .disks = disks,
        .pool = disk_pool_describe(disks, n),
        .assumed = loss_model_assume(nullptr),
        .n_shards = 1,
        .n_replicas_on_disk = 1,
        .shard_bytes = SHARD_BYTES_MIN,
    };
}

static bool is_usable(const struct cluster_status *status, size_t i)
{
    const struct cluster_node *node = &status->map->nodes[i];

    return !node->is_dead && !node->is_draining &&
           (node->incarnation != 0 || status->nodes[i].up);
}

DEFINE_ORDER(by_filesystem, struct pool_disk, disk, disk->filesystem);

/* The filesystem of each node's data, or of its metadata. A node that is down
 * reports none. If any others share one, it is taken to use the most shared one
 * of its host. */
static uint64_t *find_filesystems(const struct cluster_status *status,
                                  bool of_metadata,
                                  struct arena *arena)
{
    size_t n = status->map->n_nodes;
    const uint64_t *hosts = node_groups_find(status, GROUP_BY_HOST, arena);
    uint64_t *found = ARENA_NEW(arena, uint64_t, n);
    struct pool_disk *sorted = ARENA_NEW(arena, struct pool_disk, n);
    uint64_t *most_shared = ARENA_NEW(arena, uint64_t, n); /* by host */
    size_t *n_users = ARENA_NEW(arena, size_t, n);         /* of most_shared */
    bool is_any_shared = false;

    for (size_t i = 0; i < n; i++) {
        const struct node_status *node = &status->nodes[i];

        found[i] = of_metadata ? node->metadata_filesystem : node->filesystem;
        sorted[i] =
            (struct pool_disk){ .host = hosts[i], .filesystem = found[i] };
        most_shared[i] = UINT64_MAX - i; /* if the whole host is down */
    }
    SORT(sorted, n, by_filesystem);
    for (size_t i = 0, first = 0; i < n; i++) {
        const struct pool_disk *disk = &sorted[i];

        first = disk->filesystem == sorted[first].filesystem ? first : i;
        if (disk->filesystem != 0 && i - first >= n_users[disk->host]) {
            most_shared[disk->host] = disk->filesystem;
            n_users[disk->host] = i - first + 1;
            is_any_shared |= i > first;
        }
    }
    for (size_t i = 0; i < n && is_any_shared; i++) {
        found[i] = status->nodes[i].up ? found[i] : most_shared[hosts[i]];
    }
    return found;
}

/* A disk that reports no size has the mean one, or more if its weight was
 * derived from a larger size. */
static size_t list_disks(const struct cluster_status *status,
                         const bool *is_member,
                         struct arena *arena,
                         struct pool_disk *ret_disks)
{
    const struct cluster_map *map = status->map;
    const uint64_t *zones = node_groups_find(status, GROUP_BY_ZONE, arena);
    const uint64_t *hosts = node_groups_find(status, GROUP_BY_HOST, arena);
    const uint64_t *filesystems = find_filesystems(status, false, arena);
    double known_bytes = 0;
    double known_weight = 0;
    size_t n_known = 0;
    size_t n = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (is_member[i] && status->nodes[i].total > 0) {
            known_bytes += (double)status->nodes[i].total;
            known_weight += map->nodes[i].weight;
            n_known++;
        }
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];
        double bytes = (double)status->nodes[i].total;

        if (status->nodes[i].total == 0 && n_known > 0) {
            bool shows_size =
                known_weight > 0 &&
                node->weight_source == GABION__WEIGHT_SOURCE__WEIGHT_MEASURED;

            bytes = known_bytes *
                    fmax(1 / (double)n_known,
                         shows_size ? node->weight / known_weight : 0);
        }
        if (is_member[i]) {
            ret_disks[n++] =
                (struct pool_disk){ zones[i], hosts[i], filesystems[i],
                                    (uint64_t)fmin(bytes, (double)INT64_MAX) };
        }
    }
    return n;
}

/* The slowest class of the members decides, even if it is not measured. */
static void measure_rate(const struct cluster_status *status,
                         const bool *is_member,
                         struct durability_basis *basis)
{
    struct {
        bool has_members;
        uint64_t bytes, ms;
    } sums[DISK_CLASSES] = { 0 };
    double guess = basis->assumed.bytes_per_s;
    double slowest = INFINITY;
    uint64_t proven_bytes =
        MIN(basis->pool.largest_bytes / PROVEN_PART, PROVEN_BYTES);

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const Gabion__NodeStatsReply *reply = status->nodes[i].reply;
        uint32_t disk_class = status->map->nodes[i].disk_class;

        sums[disk_class].has_members |= is_member[i];
        if (is_member[i] && reply != nullptr) {
            sums[disk_class].bytes += reply->rebuild_bytes;
            sums[disk_class].ms += reply->rebuild_ms;
        }
    }
    for (size_t i = 0; i < DISK_CLASSES; i++) {
        bool has_rate = sums[i].bytes >= MEASURED_BYTES_MIN && sums[i].ms > 0;
        double rate = has_rate
                          ? (double)sums[i].bytes * 1000 / (double)sums[i].ms
                          : guess;
        bool counts =
            has_rate && (rate <= guess || sums[i].bytes >= proven_bytes);

        rate = counts ? rate : guess;
        if (sums[i].has_members && rate < slowest) {
            basis->assumed.bytes_per_s = slowest = rate;
            basis->measured_bytes = has_rate ? sums[i].bytes : 0;
            basis->is_measured = counts;
        }
    }
}

static void add_shard(const struct cluster_status *status,
                      const struct shard_status *shard,
                      const uint64_t *filesystems,
                      struct durability_basis *basis)
{
    const struct replica_status *newest = status_newest_replica(shard);
    uint64_t disks[REPLICAS_MAX];
    uint32_t n_shared = 0;

    for (size_t i = 0; i < shard->n_replicas; i++) {
        const struct node_status *node =
            status_node(status, shard->replicas[i].node);
        const struct cluster_node *listed =
            cluster_map_node(status->map, shard->replicas[i].node);
        uint32_t n_on_disk = 1;

        disks[i] =
            listed != nullptr ? filesystems[listed - status->map->nodes] : 0;
        basis->has_metadata_disks |=
            node->metadata_filesystem != 0 &&
            node->metadata_filesystem != node->filesystem;
        for (size_t j = 0; j < i; j++) {
            n_on_disk += disks[i] != 0 && disks[j] == disks[i];
        }
        n_shared += n_on_disk > 1;
        basis->n_replicas_on_disk = MAX(basis->n_replicas_on_disk, n_on_disk);
    }
    basis->n_replicas = MIN(basis->n_replicas, (uint32_t)shard->n_replicas);
    basis->n_shared_replicas = MAX(basis->n_shared_replicas, n_shared);
    basis->shard_bytes =
        fmax(basis->shard_bytes,
             (double)(newest->n_inodes + newest->n_objects) * ROW_BYTES);
}

struct durability_basis durability_survey(const struct cluster_status *status,
                                          uint32_t disk_class,
                                          struct arena *arena)
{
    const struct cluster_map *map = status->map;
    struct pool_disk *disks = ARENA_NEW(arena, struct pool_disk, map->n_nodes);
    bool *is_member = ARENA_NEW(arena, bool, map->n_nodes);
    const uint64_t *metadata_disks = find_filesystems(status, true, arena);
    struct durability_basis basis;
    uint32_t n_usable = 0;
    uint32_t n_down = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        n_usable += is_usable(status, i);
        is_member[i] =
            is_usable(status, i) && (disk_class == DISK_CLASS_ANY ||
                                     map->nodes[i].disk_class == disk_class);
        n_down += is_member[i] && !status->nodes[i].up;
    }
    basis = durability_plan(disks, list_disks(status, is_member, arena, disks));
    basis.assumed = loss_model_assume(map);
    measure_rate(status, is_member, &basis);
    basis.n_lists =
        placement_n_partitions(placement_of_class(map->placement, disk_class));
    basis.n_other_nodes = n_usable - basis.pool.n_disks;
    basis.n_down = n_down;
    basis.n_shards = (uint32_t)status->n_shards;
    basis.n_replicas = MAX(n_usable, 1);
    for (size_t i = 0; i < status->n_shards; i++) {
        add_shard(status, &status->shards[i], metadata_disks, &basis);
    }
    return basis;
}

void durability_override(struct durability_basis *basis,
                         const struct loss_assumptions *given)
{
    struct loss_assumptions *assumed = &basis->assumed;

    if (given->bytes_per_s >= 0) {
        basis->measured_bytes = 0;
        basis->is_measured = false;
    }
#define OVERRIDE(member) \
    (assumed->member = given->member >= 0 ? given->member : assumed->member)
    OVERRIDE(loss_percent);
    OVERRIDE(rot);
    OVERRIDE(bytes_per_s);
    OVERRIDE(repair_limit);
    OVERRIDE(replace_s);
    OVERRIDE(dead_after_s);
    OVERRIDE(scrub_s);
#undef OVERRIDE
}

/* ------------------------------------------------------------- one estimate */

/* A domain that has a block of every stripe also gets the rebuilt ones. */
static struct loss_model model_nodes(const struct durability_basis *basis,
                                     uint32_t k,
                                     uint32_t m)
{
    const struct disk_pool *pool = &basis->pool;
    bool stays = pool->n_domains <= k + m && pool->in_domain_min > 0;

    return (struct loss_model){
        .assumed = basis->assumed,
        .n_nodes = pool->n_disks,
        .k = k,
        .m = m,
        .n_lists = basis->n_lists > 0
                       ? basis->n_lists
                       : placement_shape_for(pool->n_disks, k + m).n_partitions,
        .n_receivers = stays ? pool->in_domain_min - 1 : 0,
        .node_bytes = (double)pool->largest_bytes,
    };
}

/* Take each filesystem for a node, which has as many blocks of a stripe as the
 * worst one can have. */
static struct loss_model model_filesystems(const struct disk_pool *pool,
                                           struct loss_model model)
{
    uint32_t n = model.k + model.m;
    uint32_t n_together = MAX(MIN(pool->on_filesystem, pool->spread[n].on_host),
                              howmany(n, pool->n_filesystems));

    assert(n_together > 0);
    model.n_nodes = pool->n_filesystems;
    model.m /= n_together;
    model.k = MIN(n, model.n_nodes) - model.m;
    return model;
}

/* The rate at which a shard loses all its `n` disks, of `n_candidates`. It adds
 * nothing if those include all disks of the blocks. */
static double shard_rate(const struct durability_basis *basis,
                         const struct loss_model *blocks,
                         uint32_t n_candidates,
                         uint32_t n)
{
    bool is_counted = !basis->has_metadata_disks &&
                      (n == 1 ? blocks->n_nodes == 1
                              : blocks->n_nodes + basis->n_other_nodes <= n);

    return is_counted ? 0
                      : loss_model_shard_rate(&basis->assumed, n_candidates, n,
                                              n, basis->shard_bytes);
}

uint32_t durability_majority_disks(const struct durability_basis *basis)
{
    return howmany(basis->n_replicas / 2 + 1, basis->n_replicas_on_disk);
}

/* The rate at which a shard on `n` disks loses its last changes, and no more.
 */
static double rollback_rate(const struct durability_basis *basis,
                            uint32_t n,
                            uint32_t n_majority)
{
    return n_majority < n
               ? loss_model_burst_rate(&basis->assumed, n, n_majority)
               : 0;
}

struct durability durability_estimate(const struct durability_basis *basis,
                                      uint32_t policy)
{
    const struct disk_pool *pool = &basis->pool;
    uint32_t k = policy_k(policy);
    uint32_t n_nodes = pool->n_disks + basis->n_other_nodes;
    uint32_t n = basis->n_replicas;
    uint32_t n_apart = n - MIN(basis->n_shared_replicas, n - 1);
    struct durability result = { .policy = policy };
    struct loss_model model;
    /* The part of its first year in which an object is among the last changes.
     */
    const double recent = LOSS_LAG_S / LOSS_YEAR_S;
    double metadata;
    double rollback;

    assert(k > 0 && n > 0);
    if (pool->n_disks < k) {
        return result;
    }
    model = model_nodes(basis, k, MIN(policy_m(policy), pool->n_disks - k));
    result.separate_nines = loss_model_nines(
        loss_model_object_rate(&model) + shard_rate(basis, &model, n_nodes, n) +
        rollback_rate(basis, n, n / 2 + 1) * recent);
    model = model_filesystems(pool, model);
    /* Replicas that share filesystems have no spare one. */
    metadata =
        shard_rate(basis, &model, n_apart < n ? n_apart : n_nodes, n_apart);
    rollback = rollback_rate(basis, n_apart, durability_majority_disks(basis));
    result.nines = loss_model_nines(loss_model_object_rate(&model) + metadata +
                                    rollback * recent);
    result.any_nines = loss_model_nines(
        loss_model_any_rate(&model) +
        (metadata + rollback) *
            (n_apart == n && n < n_nodes ? basis->n_shards : 1));
    return result;
}

double durability_of_quorum(const struct durability_basis *basis)
{
    return loss_model_nines(loss_model_shard_rate(
        &basis->assumed, basis->pool.n_disks + basis->n_other_nodes,
        basis->n_replicas, (basis->n_replicas + 1) / 2, basis->shard_bytes));
}

/* ------------------------------------------------------------- all policies */

struct durability_list durability_list(const struct cluster_status *status,
                                       const struct loss_assumptions *given,
                                       struct arena *arena)
{
    const struct policy_list used = status_list_policies(status);
    struct durability_basis *bases =
        ARENA_NEW(arena, struct durability_basis, DISK_CLASSES);
    struct durability_list list = { .rows = ARENA_NEW(
                                        arena, struct durability_row, used.n) };

    for (; list.n < used.n; list.n++) {
        uint32_t policy = used.policies[list.n];
        struct durability_basis *basis = &bases[policy_class(policy)];
        struct durability_row *row = &list.rows[list.n];

        if (basis->disks == nullptr) {
            *basis = durability_survey(status, policy_class(policy), arena);
            if (given != nullptr) {
                durability_override(basis, given);
            }
        }
        /* A class that has no node up has its blocks rebuilt on the others. */
        basis = basis->pool.largest_bytes > 0 ? basis : &bases[DISK_CLASS_ANY];
        if (basis->pool.largest_bytes == 0) {
            return (struct durability_list){ 0 };
        }
        *row = (struct durability_row){ durability_estimate(basis, policy),
                                        basis };
        if (list.n == 0 || row->estimate.nines < list.weakest->estimate.nines) {
            list.weakest = row;
        }
    }
    return list;
}

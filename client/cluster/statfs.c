#include "client/cluster/statfs.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/map/write_needs.h"
#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/object/policy.h"
#include "common/sorted.h"
#include "common/thread/lock_guard.h"

constexpr unsigned FRAGMENT = 4096;
constexpr int FRESH_MS = 1000;

/* A credit lasts longer by this many times the duration of its query, so that
 * an unresponsive node delays few calls. */
constexpr int CREDIT_QUERIES = 30;

/* A range of at most this share of a credit can use it for this much longer.
 * Programs that allocate each small file would otherwise query all nodes every
 * second. */
constexpr unsigned SMALL_SHARE = 1024;
constexpr int SMALL_MS = 30000;

/* Deferred reservations take at most these shares of the room: each of them,
 * and all within the time after which the nodes know them. */
constexpr unsigned DEFERRED_SHARE = 256;
constexpr unsigned ALL_DEFERRED_SHARE = 8;
constexpr int DEFERRED_MS = 3000;

/* The number of free inodes that statfs(2) reports. */
constexpr uint64_t INODES_FREE = UINT64_C(1) << 40;

void statfs_cache_init(struct statfs_cache *cache,
                       struct rpc_client *rpc,
                       struct map_watch *watch,
                       struct meta_client *meta)
{
    *cache = (struct statfs_cache){ .rpc = rpc,
                                    .watch = watch,
                                    .meta = meta,
                                    .lock = PTHREAD_MUTEX_INITIALIZER,
                                    .renewed = PTHREAD_COND_INITIALIZER };
}

void statfs_cache_close(struct statfs_cache *cache)
{
    cluster_space_clear(&cache->space);
}

/* Copy the figures of a class, or of DISK_CLASS_ANY. Errors: -ENOMEM */
static int copy_space(const struct cluster_space *space,
                      const struct cluster_map *map,
                      uint32_t disk_class,
                      struct cluster_space *ret_copy)
{
    ret_copy->n = 0;
    ret_copy->nodes = calloc(space->n + 1, sizeof *space->nodes);
    if (ret_copy->nodes == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < space->n; i++) {
        const struct cluster_node *node =
            cluster_map_node(map, space->nodes[i].node);

        if (node != nullptr &&
            (disk_class == DISK_CLASS_ANY || node->disk_class == disk_class)) {
            ret_copy->nodes[ret_copy->n++] = space->nodes[i];
        }
    }
    return 0;
}

static int query_nodes(struct statfs_cache *cache,
                       const struct cluster_map *map,
                       struct cluster_space *space,
                       struct statvfs *ret_stat)
{
    uint64_t total;
    uint64_t available;
    uint64_t n_inodes;
    int rc = cluster_space_query(cache->rpc, map, space);

    if (rc != 0) {
        return rc;
    }
    cluster_space_sum(space, &map->policy, &total, &available);
    if (meta_client_count_inodes(cache->meta, &n_inodes) != 0) {
        log_debug("inode count is incomplete, a metadata shard did not reply");
    }
    *ret_stat = (struct statvfs){ .f_bsize = FRAGMENT,
                                  .f_frsize = FRAGMENT,
                                  .f_blocks = total / FRAGMENT,
                                  .f_bfree = available / FRAGMENT,
                                  .f_bavail = available / FRAGMENT,
                                  .f_files = INODES_FREE + n_inodes,
                                  .f_ffree = INODES_FREE,
                                  .f_favail = INODES_FREE,
                                  .f_namemax = NAME_LENGTH_MAX };
    return 0;
}

/* Called and returns with the lock held. */
static void renew_locked(struct statfs_cache *cache)
{
    struct cluster_map *map = map_watch_newest(cache->watch);
    struct statvfs stat;
    struct cluster_space space;
    int rc = copy_space(&cache->space, map, DISK_CLASS_ANY, &space);

    cache->is_renewing = true;
    cache->queried_ms = clock_mono_ms();
    (void)pthread_mutex_unlock(&cache->lock);
    rc = rc != 0 ? rc : query_nodes(cache, map, &space, &stat);
    cluster_map_unref(map);
    (void)pthread_mutex_lock(&cache->lock);
    cache->is_renewing = false;
    cache->rc = rc;
    if (rc == 0) {
        cache->stat = stat;
        cache->has_stat = true;
        cache->policy = 0;
        cluster_space_clear(&cache->space);
        cache->space = space;
    } else {
        cluster_space_clear(&space);
    }
    (void)pthread_cond_broadcast(&cache->renewed);
}

struct room {
    uint64_t total, available;
};

/* A class that has lost nodes still takes writes, so its stripes then count
 * with the blocks that its remaining nodes get. Errors: -ENOMEM */
static int sum_tier_locked(struct statfs_cache *cache,
                           uint32_t tier,
                           struct room *ret_room)
{
    struct cluster_map *map = map_watch_newest(cache->watch);
    struct cluster_space space;
    int rc = copy_space(&cache->space, map, policy_class(tier), &space);

    *ret_room = (struct room){ 0 };
    if (rc == 0 && space.n >= policy_k(tier)) {
        struct objio_policy coding = { .k = policy_k(tier) };

        coding.m = MIN(policy_m(tier), (uint32_t)space.n - coding.k);
        cluster_space_sum(&space, &coding, &ret_room->total,
                          &ret_room->available);
    }
    cluster_space_clear(&space);
    cluster_map_unref(map);
    return rc;
}

/* A full hot tier spills, so the tiers add up unless they share disks. */
static bool has_separate_tiers(uint32_t policy)
{
    uint32_t hot_class = policy_class(policy);
    uint32_t cold_class = policy_class(policy_cold(policy));

    return hot_class != cold_class && hot_class != DISK_CLASS_ANY &&
           cold_class != DISK_CLASS_ANY;
}

static int sum_policy_locked(struct statfs_cache *cache, uint32_t policy)
{
    struct room hot = { 0 };
    struct room cold;
    int rc = sum_tier_locked(cache, policy_cold(policy), &cold);

    if (rc == 0 && has_separate_tiers(policy)) {
        rc = sum_tier_locked(cache, policy, &hot);
    }
    if (rc == 0) {
        cache->policy = policy;
        cache->of_policy = cache->stat;
        cache->of_policy.f_blocks = (hot.total + cold.total) / FRAGMENT;
        cache->of_policy.f_bfree = (hot.available + cold.available) / FRAGMENT;
        cache->of_policy.f_bavail = cache->of_policy.f_bfree;
    }
    return rc;
}

bool statfs_cache_has_classes(struct statfs_cache *cache)
{
    struct cluster_map *map = map_watch_newest(cache->watch);
    bool has = false;

    for (uint32_t i = DISK_CLASS_HDD; i < DISK_CLASSES; i++) {
        has |= map->classes[i].n_assigned > 0;
    }
    cluster_map_unref(map);
    return has;
}

/* Errors: -ENOMEM */
static int get_locked(struct statfs_cache *cache,
                      uint32_t policy,
                      struct statvfs *ret_stat)
{
    assert(cache->has_stat);
    if (policy_class(policy) != DISK_CLASS_ANY ||
        policy_class(policy_cold(policy)) != DISK_CLASS_ANY) {
        int rc = policy != cache->policy ? sum_policy_locked(cache, policy) : 0;

        *ret_stat = cache->of_policy;
        return rc;
    }
    *ret_stat = cache->stat;
    return 0;
}

int statfs_cache_get(struct statfs_cache *cache,
                     uint32_t policy,
                     struct statvfs *ret_stat)
{
    LOCK_GUARD(&cache->lock);
    if (!cache->is_renewing &&
        (!cache->has_stat || clock_mono_ms() - cache->queried_ms >= FRESH_MS)) {
        renew_locked(cache);
    }
    while (cache->is_renewing && !cache->has_stat) {
        (void)pthread_cond_wait(&cache->renewed, &cache->lock);
    }
    return cache->has_stat ? get_locked(cache, policy, ret_stat) : cache->rc;
}

int statfs_cache_get_last(struct statfs_cache *cache,
                          uint32_t policy,
                          struct statvfs *ret_stat)
{
    LOCK_GUARD(&cache->lock);
    return cache->has_stat ? get_locked(cache, policy, ret_stat) : -ETIMEDOUT;
}

void statfs_cache_prime(struct statfs_cache *cache)
{
    LOCK_GUARD(&cache->lock);
    if (!cache->is_renewing && !cache->has_stat) {
        renew_locked(cache);
        cache->queried_ms -= FRESH_MS;
    }
}

/* ---------------------------------------------------------- room for writes */

DEFINE_ORDER(by_most_available,
             struct node_space,
             node,
             DESCENDING(node->available));

/* Keep the `n` nodes with the most room, and those that share their filesystems
 * and so become full together with them. */
static void keep_emptiest(struct cluster_space *space, size_t n)
{
    size_t n_kept = n;

    SORT(space->nodes, space->n, by_most_available);
    for (size_t i = n; i < space->n; i++) {
        for (size_t j = 0; j < n && space->nodes[i].is_known; j++) {
            if (space->nodes[j].filesystem == space->nodes[i].filesystem) {
                space->nodes[n_kept++] = space->nodes[i];
                break;
            }
        }
    }
    space->n = n_kept;
}

/* Writes leave out full nodes, and go on while enough others have room. */
static uint64_t room_of_tier(const struct cluster_space *all,
                             const struct cluster_map *map,
                             uint32_t tier)
{
    struct objio_policy coding = policy_to_objio(tier, &map->policy);
    uint32_t n_needed = write_needs_blocks(map, tier, UINT32_MAX);
    struct room whole = { 0 };
    struct room degraded = { 0 };
    struct cluster_space space;

    if (copy_space(all, map, policy_class(tier), &space) == 0 &&
        space.n >= n_needed) {
        coding.m = MIN(coding.m, (uint32_t)space.n - coding.k);
        cluster_space_sum(&space, &coding, &whole.total, &whole.available);
        keep_emptiest(&space, n_needed);
        coding.m = MIN(coding.m, (uint32_t)space.n - coding.k);
        cluster_space_sum(&space, &coding, &degraded.total,
                          &degraded.available);
    }
    cluster_space_clear(&space);
    return whole.total > 0 ? MAX(whole.available, degraded.available)
                           : UINT64_MAX;
}

static uint64_t query_room(struct statfs_cache *cache, uint32_t policy)
{
    struct cluster_map *map = map_watch_newest(cache->watch);
    struct cluster_space space = { 0 };
    uint64_t room = UINT64_MAX;

    if (cluster_space_query(cache->rpc, map, &space) == 0) {
        uint64_t hot = room_of_tier(&space, map, policy_hot(policy));
        uint64_t cold = policy_has_tiers(policy)
                            ? room_of_tier(&space, map, policy_cold(policy))
                            : 0;

        room = has_separate_tiers(policy) ? hot + MIN(cold, UINT64_MAX - hot)
                                          : MAX(hot, cold);
    }
    cluster_space_clear(&space);
    cluster_map_unref(map);
    return room;
}

uint64_t statfs_cache_room(struct statfs_cache *cache,
                           uint32_t policy,
                           uint64_t wanted)
{
    struct statfs_credit *credit = &cache->credits[policy % STATFS_CREDITS];
    int64_t began_ms = clock_mono_ms();
    uint64_t room;

    LOCK_GUARD(&cache->lock);
    room = credit->size;
    if (credit->policy != policy || room < wanted ||
        began_ms >=
            credit->until_ms + (wanted <= room / SMALL_SHARE ? SMALL_MS : 0)) {
        if (credit->policy == policy) { /* other threads do not query too */
            credit->until_ms = began_ms + FRESH_MS;
        }
        (void)pthread_mutex_unlock(&cache->lock);
        room = query_room(cache, policy);
        (void)pthread_mutex_lock(&cache->lock);
        credit->policy = policy;
        credit->until_ms =
            began_ms + FRESH_MS +
            CREDIT_QUERIES * MIN(clock_mono_ms() - began_ms, FRESH_MS);
    }
    credit->size = wanted <= room ? room - wanted : room;
    return room;
}

bool statfs_cache_may_defer(struct statfs_cache *cache,
                            uint64_t size,
                            uint64_t room)
{
    int64_t now_ms = clock_mono_ms();

    LOCK_GUARD(&cache->lock);
    if (now_ms >= cache->deferred_until_ms) {
        cache->deferred_until_ms = now_ms + DEFERRED_MS;
        cache->deferred_size = 0;
    }
    if (room == UINT64_MAX || size > room / DEFERRED_SHARE ||
        cache->deferred_size + size > room / ALL_DEFERRED_SHARE) {
        return false;
    }
    cache->deferred_size += size;
    return true;
}

#include "client/cluster/statfs.h"

#include <stdbool.h>

#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"

#define FRAGMENT 4096u
#define FRESH_MS 1000

/* The number of free inodes that statfs(2) reports. */
#define INODES_FREE (UINT64_C(1) << 40)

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

static int query_nodes(struct statfs_cache *cache,
                       const struct cluster_map *map,
                       struct statvfs *ret_stat)
{
    uint64_t total;
    uint64_t available;
    uint64_t n_inodes;
    int rc = cluster_space_query(cache->rpc, map, &cache->space);

    if (rc != 0) {
        return rc;
    }
    cluster_space_sum(&cache->space, &map->policy, &total, &available);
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
    int rc;

    cache->is_renewing = true;
    cache->queried_ms = clock_mono_ms();
    (void)pthread_mutex_unlock(&cache->lock);
    rc = query_nodes(cache, map, &stat);
    cluster_map_unref(map);
    (void)pthread_mutex_lock(&cache->lock);
    cache->is_renewing = false;
    cache->rc = rc;
    if (rc == 0) {
        cache->stat = stat;
        cache->has_stat = true;
    }
    (void)pthread_cond_broadcast(&cache->renewed);
}

int statfs_cache_get(struct statfs_cache *cache, struct statvfs *ret_stat)
{
    LOCK_GUARD(&cache->lock);
    if (!cache->is_renewing &&
        (!cache->has_stat || clock_mono_ms() - cache->queried_ms >= FRESH_MS)) {
        renew_locked(cache);
    }
    while (cache->is_renewing && !cache->has_stat) {
        (void)pthread_cond_wait(&cache->renewed, &cache->lock);
    }
    *ret_stat = cache->stat;
    return cache->has_stat ? 0 : cache->rc;
}

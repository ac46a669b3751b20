/* statfs(2): the space that files can use (cluster/map/cluster_space.h).
 *
 * Querying every node is slow, so the result is cached for a second. During a
 * refresh, other callers get the previous result. Thread-safe. */
#pragma once

#include <pthread.h>
#include <sys/statvfs.h>

#include "cluster/map/cluster_space.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

#include "client/cluster/map_watch.h"
#include "client/ledger/handover_marks.h"
#include "client/meta/meta_client.h"

/* What statfs_cache_room() may report for a policy without a query. */
struct statfs_credit {
    uint32_t policy CACHED;
    uint64_t size CACHED;
    int64_t until_ms CACHED;
};

constexpr unsigned STATFS_CREDITS = 7;

/* All members are private. */
struct statfs_cache {
    struct rpc_client *rpc CACHED;   /* borrowed */
    struct map_watch *watch CACHED;  /* borrowed */
    struct meta_client *meta CACHED; /* borrowed */
    pthread_mutex_t lock;
    pthread_cond_t renewed;
    /* Guarded by lock. */
    /* Owned; only the renewing thread changes it. */
    struct cluster_space space CACHED;
    struct statvfs stat CACHED;      /* the last result */
    struct statvfs of_policy CACHED; /* that result for `policy` */
    uint32_t policy CACHED;          /* 0: none */
    int64_t queried_ms CACHED;       /* when it was requested; 0: never */
    int rc CACHED;                   /* of the last renewal */
    bool has_stat CACHED;
    bool is_renewing CACHED;
    struct statfs_credit credits[STATFS_CREDITS] CACHED; /* hashed by policy */
    uint64_t deferred_size HINT; /* see statfs_cache_may_defer() */
    int64_t deferred_until_ms HINT;
};

/* The arguments are borrowed for the life of the cache. */
void statfs_cache_init(struct statfs_cache *cache,
                       struct rpc_client *rpc,
                       struct map_watch *watch,
                       struct meta_client *meta);
void statfs_cache_close(struct statfs_cache *cache); /* it may be zeroed */

/* Whether the result can depend on the policy. */
bool statfs_cache_has_classes(struct statfs_cache *cache);

/* The space for files with `policy` if that names a class, and otherwise that
 * of all nodes under the default policy.
 * Errors: -ETIMEDOUT, -EHOSTUNREACH no node has replied yet; -ENOMEM */
MUST_CHECK int statfs_cache_get(struct statfs_cache *cache,
                                uint32_t policy,
                                struct statvfs *ret_stat);

/* As statfs_cache_get(), but from the last result, however old, and without a
 * query. Errors: -ETIMEDOUT there is none; -ENOMEM */
MUST_CHECK int statfs_cache_get_last(struct statfs_cache *cache,
                                     uint32_t policy,
                                     struct statvfs *ret_stat);

/* Fetch a first result for that function. It never counts as fresh. */
void statfs_cache_prime(struct statfs_cache *cache);

/* The bytes that can be written with `policy`, if need be with less redundancy;
 * UINT64_MAX if that is unknown. A result below `wanted` is never a cached one.
 * Waits for two seconds at most. */
uint64_t statfs_cache_room(struct statfs_cache *cache,
                           uint32_t policy,
                           uint64_t wanted);

/* Whether a reservation is so small a part of `room` that the nodes may learn
 * of it later. If so, it counts towards the limit of the next ones. */
bool statfs_cache_may_defer(struct statfs_cache *cache,
                            uint64_t size,
                            uint64_t room);

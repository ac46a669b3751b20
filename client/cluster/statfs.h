/* statfs(2): the space that files can use (proto/cluster_space.h).
 *
 * Querying every node is slow, so the result is cached for a second. During a
 * refresh, other callers get the previous result. Thread-safe. */
#pragma once

#include <sys/statvfs.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

#include "client/meta/meta_client.h"

struct statfs_cache;

/* Takes a reference to `map`. The other arguments are borrowed for the life of
 * the cache. Errors: -ENOMEM */
MUST_CHECK int statfs_cache_new(struct rpc_client *rpc,
                                struct cluster_map *map,
                                struct meta_client *meta,
                                struct statfs_cache **ret_cache);
void statfs_cache_free(struct statfs_cache *cache); /* NULL is allowed */

/* Query the nodes of a newer map from now on. */
void statfs_cache_set_map(struct statfs_cache *cache, struct cluster_map *map);

/* Errors: -ETIMEDOUT, -EHOSTUNREACH no node has replied yet */
MUST_CHECK int statfs_cache_get(struct statfs_cache *cache,
                                struct statvfs *ret_stat);

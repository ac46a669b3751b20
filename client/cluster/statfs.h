/* statfs(2): the space that files can use (proto/cluster_space.h).
 *
 * Querying every node is slow, so the result is cached for a second. During a
 * refresh, other callers get the previous result. Thread-safe. */
#pragma once

#include <sys/statvfs.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"

#include "client/cluster/map_watch.h"
#include "client/meta/meta_client.h"

struct statfs_cache;

/* The arguments are borrowed for the life of the cache. Errors: -ENOMEM */
MUST_CHECK int statfs_cache_new(struct rpc_client *rpc,
                                struct map_watch *watch,
                                struct meta_client *meta,
                                struct statfs_cache **ret_cache);
void statfs_cache_free(struct statfs_cache *cache); /* NULL is allowed */

/* Errors: -ETIMEDOUT, -EHOSTUNREACH no node has replied yet */
MUST_CHECK int statfs_cache_get(struct statfs_cache *cache,
                                struct statvfs *ret_stat);

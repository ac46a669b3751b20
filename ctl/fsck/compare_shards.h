/* Fetches the cross-shard references (ListCrossings) from the leaders of all
 * shards, in rounds, until every suspected inconsistency is confirmed or
 * cleared. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "ctl/fsck/crossings.h"

/* Run the comparison. There is no time limit as long as the shards reply. On
 * success `*ret_crossings` holds the final findings, and the caller frees it.
 *
 * Errors, described in `msg`: -EHOSTUNREACH a shard has no leader; -EFBIG more
 * than CROSSINGS_MAX entries; -EPROTO a malformed reply; -ENOMEM; errors that a
 * shard returns */
MUST_CHECK int compare_shards(struct rpc_client *rpc,
                              const struct cluster_map *map,
                              struct crossings **ret_crossings,
                              struct errmsg *msg);

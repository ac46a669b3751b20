/* Fetches what leads from shard to shard (ListCrossings) from the leaders of
 * all shards, round after round, until it is known what is wrong with it. */
#pragma once

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "ctl/fsck/crossings.h"
#include "proto/cluster_map.h"

/* Takes as long as it takes, while the shards answer. On success the caller
 * frees `*ret_crossings`, which is settled. Errors, told in `msg`:
 * -EHOSTUNREACH a shard has no leader; -EFBIG more than CROSSINGS_MAX; -EPROTO
 * an answer out of form; -ENOMEM; what a shard says */
MUST_CHECK int compare_shards(struct rpc_client *rpc,
                              const struct cluster_map *map,
                              struct crossings **ret_crossings,
                              struct errmsg *msg);

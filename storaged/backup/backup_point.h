/* One moment of the whole filesystem, for a backup.
 *
 * A change may concern several shards, and what a program does in one shard may
 * follow from what it has found in another. So all shards pause (Meta/Pause):
 *
 *   1. each leader is told to take no changes, and asked until none are on
 * their way any more;
 *   2. once all of them stand still, each leader begins to copy its database;
 *   3. the pauses end. If one had ended before, or its leader does not lead any
 *      more, changes may have come between: all of it is done again.
 *
 *   Claim: whatever the copies show was done before everything that they do not
 *   show was begun.
 *
 *   Proof: let T be a moment after step 1 and before step 2. Changes that were
 *   acknowledged before T are in the copies, as each leader had applied them
 *   when it stood still. By step 3 no leader has taken another one until its
 * copy was begun, so that all others were acknowledged after T, and what
 * follows from them was begun after T, too.
 *
 * Programs notice a pause of some ten milliseconds. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

/* A copy that a leader has begun. */
struct backup_source {
    uint32_t node;
    uint64_t applied; /* index of the last entry in it */
};

/* Find the moment: `*ret_sources` has room for the map's shards,
 * `*ret_taken_ns` is when it was, since the epoch. The nodes keep their copies
 * for a minute unless somebody asks for them. Errors, told in `msg`: -EBUSY
 * another backup is being taken; -ETIMEDOUT the cluster never stood still for
 * long enough; -EHOSTUNREACH a shard has no leader; -EACCES; -ENOSPC, -EIO
 * there; -ENOMEM */
MUST_CHECK int backup_point_find(struct rpc_client *rpc,
                                 const struct cluster_map *map,
                                 struct backup_source *ret_sources,
                                 int64_t *ret_taken_ns,
                                 struct errmsg *msg);

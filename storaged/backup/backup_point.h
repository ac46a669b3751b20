/* Establishes a consistent point in time across all shards, for a backup.
 *
 * A change may span several shards, and a program's change in one shard may
 * depend on what it read in another. All shards therefore pause (Meta/Pause):
 *
 * 1. Each leader is instructed to accept no changes, and is polled until none
 *    is in flight.
 * 2. Once all leaders are idle, each one starts to copy its database.
 * 3. The pauses end. If a pause had already ended, or a leader has lost its
 *    leadership, changes may have intervened, and all steps are repeated.
 *
 * Claim: every change in the copies was done before any change missing from
 * them began.
 *
 * Proof: let T be a time after step 1 and before step 2. Changes acknowledged
 * before T are in the copies, because each leader had applied them when it
 * became idle. By step 3, no leader accepted another change until its copy had
 * started. So all other changes were acknowledged after T, and any change that
 * depends on them also began after T.
 *
 * Programs see a pause of some tens of milliseconds. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

/* A database copy that a leader has started. */
struct backup_source {
    uint32_t node;
    uint64_t applied; /* index of the last entry in it */
};

/* Establish the point in time. `ret_sources` must have one element per shard of
 * the map. `*ret_taken_ns` is the time since the epoch. A node discards its
 * copy after a minute without a request for it.
 * Errors, described in `msg`: -EBUSY another backup is in progress; -ETIMEDOUT
 * the shards never stayed paused for long enough; -EHOSTUNREACH a shard has no
 * leader; -EACCES; -ENOSPC, -EIO on a leader's node; -ENOMEM */
MUST_CHECK int backup_point_find(struct rpc_client *rpc,
                                 const struct cluster_map *map,
                                 struct backup_source *ret_sources,
                                 int64_t *ret_taken_ns,
                                 struct errmsg *msg);

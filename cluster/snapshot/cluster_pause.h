/* Establishes one point in time across all shards, for a snapshot or a backup.
 *
 * A change may span several shards, and a program's change in one shard may
 * depend on what it read in another. An attempt therefore has these steps, each
 * for all shards in parallel:
 *
 * 1. Find the leader, so that no shard pauses while another has none.
 * 2. Have the mounts send their deferred changes.
 * 3. Pause the shard, and poll until no entry is in flight. A shard that has a
 *    prepared part of a committed transaction also applies that part's
 *    TxnFinish.
 * 4. Capture the shard's state, and end the pause. If a pause had already
 *    ended, or a leader has changed, the attempt has failed.
 *
 * Claim: the captured states are those of one moment T, between steps 3 and 4,
 * and contain each transaction completely or not at all.
 *
 * Proof: a paused shard applies ops only during a poll. By step 4, its state is
 * thus constant from its last reply in step 3 until the capture, and T is in
 * that interval. Those replies show no prepared part of a committed
 * transaction. A coordinator forgets a transaction only after all parts have
 * finished, and parts finish only after the decision. */
#pragma once

#include <stdint.h>

#include "cluster/calls/leader_call.h"
#include "common/err.h"

constexpr unsigned CLUSTER_PAUSE_LATE_MAX = 16;

/* Zero it, and set the fields up to `context`. The callbacks return -EAGAIN to
 * have the attempt repeated, as are those that fail because a leader changes.
 */
struct cluster_pause {
    struct shard_calls *calls; /* borrowed */
    /* Called before step 3. May be NULL. */
    int (*prepare)(struct cluster_pause *pause, struct errmsg *msg);
    /* Step 4, which on success has ended the pauses. The results in `calls` are
     * the shards' PauseReplies. */
    int (*capture)(struct cluster_pause *pause, struct errmsg *msg);
    void *context; /* borrowed, for the callbacks */

    /* Of the latest attempt. */
    uint64_t id;
    int64_t taken_ns;                      /* T, since the epoch */
    uint32_t length_ms;                    /* of steps 3 and 4 */
    uint64_t late[CLUSTER_PAUSE_LATE_MAX]; /* sessions that missed step 2 */
    size_t n_late;
};

/* Make attempts until one succeeds.
 *
 * Errors, described in `msg`: -EHOSTUNREACH a shard has no leader; -ETIMEDOUT
 * the shards never stayed paused for long enough; -EACCES; -ECANCELED; -ENOMEM;
 * those of the callbacks */
MUST_CHECK int cluster_pause_run(struct cluster_pause *pause,
                                 struct errmsg *msg);

/* End the pauses. Errors: -EAGAIN one had already ended */
int cluster_pause_end(struct cluster_pause *pause);

/* Run only steps 1 and 2, for a command that must see the mounts' latest
 * changes. Errors, described in `msg`: -EHOSTUNREACH; -EACCES; -ENOMEM */
MUST_CHECK int cluster_pause_flush(struct rpc_client *rpc,
                                   const struct cluster_map *map,
                                   struct errmsg *msg);

/* Runs the coordinators of a node's shards (txn_coordinator.h) on one thread,
 * to which other threads post events. That thread sends the RPCs to the leaders
 * of other shards; their replies arrive on the server's poller.
 *
 *     pollers, apply threads ─► inbox ─► thread: coordinators ─┬─► own shard
 *            ▲                                                  └─► RPC "Txn"
 *            └───────────────────── replies ◄──────────────────────┘
 *
 * The runner also retries, after a short delay, requests that a lock has
 * blocked. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/session/shared_leases.h"
#include "storaged/meta/shard/shard.h"

struct txn_runner;
struct txn_shard; /* the runner's state for one shard */

struct txn_runner_config {
    /* reference-counted: initial map of the shards and their replicas */
    struct cluster_map *map;
    struct rpc_client *rpc; /* borrowed */

    /* Return the peer of a node, or NULL if it is unknown. Any thread. */
    struct rpc_peer *(*peer)(void *context, uint32_t node);
    void *context; /* borrowed, for peer */
};

/* Errors: -ENOMEM */
MUST_CHECK int txn_runner_new(const struct txn_runner_config *config,
                              struct txn_runner **ret_runner);

/* The runner must be stopped, or never have been started, and all shards must
 * have been removed. NULL is allowed. */
void txn_runner_free(struct txn_runner *runner);

/* Start the thread. Replies arrive on `server` (borrowed), which has been
 * started or is about to be. Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int txn_runner_start(struct txn_runner *runner,
                                struct rpc_server *server);

/* Switch to a new cluster map. Any thread. */
void txn_runner_set_map(struct txn_runner *runner, struct cluster_map *map);

/* Cancel the calls and stop the thread. All shards must have been removed. Call
 * it before rpc_server_stop(). Does nothing if the runner was not started. */
void txn_runner_stop(struct txn_runner *runner);

/* Called on the runner's thread, once for each call of txn_shard_start(). `rc`
 * is 0, with the borrowed results of the first `n` ops, at least one; -EREMCHG
 * (leadership was lost) or -ETIMEDOUT, in which case the ops may or may not
 * have been applied; or -ENOMEM. */
typedef void txn_answer_cb(void *cookie,
                           int rc,
                           Gabion__OpResult *const *results,
                           size_t n);

/* Add a coordinator for `shard`. `shard` and `shared_leases` are borrowed.
 * Errors: -ENOMEM */
MUST_CHECK int txn_runner_add(struct txn_runner *runner,
                              struct shard *shard,
                              struct shared_leases *shared_leases,
                              txn_answer_cb *answer,
                              struct txn_shard **ret_shard);

/* Remove a shard. On return all its requests have completed, including those
 * that were waiting for a retry. The shard must have been stopped, so that its
 * local calls complete. */
void txn_runner_remove(struct txn_shard *shard);

/* Report that the replica is the leader and has applied all earlier commits, or
 * that it has lost the leadership. Any thread. */
void txn_shard_lead(struct txn_shard *shard, bool leads);

/* Whether the ops, which have not been applied yet, involve other shards and
 * must go to txn_shard_start() instead of the log. Any thread. */
bool txn_shard_is_cross_shard(const struct txn_shard *shard,
                              Gabion__Op *const *ops,
                              size_t n_ops);

/* Queue ops for execution. `was_refused` is the errno with which apply has
 * rejected the first (ERR_CROSS_SHARD or EINPROGRESS), or 0. They are borrowed
 * until the `answer` callback runs. Any thread. */
void txn_shard_start(struct txn_shard *shard,
                     Gabion__Op **ops,
                     size_t n_ops,
                     int was_refused,
                     void *cookie);

/* Report that a lease or a lock of the shard has ended: requests that wait
 * are retried at once. Any thread. */
void txn_shard_wake(struct txn_shard *shard);

/* A delayed callback. The caller provides the memory and keeps it valid until
 * `run` is called, on the runner's thread. */
struct txn_timer {
    void (*run)(struct txn_timer *timer);
    bool is_woken;  /* txn_shard_wake() also triggers it */
    int64_t due_ms; /* private, like all fields below */
    struct txn_shard *shard;
    struct txn_timer *next;
};

/* Schedule `later` to run in `delay_ms`, or immediately when the shard is
 * removed. Any thread. */
void txn_shard_schedule(struct txn_shard *shard,
                        struct txn_timer *timer,
                        int64_t delay_ms);

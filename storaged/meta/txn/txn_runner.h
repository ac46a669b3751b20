/* Runs the coordinators of a node's shards (txn_coordinator.h): one thread, to
 * which everybody hands events; calls to the leaders of other shards go out
 * from it and come back on the server's poller.
 *
 *     pollers, apply threads ─► inbox ─► thread: coordinators ─┬─► own shard
 *            ▲                                                  └─► RPC "Txn"
 *            └───────────────────── answers ◄──────────────────────┘
 *
 * It also tries again, a little later, what has met a lock. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "proto/cluster_map.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/session/shares.h"
#include "storaged/meta/shard/shard.h"

struct txn_runner;
struct txn_shard; /* what it has of one shard */

struct txn_runner_config {
    struct cluster_map *map; /* counted: shards and their replicas, to begin
                                with */
    struct rpc_client *rpc;  /* borrowed */

    /* Where a node is; NULL: not known. Any thread. */
    struct rpc_peer *(*peer)(void *context, uint32_t node);
    void *context; /* borrowed, for peer */
};

/* Errors: -ENOMEM */
MUST_CHECK int txn_runner_new(const struct txn_runner_config *config,
                              struct txn_runner **ret_runner);

/* Stopped or never started, all shards removed. NULL is allowed. */
void txn_runner_free(struct txn_runner *runner);

/* Start the thread; calls come back on `server` (borrowed), which has been
 * started or is about to be. Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int txn_runner_start(struct txn_runner *runner,
                                struct rpc_server *server);

/* Here is a new map. Any thread. */
void txn_runner_set_map(struct txn_runner *runner, struct cluster_map *map);

/* End calls and the thread. All shards have been removed. Before
 * rpc_server_stop(). Does nothing when not started. */
void txn_runner_stop(struct txn_runner *runner);

/* Coordinate for `shard`, borrowed as its `shares`. `answer` is called once for
 * each op that txn_shard_start() has taken, on the runner's thread: `rc` 0 and
 * the op's result, borrowed; -EREMCHG the lead was lost, -ETIMEDOUT: it may
 * have been applied or not; -ENOMEM. Errors: -ENOMEM */
MUST_CHECK int txn_runner_add(struct txn_runner *runner,
                              struct shard *shard,
                              struct shares *shares,
                              void (*answer)(void *cookie,
                                             int rc,
                                             const Gabion__OpResult *result),
                              struct txn_shard **ret_shard);

/* End what is under way: all is answered when it returns, also what waits for
 * being tried again. The shard has been stopped, so that its own calls end. */
void txn_runner_remove(struct txn_shard *shard);

/* The replica leads, and has applied what was committed before; or ceases to.
 * Any thread. */
void txn_shard_lead(struct txn_shard *shard, bool leads);

/* Whether the op, which has not been applied yet, concerns other shards: for
 * txn_shard_start() instead of the log. Any thread. */
bool txn_shard_wants(const struct txn_shard *shard, const Gabion__Op *op);

/* Carry an op to its end. `was_refused` is the errno that apply has refused it
 * with, EREMOTE or EINPROGRESS, or 0. The op is borrowed until the answer. Any
 * thread; only queues. */
void txn_shard_start(struct txn_shard *shard,
                     const Gabion__Op *op,
                     int was_refused,
                     void *cookie);

/* A lease of the shard has ended: what waits for one is tried at once. Any
 * thread. */
void txn_shard_wake(struct txn_shard *shard);

/* Something that is to be done a little later. The caller's memory until `run`
 * is called, on the runner's thread. */
struct txn_later {
    void (*run)(struct txn_later *later);
    bool is_woken;  /* txn_shard_wake() makes it run, too */
    int64_t due_ms; /* private, as all below */
    struct txn_shard *shard;
    struct txn_later *next;
};

/* Have it run in `delay_ms`, or at once when the shard is removed. Any thread.
 */
void txn_shard_later(struct txn_shard *shard,
                     struct txn_later *later,
                     int64_t delay_ms);

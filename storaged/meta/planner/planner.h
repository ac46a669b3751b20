/* The planner changes the cluster map, which is stored in shard 0. It runs on
 * the leader of shard 0 and acts when a node announces itself, an administrator
 * requests a change, a node has been unresponsive for too long, or blocks or
 * replicas should move to other nodes (map_place.h, map_spread.h). Each change
 * is one SetMap of the next version, so two leaders cannot undo each other's
 * changes. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/state/cluster_view.h"
#include "storaged/state/data_keys.h"

struct planner;

struct planner_config {
    struct shard *shard;    /* borrowed: shard 0 */
    struct rpc_client *rpc; /* borrowed */
    uint32_t node;          /* id of this node */
    int64_t (*real_ns)(void);
    /* borrowed; NULL: the map is changed only on request */
    const struct cluster_view *view;
    struct data_keys *keys; /* borrowed: encryption keys; may be NULL */

    /* Returns whether this replica is the leader and is serving requests. */
    bool (*serves)(void *context);
    void *context; /* borrowed, for serves */
};

enum planner_method {
    PLANNER_ANNOUNCE,
    PLANNER_ADD_NODE,
    PLANNER_DECLARE_DEAD,
    PLANNER_CHANGE_NODE,
    PLANNER_CHANGE_CLIENT,
    PLANNER_ADMIT_JOIN,
    PLANNER_ADMIT_POLICY,
    PLANNER_ADMINISTER,
    PLANNER_RECLAIM
};

/* Errors: -ENOMEM */
MUST_CHECK int planner_new(const struct planner_config *config,
                           struct planner **ret_planner);

/* The planner must be stopped, or never have been started. NULL is allowed. */
void planner_free(struct planner *planner);

/* Start the thread. Errors: -EAGAIN it cannot be created */
MUST_CHECK int planner_start(struct planner *planner);

/* Stop the thread; queued requests fail with EREMCHG. Call it before
 * shard_stop(). NULL is allowed. */
void planner_stop(struct planner *planner);

/* Serve and consume a request. Any thread; does not block. `planner` is NULL on
 * shards other than shard 0. */
void planner_serve(struct planner *planner,
                   enum planner_method method,
                   struct rpc_request *rpc);

/* Whether requests for a session number must be retried, because shard 0 has
 * been recovered and the other shards may know higher numbers. This lasts a few
 * seconds at most. Any thread, while the replica serves. */
bool planner_delays_sessions(struct planner *planner);

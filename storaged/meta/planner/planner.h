/* Changes the cluster map, which shard 0 keeps: the leader of shard 0 does so
 * when a node announces itself or an administrator asks for it, when a node has
 * been silent for too long, and when blocks or replicas should be on other
 * nodes (map_place.h, map_spread.h). Each change is one SetMap of the next
 * version, so that two leaders cannot undo each other's.
 */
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
    uint32_t node;          /* this one */
    int64_t (*real_ns)(void);
    const struct cluster_view *view; /* borrowed; NULL: nothing is done that
                                        nobody asks for */
    struct data_keys *keys; /* borrowed: to encrypt with; may be NULL */

    /* Whether this replica leads and serves. */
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
    PLANNER_RECLAIM
};

/* Errors: -ENOMEM */
MUST_CHECK int planner_new(const struct planner_config *config,
                           struct planner **ret_planner);

/* Stopped or never started. NULL is allowed. */
void planner_free(struct planner *planner);

/* Errors: -EAGAIN no more threads */
MUST_CHECK int planner_start(struct planner *planner);

/* End the thread; requests that wait are answered with EREMCHG. Before
 * shard_stop(). NULL is allowed. */
void planner_stop(struct planner *planner);

/* Serve a request; consumes it. Any thread; does not block. `planner` NULL:
 * this is not shard 0. */
void planner_serve(struct planner *planner,
                   enum planner_method method,
                   struct rpc_request *rpc);

/* Queries all nodes for the instance numbers of their block stores (see
 * heal_verify.h). The healers of a node share one instance_poll, so the number
 * of RPCs does not depend on the number of shards.
 *
 * In a large cluster, a result stays valid until the node reports a start
 * (node_watch.h). A round then queries only the nodes without a valid result,
 * and a few others in turn.
 *
 * Each reply also gives the end of the node's log, and the last minutes of
 * those samples are kept. A node that has restarted reports how much of its log
 * is intact, and the samples turn that place into a time. Thread-safe. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

/* Minimum time between two rounds of queries. */
constexpr int INSTANCE_POLL_PERIOD_MS = 500;

struct instance_poll;

/* What a node has reported. */
struct polled_instance {
    uint64_t current;  /* 0: the node is unknown or unreachable */
    uint64_t previous; /* NodeStatsReply.previous_instance */
    uint64_t last;     /* NodeStatsReply.last_instance */
    /* `current` has all blocks that `last` had stored at this clock_mono_ms();
     * 0: no such time is known */
    int64_t intact_ms;
    int64_t started_ms; /* when `current` began to reply */
};

/* `rpc` is borrowed. Errors: -ENOMEM */
MUST_CHECK int instance_poll_new(struct rpc_client *rpc,
                                 struct instance_poll **ret_poll);
void instance_poll_free(struct instance_poll *poll); /* NULL is allowed */

/* Switch to `map` (borrowed) if it is newer than the last one. Errors: those of
 * heal_nodes_set_map() */
MUST_CHECK int instance_poll_set_map(struct instance_poll *poll,
                                     const struct cluster_map *map);

/* Query the nodes, unless that was done within INSTANCE_POLL_PERIOD_MS for the
 * same map. Waits only briefly; a later call collects slow replies. */
void instance_poll_refresh(struct instance_poll *poll);

/* Cancel the queries in flight; the next round repeats them. A caller that
 * stops refreshing must do this, because a reply that is not collected keeps
 * its connection open and probed. */
void instance_poll_cancel(struct instance_poll *poll);

/* Have the next round query `node`, which may be any number. Does not block. */
void instance_poll_expire(struct instance_poll *poll, uint32_t node);

/* Have all nodes queried, because their reports may have gone to another
 * leader. */
void instance_poll_expire_all(struct instance_poll *poll);

/* The result of the last query to `node` that has completed. */
struct polled_instance instance_poll_get(struct instance_poll *poll,
                                         uint32_t node);

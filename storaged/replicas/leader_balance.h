/* Balances shard leadership over the nodes. A leader transfers leadership
 * - to the replica that the cluster map prefers, as soon as that replica is up
 *   and has applied the log, and has free disk space and sound links. Otherwise
 *   all leaders would accumulate on the node that started first;
 * - to a replica with a lower handicap, when this node's links are faulty
 *   (storaged/membership/link_view.h);
 * - to any other replica, when this node has no space for new metadata and a
 *   majority of the replicas has. With less than a majority, the other disks
 *   would fill up too, until nothing could be committed, not even operations
 *   that free space. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "storaged/raft/raft_node.h"

constexpr int LEADER_BALANCE_PERIOD_MS = 1000;

/* Free space that a node needs to take over from a leader whose disk is full
 * (SPACE_MIN), and to regain leadership as the preferred replica
 * (SPACE_RETURN). The second is larger, so that leadership does not flap when a
 * disk is nearly full. */
constexpr uint64_t LEADER_BALANCE_SPACE_MIN = (uint64_t)1 << 20;
constexpr uint64_t LEADER_BALANCE_SPACE_RETURN = (uint64_t)4 << 20;

/* RESIGN_MS: how long to wait for a transfer caused by lack of space.
 * REFUSE_MS: how long to cache the result that too few replicas have space. */
constexpr int LEADER_BALANCE_RESIGN_MS = 5000;
constexpr int LEADER_BALANCE_REFUSE_MS = 5000;

struct leader_balance;
struct link_view;
struct meta_space;

struct leader_balance_config {
    struct raft_node *raft;   /* borrowed */
    struct meta_space *space; /* borrowed */
    struct link_view *links;  /* borrowed */
    uint32_t node;            /* this node's id */

    /* `map` returns a new reference to the newest map. `is_up` returns whether
     * a node is connected. */
    struct cluster_map *(*map)(void *context);
    bool (*is_up)(void *context, uint32_t node);

    void *context; /* borrowed, for the callbacks */
};

/* Errors: -ENOMEM */
MUST_CHECK int leader_balance_new(const struct leader_balance_config *config,
                                  struct leader_balance **ret_balance);

/* Start the thread, after raft_node_start(). Errors: -EAGAIN */
MUST_CHECK int leader_balance_start(struct leader_balance *balance);

/* Stop the thread, before raft_node_stop(). Does nothing if it was never
 * started. */
void leader_balance_stop(struct leader_balance *balance);

/* The thread must be stopped. NULL is allowed. */
void leader_balance_free(struct leader_balance *balance);

/* Request a leadership transfer because this node, the shard's leader, has no
 * space for `bytes` more of metadata. Returns true if a transfer may still
 * happen; the client should then retry its operation. Returns false if too few
 * replicas appear to have space, or the transfer is overdue. Does not block.
 * Callable from any thread, even before the start and after the stop. */
bool leader_balance_resign(struct leader_balance *balance,
                           uint32_t shard,
                           uint64_t bytes);

/* Keeping a cluster map up to date by long polling.
 *
 * The follower polls in turn the nodes that replicate shard 0, which stores the
 * map, because they see a new version first. If they do not reply, it polls all
 * other nodes, and a replica does so now and then. In a large cluster, a node
 * first polls its two parents (topology.h), and replies have only the changes.
 * The caller runs the steps on a thread of its own. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/rpc/rpc_client.h"

/* The longest time for which a node holds a request. It is short because that
 * node may itself be waiting for a map that another node already has. A
 * follower that learns of such maps in another way can use the long time. */
constexpr unsigned MAP_FOLLOW_WAIT_MS = 1000;
constexpr unsigned MAP_FOLLOW_LONG_WAIT_MS = 30000;

/* Allocated by the caller, which zeroes it and sets the non-private fields. */
struct map_follow {
    struct rpc_client *rpc; /* borrowed */
    uint32_t self;          /* a node to skip; 0: none */
    bool waits_long;        /* may change between steps */

    /* Returns true to cancel the request: see rpc_call_long_poll(). */
    bool (*should_abort)(void *context);
    void *context; /* borrowed, for should_abort */

    struct errmsg refusal; /* a node's reason for the last -EACCES */

    size_t turn;          /* private: selects the next node to poll */
    int64_t return_ms;    /* private: when to try the parents again */
    unsigned n_steps;     /* private: as a listed replica */
    size_t outsider_turn; /* private: selects a node that is no replica */
    bool needs_whole;     /* private: the last delta did not fit */
    int64_t pause_ms;     /* private: after the last failure; 0: none */
};

/* Request a map newer than `known` from one node and wait for the reply. On
 * success the caller owns a reference to `*ret_newer`. Regardless of the
 * result, `*ret_delay_ms` is the delay before the next step.
 *
 * Errors: -EAGAIN     There is no newer map.
 *         -ENOENT     There is no other node to poll.
 *         -ECANCELED  `should_abort` returned true.
 *         -ENOMEM     Out of memory.
 *
 * After the following errors the next step polls another node: -EINVAL for an
 * invalid reply; -EHOSTUNREACH, -ETIMEDOUT and others of rpc_call_sync();
 * errors that the node reports. */
MUST_CHECK int map_follow_step(struct map_follow *follow,
                               const struct cluster_map *known,
                               struct cluster_map **ret_newer,
                               int64_t *ret_delay_ms);

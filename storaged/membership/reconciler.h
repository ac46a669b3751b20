/* A thread that changes the membership of the Raft groups that this node leads,
 * one step at a time (group_step.h), until it matches the cluster map. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "storaged/raft/raft_node.h"

struct reconciler;

struct reconciler_config {
    struct raft_node *raft; /* borrowed; started */
    uint32_t node;          /* this node's id */

    /* `map` returns a new reference to the newest map. `is_up` returns whether
     * a node is connected. */
    struct cluster_map *(*map)(void *context);
    bool (*is_up)(void *context, uint32_t node);

    /* Asks a node whether its replica has yet to apply the log. It blocks. */
    bool (*is_catching_up)(void *context, uint32_t node, uint32_t shard);

    /* Returns nonzero if the shard's replica was recovered and is not in the
     * map yet. Until it is, the reconciler must not apply the map to that
     * shard. */
    uint64_t (*recovered)(void *context, uint32_t shard);
    void *context; /* borrowed, for the callbacks */
};

/* Starts its thread. Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int reconciler_new(const struct reconciler_config *config,
                              struct reconciler **ret_reconciler);

/* Call before raft_node_stop(). NULL is allowed. */
void reconciler_free(struct reconciler *reconciler);

/* Notify the thread of a new map. Callable from any thread. */
void reconciler_wake(struct reconciler *reconciler);

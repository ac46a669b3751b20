/* Keeps the replicas that this node has to what the cluster map lists: a
 * thread, woken by each new map.
 *
 * It announces the node when the map does not know its data directory
 * (announce.h); makes the replicas that the map has given to it, which wait for
 * their group's leader to add them (reconciler.h); and forgets those that the
 * map does not list any more, once the leader says that they are not members. A
 * replica that may still be one must not vanish: it holds entries that count,
 * and votes. Ids are never used again, so that a replica that is out is out for
 * good. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/cluster_map.h"
#include "storaged/membership/announce.h"
#include "storaged/raft/raft_node.h"

struct replica_keeper;

struct replica_keeper_config {
    struct announce announce; /* all but is_over and its context */
    struct raft_node *raft;   /* borrowed; started */

    /* The newest map, a reference. */
    struct cluster_map *(*map)(void *context);

    /* Whether the shard has a replica here, maybe one that has failed. */
    bool (*has)(void *context, uint32_t shard);

    /* Make a new replica, and forget one. Trouble is told in the log; what
     * failed is tried again. */
    void (*make)(void *context, uint32_t shard, uint64_t replica);
    void (*forget)(void *context, uint32_t shard);

    /* Migrate the shard's database to the feature level, if it is at a lower
     * one. Called where the replica leads. A failure is retried. */
    void (*migrate)(void *context, uint32_t shard, uint32_t feature_level);

    /* The id that the replica was given by recovery (recover.h), 0: none; and
     * that the map lists it now. */
    uint64_t (*recovered)(void *context, uint32_t shard);
    void (*reclaimed)(void *context, uint32_t shard);
    void *context; /* borrowed, for all of them */
};

/* Starts its thread. Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int replica_keeper_new(const struct replica_keeper_config *config,
                                  struct replica_keeper **ret_keeper);

/* Before the replicas are stopped. NULL is allowed. */
void replica_keeper_free(struct replica_keeper *keeper);

/* There is a new map. Any thread. */
void replica_keeper_wake(struct replica_keeper *keeper);

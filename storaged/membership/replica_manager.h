/* A background thread that makes this node's replicas match the
 * cluster map. Each new map wakes it.
 *
 * It announces the node if the map does not list its data directory
 * (announce.h). It creates the replicas that the map assigns to the node; these
 * wait for their group's leader to add them (reconciler.h). It deletes replicas
 * that the map no longer lists, once the leader confirms that they are not
 * members. A replica that may still be a member must not be deleted, because
 * its entries and votes count towards a quorum. Ids are never reused, so a
 * removal is permanent. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "storaged/membership/announce.h"
#include "storaged/raft/raft_node.h"

struct replica_manager;

struct replica_manager_config {
    struct announce announce; /* set all but should_abort and its context */
    struct raft_node *raft;   /* borrowed; started */

    /* Return a new reference to the newest map. */
    struct cluster_map *(*map)(void *context);

    /* Start the stored replicas of shards that the map did not have until now,
     * and those that could not be opened or deleted. */
    void (*open_dormant)(void *context);

    /* Keep nodes of releases below the floor out of the shards. Returns
     * whether a replica has yet to migrate. */
    bool (*mute_old)(void *context, const struct cluster_map *map);

    /* Whether this node has a replica of the shard, even a failed one. */
    bool (*has)(void *context, uint32_t shard);

    /* `create` creates a replica and `destroy` deletes one. Failures are logged
     * and retried. */
    void (*create)(void *context, uint32_t shard, uint64_t replica);
    void (*destroy)(void *context, uint32_t shard);

    /* Migrate the shard's database to the feature level, if it is at a lower
     * one. Returns false if it still is, as on a replica that does not lead. */
    bool (*migrate)(void *context, uint32_t shard, uint32_t feature_level);

    /* `recovered` returns the id that recovery gave the replica (recover.h), or
     * 0. `reclaimed` is called once the map lists that id. */
    uint64_t (*recovered)(void *context, uint32_t shard);
    void (*reclaimed)(void *context, uint32_t shard);
    void *context; /* borrowed, for the callbacks */
};

/* Starts its thread. Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int replica_manager_new(const struct replica_manager_config *config,
                                   struct replica_manager **ret_manager);

/* Call before the replicas are stopped. NULL is allowed. */
void replica_manager_free(struct replica_manager *manager);

/* Notify the thread of a new map. Callable from any thread. */
void replica_manager_wake(struct replica_manager *manager);

/* Sends one request to all replicas of a shard in parallel. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

constexpr unsigned REPLICA_POLL_MAX = 15; /* replicas of a shard */

/* The replicas that the cluster map lists for a shard. */
struct replica_set {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed */
    uint32_t shard;                /* below map->n_shards */

    /* Returns true when the caller wants to abort. */
    bool (*is_stopping)(void *context);
    void *context; /* borrowed, for is_stopping */
};

struct replica_poll {
    const struct rpc_method *method;
    const ProtobufCMessage *request; /* borrowed */

    /* Receives the finished call to the replica at `place` in the map's list.
     * Returns true when the remaining replies are not needed. */
    bool (*receive)(void *context, size_t place, const struct rpc_call *call);
    void *context; /* borrowed, for receive */
};

/* Block until all replicas have replied or timed out, or until `receive` needs
 * no more replies. The callbacks run on the calling thread.
 *
 * Errors: -ECANCELED  `is_stopping` returned true.
 *         -ENOMEM     Out of memory. */
MUST_CHECK int replica_poll_run(const struct replica_set *set,
                                const struct replica_poll *poll);

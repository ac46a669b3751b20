/* The room that a cluster has for new objects of one code. Writers and the
 * cleaner steer by it (docs/design/repair.md#cleaning). */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

/* Sizes are bytes of file data, without parity. */
struct cluster_room {
    uint64_t total;
    uint64_t available;
    /* The size at which a new object should end. Emptying an object needs room
     * for its live bytes, so a small cluster has smaller objects. */
    uint64_t object_size;
    uint32_t n_silent; /* nodes of any class that have not replied */
};

/* Query the nodes, for half a second at most. Only the code and the class of
 * `policy` count. Thread-safe.
 * Errors: -ENODATA no node reports a size; those of cluster_space_query() */
MUST_CHECK int cluster_room_query(struct rpc_client *rpc,
                                  const struct cluster_map *map,
                                  const struct objio_policy *policy,
                                  struct cluster_room *ret_room);

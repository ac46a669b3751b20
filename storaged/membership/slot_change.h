/* The planner's edits of the slot table (SlotTable in cluster.proto).
 *
 * An administrator or the balancer sets the *target*. The planner then begins
 * and finishes one move after another until each slot is in its target shard.
 * All state is in the map, so a new leader of shard 0 continues where the old
 * one stopped. Each edit increments the map's version. After -ENOMEM, -ENOSPC
 * or -EIO the caller must discard the map. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"

/* Add the shards that the request asks for, and replace the target. A move in
 * progress is not affected.
 * Errors, described in `msg`: -EINVAL; -ENOSPC no node can take a replica;
 * -EALREADY; -ENOMEM, -EIO */
MUST_CHECK int slot_change_set_target(Gabion__ClusterMap *map,
                                      const Gabion__SetShards *request,
                                      struct errmsg *msg);

/* Begin the next move: all slots that go from one shard to one other.
 * Errors: -EALREADY a move is in progress, or none is needed; -ENOMEM */
MUST_CHECK int slot_change_begin_move(Gabion__ClusterMap *map);

/* Assign the slots of the move `number` to its destination, which serves them.
 * Errors: -EALREADY that move is not in progress */
MUST_CHECK int slot_change_finish_move(Gabion__ClusterMap *map,
                                       uint64_t number);

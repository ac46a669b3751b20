/* The slot table of the cluster map: which shard serves each slot, which shard
 * is to serve it, and the move in progress. See SlotTable in cluster.proto. */
#pragma once

#include <stddef.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"

/* The detail with which the planner postpones a request until a move is over.
 * Commands recognize it, and wait. */
#define CLUSTER_SLOTS_MOVING "slots are moving between shards: try again later"

/* Set the slot table and the move of `map` from a validated message. */
void cluster_slots_decode(const Gabion__ClusterMap *message,
                          struct cluster_map *map);

/* Add the slot table of `map` to a message that has none.
 * Errors: -ENOMEM the caller must discard the message */
MUST_CHECK int cluster_slots_encode(const struct cluster_map *map,
                                    Gabion__ClusterMap *message);

/* Add the move to a table that has none.
 * Errors: -ENOMEM the caller must discard the table */
MUST_CHECK int cluster_slots_encode_move(Gabion__SlotTable *table,
                                         const struct cluster_move *move);

/* The number of slots that are moving or are yet to move. */
size_t cluster_slots_count_pending(const struct cluster_map *map);

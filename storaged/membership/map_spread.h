/* Assigns the replicas of the metadata shards to nodes after nodes were added
 * or declared dead. It minimizes moves, uses distinct zones where possible, and
 * prefers the nodes with the fewest replicas for their weight.
 *
 * A zone here is a failure domain (cluster/map/failure_domain.h). Once the
 * blocks are spread over the domains, replicas also move from an overloaded
 * domain to one that was added or has returned. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"

/* Move replicas off dead and draining nodes, and bring each shard to
 * map->replicas replicas, as far as eligible nodes exist. A node is eligible if
 * it has a data directory and is neither dead nor draining. A replica without a
 * destination stays, because its node may return. New replicas get new ids.
 * Increments the map's version.
 * Errors: -EALREADY nothing would change; -ENOMEM the caller must discard
 *         the map */
MUST_CHECK int map_spread(Gabion__ClusterMap *map);

/* Drop the replicas for which there are no eligible nodes, if that leaves
 * map->min_replicas, or two with `allows_pair`. Leaves the map's version alone.
 * Errors: -ENOMEM */
MUST_CHECK int map_spread_trim(Gabion__ClusterMap *map, bool allows_pair);

/* Append a shard without slots, with as many replicas as shard 0 has if there
 * are enough eligible nodes. Leaves the map's version alone. Errors: -ENOSPC no
 * node is eligible; -ENOMEM. The caller must discard the map after any of
 * them. */
MUST_CHECK int map_spread_add_shard(Gabion__ClusterMap *map);

/* Give a node that has just got its first data directory an even part of the
 * replicas on its host, which the first of a host's nodes to start gets all of.
 * Does nothing in a cluster on one host, and leaves the map's version alone.
 * Errors: -ENOMEM the caller must discard the map */
MUST_CHECK int map_spread_within_host(Gabion__ClusterMap *map, uint32_t node);

/* Which nodes shall have the replicas of the metadata shards when nodes have
 * been added or given up: as few moves as can be, in distinct zones as far as
 * there are zones, to the nodes that have least for their weight.
 *
 * A zone here is a failure domain (proto/failure_domain.h). Once the blocks are
 * spread over the domains, replicas also move from a domain that has more than
 * its share to one that was added or has returned. */
#pragma once

#include "common/err.h"
#include "proto/cluster_map.h"

/* Move the replicas of nodes that are dead or draining to others, and give each
 * shard as many replicas as it should have (map->replicas), as far as there are
 * nodes that are neither and have a data directory. Without a node to move it
 * to, a replica stays: its node may come back. New replicas get new ids. Makes
 * the map the next version. Errors: -EALREADY nothing is to be done; -ENOMEM,
 * -EIO: the map is to be thrown away */
MUST_CHECK int map_spread(Gabion__ClusterMap *map);

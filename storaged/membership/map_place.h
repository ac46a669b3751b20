/* Which nodes shall have the blocks of files when nodes have come, been given
 * up, drained, or given another weight: the placement of the cluster map
 * follows them (common/object/placement.h). */
#pragma once

#include "common/err.h"
#include "proto/cluster_map.h"

/* Whether the placement is not what the nodes ask for: one that may have blocks
 * is a home of none, or one that may not have any is a home. */
bool map_place_is_due(const Gabion__ClusterMap *map);

/* Nodes that may be given blocks. */
size_t map_place_count_usable(const Gabion__ClusterMap *map);

/* Place blocks anew. Nodes that are dead or draining stay in the lists, behind
 * the homes, for they may have blocks that have not moved yet. Makes the map
 * the next version.
 *
 * A placement that is spread over the hosts stays so. One that is not keeps
 * ignoring hosts until map_place_by_host(), which moves much of the data.
 *
 * Errors: -ENOSPC fewer nodes may have blocks than the default policy needs:
 * the placement is as it was, and a node that is dead may come back -EALREADY
 * nothing changes; -ENOMEM */
MUST_CHECK int map_place(Gabion__ClusterMap *map);

/* Spread the blocks over the failure domains (proto/failure_domain.h). Makes
 * the map the next version. Errors: -EALREADY they are spread; -ENOSPC fewer
 * nodes are usable than the default policy needs; -ENOMEM */
MUST_CHECK int map_place_by_host(Gabion__ClusterMap *map);

/* Have homes for each block of a policy (common/object/policy.h) that is to be
 * used. Blocks that are at home stay there. Makes the map the next version.
 *
 * Errors, with the reason in `msg`: -ENOSPC there are not so many nodes;
 * -EINVAL no such policy. -EALREADY there are enough homes; -ENOMEM */
MUST_CHECK int map_place_admit(Gabion__ClusterMap *map,
                               uint32_t policy,
                               struct errmsg *msg);

/* Place blocks, when that is due and there are enough nodes, and replicas
 * (map_spread.h). Makes the map the next version, once. Errors: -EALREADY
 * nothing is to be done; -ENOMEM, -EIO: the map is to be thrown away */
MUST_CHECK int map_rearrange(Gabion__ClusterMap *map);

/* Updates the block placement in the cluster map (common/object/placement.h)
 * after nodes were added, declared dead, drained or reweighted. A block's
 * *home* is the node that the placement assigns it to. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"

/* Whether enough nodes are eligible to give each block of a stripe a home. */
bool map_place_has_enough(const Gabion__ClusterMap *map);

/* Whether the placement is out of date: an eligible node is the home of no
 * block, or an ineligible node is a home. */
bool map_place_is_stale(const Gabion__ClusterMap *map);

/* Whether the node is eligible for blocks. */
bool map_place_is_usable(const Gabion__Node *node);

/* The result of two edits, each of which returns -EALREADY if it changes
 * nothing. */
int map_place_combine(int first_rc, int second_rc);

/* Replace a table of an encoded map. Errors: -EALREADY it is equal; -ENOMEM */
MUST_CHECK int map_place_store(const struct placement *placement,
                               uint32_t **table,
                               size_t *n_ids,
                               uint32_t *width);

/* Return the number of nodes that are eligible for blocks. */
size_t map_place_count_usable(const Gabion__ClusterMap *map);

/* Recompute the placement and increment the map's version. Dead and draining
 * nodes stay in the lists, after the homes, because they may have blocks that
 * have not moved yet.
 *
 * A placement that is spread over the hosts stays so. One that is not keeps
 * ignoring hosts until map_place_by_host(), which moves much of the data.
 *
 * Errors: -ENOSPC    fewer nodes are eligible than the default policy needs;
 *                    the placement is unchanged, as a dead node may return
 *         -EALREADY  nothing would change
 *         -ENOMEM */
MUST_CHECK int map_place(Gabion__ClusterMap *map);

/* Spread the blocks over the failure domains (cluster/map/failure_domain.h) and
 * increment the map's version.
 * Errors: -EALREADY they are already spread; -ENOSPC fewer nodes are eligible
 *         than the default policy needs; -ENOMEM */
MUST_CHECK int map_place_by_host(Gabion__ClusterMap *map);

/* Ensure that every block of a stripe under `policy` (common/object/policy.h)
 * has a home, before the policy is used. Existing homes do not change.
 * Increments the map's version.
 * Errors: -ENOSPC too few nodes, and -EINVAL no such policy, both described in
 *         `msg`; -EALREADY there are enough homes; -ENOMEM */
MUST_CHECK int map_place_add_policy(Gabion__ClusterMap *map,
                                    uint32_t policy,
                                    struct errmsg *msg);

/* Update the block placement, if it is out of date and there are enough nodes,
 * and the replica assignment (map_spread.h). Increments the map's version once.
 * Errors: -EALREADY nothing would change; -ENOMEM, -EIO the caller must discard
 *         the map */
MUST_CHECK int map_rearrange(Gabion__ClusterMap *map);

/* Let the table grow with the cluster from now on, if that has classes, tiers
 * or very many nodes. The map records this in its client_level. */
void map_place_allow_growth(Gabion__ClusterMap *map);

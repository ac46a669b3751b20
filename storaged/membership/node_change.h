/* An administrator's changes to a node: drain, reweight, rezone, remove. Pure:
 * modifies a map or returns the reason why it cannot. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"

/* Turn `map` into its next version, reassigning blocks and replicas if
 * necessary. After an error the caller must discard the map.
 * Errors, described in `msg`: -ENOENT no such node; -ENOSPC too few other nodes
 * for the blocks or replicas; -EBUSY the node to remove is still assigned
 * blocks or replicas; -EINVAL unknown change, or an invalid weight or zone;
 * -EALREADY nothing would change; -ENOMEM, -EIO */
MUST_CHECK int node_change_apply(Gabion__ClusterMap *map,
                                 const Gabion__ChangeNodeRequest *request,
                                 struct errmsg *msg);

/* Call this before node_change_apply(). If the request leaves too few nodes for
 * a policy that was once admitted, assign fewer nodes to each partition, and
 * return the number of nodes left. The caller must then verify that no wider
 * policy is in use. Otherwise return 0. */
uint32_t node_change_narrow(Gabion__ClusterMap *map,
                            const Gabion__ChangeNodeRequest *request);

/* As node_change_narrow(), for the table of a class. Returns whether it has
 * been narrowed, to `*ret_n_left` homes, which may be 0. */
bool node_change_narrow_class(Gabion__ClusterMap *map,
                              const Gabion__ChangeNodeRequest *request,
                              uint32_t disk_class,
                              uint32_t *ret_n_left);

/* The placement tables of the classes of disks (docs/design/tiers.md). No
 * function changes the map's version. After -ENOMEM, the caller must discard
 * the map. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"

/* Check that the class of `tier`, a policy, has the nodes and the failure
 * domains for it. Errors: -ENOSPC, described in `msg` */
MUST_CHECK int map_classes_check(const Gabion__ClusterMap *map,
                                 uint32_t tier,
                                 struct errmsg *msg);

/* Ensure that every block of `tier` has a home in its class.
 * Errors: those of map_classes_check(); -EALREADY it has; -ENOMEM */
MUST_CHECK int map_classes_admit(Gabion__ClusterMap *map,
                                 uint32_t tier,
                                 struct errmsg *msg);

/* List the tiers of the policy. Errors: -EALREADY they are listed, or the
 * policy has no tiers; -ENOMEM */
MUST_CHECK int map_classes_add_hot(Gabion__ClusterMap *map, uint32_t policy);

/* Update all tables after a change of the nodes.
 * Errors: -EALREADY nothing has changed; -ENOMEM */
MUST_CHECK int map_classes_place(Gabion__ClusterMap *map);

/* Whether a table lacks an eligible node, or assigns blocks to another. */
bool map_classes_are_stale(const Gabion__ClusterMap *map);

/* Whether some table assigns a block to the node. */
bool map_classes_is_home(const Gabion__ClusterMap *map, uint32_t node);

/* The number of nodes of the class that are eligible for blocks. */
uint32_t map_classes_count(const Gabion__ClusterMap *map, uint32_t disk_class);

/* Lower the number of homes of a class that has a table; 0 removes the table.
 * No policy in use may need more. */
void map_classes_narrow(Gabion__ClusterMap *map,
                        uint32_t disk_class,
                        uint32_t n_homes);

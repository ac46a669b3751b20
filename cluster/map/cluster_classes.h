/* Classes of disks in the cluster map (docs/design/tiers.md). */
#pragma once

#include "cluster/map/cluster_map.h"

/* The table of a class, borrowed; NULL if no policy names the class. */
Gabion__ClassTable *cluster_classes_find(const Gabion__ClusterMap *message,
                                         uint32_t disk_class);

/* The number of assigned nodes in the lists of a class, or of DISK_CLASS_ANY.
 * 0: the class has no table. */
uint32_t cluster_classes_n_assigned(const struct cluster_map *map,
                                    uint32_t disk_class);

/* The classes whose hot tiers spill, for policy_for_writes(). */
uint32_t cluster_classes_spilling(const struct cluster_map *map);

/* Whether writes that lack nodes may spill to a narrower code. */
bool cluster_classes_may_narrow(const struct cluster_map *map);

/* Whether one of `policies` has the codings and classes of both tiers of
 * `policy`. */
bool cluster_classes_has_pair(const uint32_t *policies,
                              size_t n,
                              uint32_t policy);

/* Whether the map has all that the codings and classes of `policy` need. */
bool cluster_classes_cover(const struct cluster_map *map, uint32_t policy);

/* Parts of cluster_map_decode(), after the placement, and of
 * cluster_map_encode(). Errors: -ENOMEM */
MUST_CHECK int cluster_classes_decode(const Gabion__ClusterMap *message,
                                      struct cluster_map *map);
MUST_CHECK int cluster_classes_encode(const struct cluster_map *map,
                                      Gabion__ClusterMap *message);

/* A copy of the placement's table, which the caller frees, and its number of
 * ids. NULL when out of memory. */
uint32_t *cluster_classes_copy_table(const struct placement *placement,
                                     size_t *ret_n);

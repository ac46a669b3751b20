/* How many hosts and zones may fail at this moment. Nodes are on one host if
 * their addresses have the same host part, or if they report the same machine.
 */
#pragma once

#include <stddef.h>

#include "cluster/health/cluster_status.h"

/* The warning for a cluster whose placement ignores its hosts. */
struct host_tolerance {
    size_t n_hosts; /* with a node that is not dead */
    int n_losable;  /* any this many may fail without making data or metadata
                       unavailable; never negative */
    /* The same for zones. A host without a zone counts as one, unless no node
     * has a zone: then both are 0. */
    size_t n_zones;
    int n_losable_zones;
};

/* Compute the tolerance from the placement table, the replicas of the shards,
 * and the state of the nodes. While blocks or replicas may be elsewhere than
 * the map specifies, the result is a lower bound. `status` has been filled in
 * by status_query(). */
struct host_tolerance host_tolerance_get(const struct cluster_status *status);

/* Like host_tolerance_get(), but counts only the failures that also leave
 * enough nodes for writes under the default policy. */
struct host_tolerance host_tolerance_get_writable(
    const struct cluster_status *status);

/* What may fail of one class of disks, while all other nodes stay up. */
struct class_tolerance {
    int n_nodes;
    int n_hosts; /* with all their disks of the class */
};

struct class_tolerance host_tolerance_of_class(
    const struct cluster_status *status,
    uint32_t disk_class);

/* Whether the cluster needs `gabion cluster spread`. */
bool host_tolerance_needs_spread(const struct cluster_map *map);

/* Which nodes share a host, a zone or a filesystem. The cost is that of a sort,
 * so this suits thousands of nodes. */
#pragma once

#include "cluster/health/cluster_status.h"
#include "common/memory/arena.h"

enum node_grouping {
    GROUP_BY_FILESYSTEM, /* of the data, among the nodes that are up */
    GROUP_BY_MACHINE,    /* as the nodes report it */
    GROUP_BY_HOST,       /* the host part of the address, or the machine */
    /* A node without a zone is in that of its host. A host without a zone is a
     * group of its own. */
    GROUP_BY_ZONE
};

/* For each node of the map, return the index of the first node of its group. */
uint64_t *node_groups_find(const struct cluster_status *status,
                           enum node_grouping grouping,
                           struct arena *arena);

/* Whether any node has a zone. */
bool node_groups_has_zones(const struct cluster_map *map);

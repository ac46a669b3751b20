/* The hint that one disk limits the capacity of the cluster. */
#pragma once

#include "cluster/map/cluster_space.h"
#include "common/err.h"

/* Whether a node will be full while a third of the cluster's space is still
 * free. If so, `ret_warning` names it and the remedy. */
bool bottleneck_describe(const struct cluster_space *space,
                         const struct cluster_map *map,
                         struct errmsg *ret_warning);

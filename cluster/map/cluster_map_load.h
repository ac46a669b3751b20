/* Reading cluster.conf when the cluster has a newer map. */
#pragma once

#include "cluster/map/cluster_map.h"

/* As cluster_map_load(), but a large cluster gets an arbitrary placement,
 * because computing the real one can take seconds. No cluster may be formed
 * from the result. */
MUST_CHECK int cluster_map_load_unplaced(const char *path,
                                         struct cluster_map **ret_map,
                                         struct errmsg *msg);

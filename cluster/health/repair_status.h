/* How many objects need repair, and how many more failures their blocks
 * tolerate. */
#pragma once

#include "cluster/health/cluster_status.h"

/* Sum up the block state that the leaders report. The nodes and shards in
 * `status` must already be classified. */
struct repair_status status_repair(const struct cluster_status *status);

enum repair_obstacle status_find_obstacle(const struct repair_status *repair);

/* Following the cluster map while a command runs for long. */
#pragma once

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

/* Ask the nodes of `*map`, a counted reference, for a newer one, which takes
 * its place. Without an answer within seconds it stays. Errors: -ENOMEM */
MUST_CHECK int newest_map(struct rpc_client *rpc, struct cluster_map **map);

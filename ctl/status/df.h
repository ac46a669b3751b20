/* `gabion df`: the space that files use and that is still available to them. */
#pragma once

#include <stdio.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

/* Query the nodes and print the result as text or as one JSON object. Errors,
 * described in `msg`: no node replies; -ENOMEM */
MUST_CHECK int df_show(struct rpc_client *rpc,
                       struct cluster_map *map,
                       bool json,
                       FILE *file,
                       struct errmsg *msg);

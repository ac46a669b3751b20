/* `gabion df`: what files have and can still have. */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

/* Ask the nodes, and print for people or as one JSON object. Errors, told in
 * `msg`: no node answers; -ENOMEM */
MUST_CHECK int df_show(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       bool json,
                       FILE *file,
                       struct errmsg *msg);

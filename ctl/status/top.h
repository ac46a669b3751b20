/* `gabion top`: what the cluster is doing now. */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "ctl/status/status.h"
#include "proto/cluster_map.h"

/* Print what nodes do, each second anew, over what was there before; `once`: a
 * single time, as text. Ends when the output does, or by a signal. Errors:
 * those of status_collect() */
MUST_CHECK int top_show(struct rpc_client *rpc,
                        struct cluster_map *map,
                        bool once,
                        FILE *file);

/* Print what has happened from one state of the cluster to a later one of the
 * same map. */
void top_print(const struct cluster_status *before,
               const struct cluster_status *now,
               double seconds,
               FILE *file);

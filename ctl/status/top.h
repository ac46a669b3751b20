/* `gabion top`: what the cluster is doing now. */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "ctl/status/status.h"
#include "proto/cluster_map.h"

/* Print the nodes' activity, redrawing the screen every second. With `once`,
 * print it a single time as plain text. Runs until the output is closed or a
 * signal arrives. Errors: those of status_collect() */
MUST_CHECK int top_show(struct rpc_client *rpc,
                        struct cluster_map *map,
                        bool once,
                        FILE *file);

/* Print the activity between two status samples of the same map. */
void top_print(const struct cluster_status *before,
               const struct cluster_status *now,
               double seconds,
               FILE *file);

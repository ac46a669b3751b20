/* `gabion top`: what the cluster is doing now. */
#pragma once

#include <stdio.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "ctl/status/status.h"
#include "proto/metadata.pb-c.h"

/* Print the activity of nodes and clients, redrawing the screen every second.
 * With `once`, print it a single time as plain text. Runs until the output is
 * closed or a signal arrives. Errors: those of status_collect() */
MUST_CHECK int top_show(struct rpc_client *rpc,
                        struct cluster_map *map,
                        bool once,
                        FILE *file);

/* Print the activity between two status samples, which are `seconds` apart. */
void top_print(const struct cluster_status *before,
               const struct cluster_status *now,
               double seconds,
               FILE *file);

/* Sort a list from mount_list_fetch() by load, and print its first entries. */
void top_print_clients(Gabion__ListMountsReply *list, FILE *file);

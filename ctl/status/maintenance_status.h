/* What `gabion status` and `gabion node list` show of nodes in maintenance. */
#pragma once

#include <stdio.h>

#include "cli/output/json.h"
#include "cluster/map/cluster_map.h"

/* Print a line for each group of nodes whose maintenance ends together. */
void maintenance_status_print(const struct cluster_map *map, FILE *file);

/* If the node is in maintenance, add "maintenance_until", in seconds since the
 * epoch, to a JSON object. */
void maintenance_status_put(const struct cluster_node *node, json_t **object);

/* The state of each node, for `gabion node list` and `gabion status`. */
#pragma once

#include <stdio.h>

#include "cluster/health/node_state.h"
#include "ctl/status/status.h"

/* Print the nodes with their state and usage, as text or as one JSON object. */
void node_list(const struct cluster_status *status, bool json, FILE *file);

/* Add the node's host as "host" to a JSON object, and its zone as text, or ""
 * if it has none, as `zone_key`. */
void node_list_put_place(const struct cluster_node *node,
                         const char *zone_key,
                         json_t **object);

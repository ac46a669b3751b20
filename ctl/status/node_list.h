/* The state of each node, for `gabion node list` and `gabion status`. */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "ctl/status/status.h"

/* What a node is, in a word, as --help explains them; `i` is its place in the
 * map. Static. */
const char *node_state(const struct cluster_status *status, size_t i);

/* Print the nodes, what they are and have, for people or as one JSON object. */
void node_list(const struct cluster_status *status, bool json, FILE *file);

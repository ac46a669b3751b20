/* The state of a node, as commands name it. Pure. */
#pragma once

#include "cluster/health/cluster_status.h"

/* Return the state of the node at index `i` of the map, as one of the words
 * that --help explains. Static. */
const char *node_state(const struct cluster_status *status, size_t i);

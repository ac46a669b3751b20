/* The slow disks and links in `gabion status`, as the nodes have found them. */
#pragma once

#include <stddef.h>

#include "ctl/status/status.h"

/* Add the nodes that are slow, or were so when they went down, to a JSON
 * object, as the member "slow_nodes". */
void status_slow_put(const struct cluster_status *status, json_t **object);

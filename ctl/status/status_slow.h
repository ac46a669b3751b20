/* The slow disks and links in `gabion status`, as the nodes have found them. */
#pragma once

#include <stddef.h>

#include "ctl/status/status.h"

/* Call `report` for each node that is slow, or was so when it went down. */
void status_slow_warn(const struct cluster_status *status,
                      status_warning_cb *report,
                      void *context);

/* Add those nodes to a JSON object, as the member "slow_nodes". */
void status_slow_put(const struct cluster_status *status, json_t **object);

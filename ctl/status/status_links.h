/* The faulty network links in `gabion status`, as nodes, mounts, gateways and
 * the command itself have found them. */
#pragma once

#include <stddef.h>

#include "ctl/status/status.h"

/* The number of pairs of nodes with a faulty link. Those of clients do not
 * count, because no client decides on the health of the cluster. */
size_t status_links_count(const struct cluster_status *status);

/* Call `report` once for each likely cause: a machine that several faults have
 * in common, or else a single link. */
void status_links_warn(const struct cluster_status *status,
                       status_warning_cb *report,
                       void *context);

/* Add the member "link_faults" to a JSON object. */
void status_links_put(const struct cluster_status *status, json_t **object);

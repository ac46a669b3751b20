/* The faulty network links in `gabion status`, as nodes, mounts, gateways and
 * the command itself have found them. */
#pragma once

#include <stddef.h>

#include "cluster/health/link_status.h"
#include "ctl/status/status.h"

/* Wait up to `until_ms` for the verdicts on this machine's failed calls, except
 * to nodes that others find down too, and update `own_faults`. Returns whether
 * a node that has not replied can now be queried through a relay. */
bool status_links_await_relays(struct cluster_status *status,
                               struct rpc_client *rpc,
                               int64_t until_ms);

/* Add the member "link_faults" to a JSON object. */
void status_links_put(const struct cluster_status *status, json_t **object);

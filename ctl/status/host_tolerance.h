/* How many hosts may fail at this moment, for `gabion status`. A host is the
 * host part of a node's address, whatever zones the nodes have. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "ctl/status/status.h"

/* The warning for a cluster whose placement ignores its hosts. */
#define HOST_TOLERANCE_WARNING                                        \
    "blocks are not spread over the hosts, so one host may hold too " \
    "many of them: run 'gabion cluster spread'"

struct host_tolerance {
    size_t n_hosts; /* with a node that is not dead */
    int n_losable;  /* any this many may fail without making data or metadata
                       unavailable; never negative */
};

/* Compute the tolerance from the placement table, the replicas of the shards,
 * and the state of the nodes. While blocks or replicas may be elsewhere than
 * the map specifies, the result is a lower bound. `status` has been filled in
 * by status_collect(). */
struct host_tolerance host_tolerance_get(const struct cluster_status *status);

/* Whether HOST_TOLERANCE_WARNING applies to the cluster. */
bool host_tolerance_needs_spread(const struct cluster_map *map);

/* Print one line of text. */
void host_tolerance_print(const struct cluster_status *status, FILE *file);

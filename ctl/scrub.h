/* `gabion scrub`: showing and starting the nodes' verification of their
 * blocks. */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

enum scrub_result {
    SCRUB_CLEAN,
    SCRUB_DAMAGED,   /* blocks or replicas were found damaged */
    SCRUB_INCOMPLETE /* some nodes that should be up do not reply */
};

struct scrub_options {
    bool now;            /* begin a pass and wait for its end */
    bool allow_deletion; /* end the nodes' mass-deletion alarms */
    bool json;           /* print one JSON object */
};

/* Query all nodes and print their replies to `file`. The progress of a pass is
 * shown on `progress`, unless that is NULL. */
enum scrub_result scrub_nodes(struct rpc_client *rpc,
                              const struct cluster_map *map,
                              const struct scrub_options *options,
                              FILE *progress,
                              FILE *file);

/* What a command of `gabion` needs to run on a cluster. */
#pragma once

#include <stdio.h>

#include "common/rpc/rpc_client.h"
#include "ctl/arguments.h"
#include "proto/cluster_map.h"

/* All pointers are borrowed. */
struct invocation {
    struct rpc_client *rpc;
    struct cluster_map *map;
    const struct arguments *arguments;
    FILE *file; /* for the result: text, or one JSON object with --json */
};

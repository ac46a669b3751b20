/* The part of `gabion fsck` that checks all data: every object that the shards
 * list has all its blocks, each block matches its checksums, and parity matches
 * the data. The cluster keeps running, so apparent damage is checked again
 * before it is reported: the object may have been deleted, or its blocks may be
 * moving between nodes. */
#pragma once

#include <stdio.h>

#include "cli/output/json.h"
#include "cluster/map/cluster_map.h"
#include "common/rpc/rpc_client.h"
#include "ctl/fsck/fsck.h"

/* Check all objects and report damage to the nodes and shards, which repair it.
 * Prints the result to `file` or, with `options->json`, adds it to the JSON
 * object `*json` as "data". Progress is shown on `progress`, unless that is
 * NULL. */
enum fsck_result fsck_data(struct rpc_client *rpc,
                           struct cluster_map *map,
                           const struct fsck_options *options,
                           FILE *progress,
                           FILE *file,
                           json_t **json);

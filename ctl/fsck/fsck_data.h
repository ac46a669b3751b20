/* The part of `gabion fsck` that checks all data: every object that the shards
 * know has all its blocks, each matches its checksums, and parity matches the
 * data. The cluster works on meanwhile, so what looks bad is looked at again
 * before it is told: it may have been deleted, or on its way from node to node.
 */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "common/rpc/rpc_client.h"
#include "ctl/fsck/fsck.h"
#include "proto/cluster_map.h"

/* Check all objects, report what is damaged to the nodes and shards, which
 * repair it, and print which files it concerns: for people, or as a JSON
 * object. Progress shows on `progress`, unless that is NULL. */
enum fsck_result fsck_data(struct rpc_client *rpc,
                           struct cluster_map *map,
                           const struct fsck_options *options,
                           FILE *progress,
                           FILE *file);

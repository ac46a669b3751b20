/* `gabion repair` and `gabion rebalance`: waits until every block is at its
 * home. To the cluster both are one thing: blocks that are not where they
 * should be, whether a disk has lost them or the map wants them elsewhere. */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

enum healing_result {
    HEALING_WHOLE, /* every block is at home */
    HEALING_LOST,  /* but for objects that have lost too many blocks */
    HEALING_FAILED /* nothing is known: told in the errmsg */
};

struct healing_options {
    bool now;  /* have the shards look for the blocks of all objects first */
    bool json; /* for programs */
};

/* Takes as long as it takes, while nodes that are down are waited for. How far
 * it is shows on `progress`, unless that is NULL; the end is printed. */
enum healing_result healing_watch(struct rpc_client *rpc,
                                  struct cluster_map *map,
                                  const struct healing_options *options,
                                  FILE *progress,
                                  FILE *file,
                                  struct errmsg *msg);

/* `gabion repair` and `gabion rebalance`: wait until every block is on its
 * assigned node. The cluster treats both alike, because a block that a disk has
 * lost and one that the map has reassigned are both missing from their node. */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

enum healing_result {
    HEALING_WHOLE, /* every block is on its assigned node */
    HEALING_LOST,  /* done, but some objects lost too many blocks */
    HEALING_FAILED /* state unknown; see the errmsg */
};

struct healing_options {
    bool now;  /* first make the shards check the blocks of all objects */
    bool json; /* print JSON */
};

/* Wait for healing to finish and print the result. There is no time limit, and
 * nodes that are down are waited for. Progress is shown on `progress`, unless
 * that is NULL. */
enum healing_result healing_watch(struct rpc_client *rpc,
                                  struct cluster_map *map,
                                  const struct healing_options *options,
                                  FILE *progress,
                                  FILE *file,
                                  struct errmsg *msg);

/* `gabion repair` and `gabion rebalance`: wait until every block and replica is
 * on its assigned node. The cluster treats both alike, because a block that a
 * disk has lost and one that the map has reassigned are both missing from their
 * node. */
#pragma once

#include <stdio.h>

#include "cluster/map/cluster_map.h"
#include "common/rpc/rpc_client.h"

enum repair_wait_result {
    REPAIR_WAIT_DONE,    /* every block is on its assigned node */
    REPAIR_WAIT_LOST,    /* done, but some objects lost too many blocks */
    REPAIR_WAIT_REDUCED, /* done, without full redundancy; see the errmsg */
    REPAIR_WAIT_FAILED   /* state unknown; see the errmsg */
};

struct repair_wait_options {
    bool now;        /* first make the shards check the blocks of all objects */
    bool json;       /* print JSON */
    bool awaits_new; /* wait for added nodes that have never started */
    bool needs_redundancy; /* succeed only with full redundancy */
};

/* Wait for the repair to finish and print the result. There is no time limit,
 * and nodes that are down are waited for. Progress is shown on `progress`,
 * unless that is NULL. */
enum repair_wait_result repair_wait(struct rpc_client *rpc,
                                    struct cluster_map *map,
                                    const struct repair_wait_options *options,
                                    FILE *progress,
                                    FILE *file,
                                    struct errmsg *msg);

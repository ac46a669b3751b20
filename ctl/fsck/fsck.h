/* `gabion fsck`: consistency check of the cluster's metadata and data. */
#pragma once

#include <stdio.h>

#include "cluster/map/cluster_map.h"
#include "common/rpc/rpc_client.h"

enum fsck_result {
    FSCK_CLEAN,      /* everything was checked, nothing found */
    FSCK_ERRORS,     /* something was found */
    FSCK_INCOMPLETE, /* something could not be checked */
    FSCK_LOST,       /* data is lost */
};

struct fsck_options {
    bool metadata; /* check only the metadata */
    bool quick;    /* data: check only that the blocks exist */
    bool json;     /* print JSON */
};

/* Check the database of each shard, the cross-shard references (crossings.h)
 * and, unless `options->metadata` is set, all data (fsck_data.h). There is no
 * time limit as long as the shards reply. Prints the findings as text or as one
 * JSON object. Progress is shown on `progress`, unless that is NULL. */
enum fsck_result fsck_run(struct rpc_client *rpc,
                          struct cluster_map *map,
                          const struct fsck_options *options,
                          FILE *progress,
                          FILE *file);

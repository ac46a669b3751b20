/* `gabion fsck`: whether what the cluster keeps contradicts itself. */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

enum fsck_result {
    FSCK_SOUND,      /* everything was checked, nothing found */
    FSCK_FINDINGS,   /* something was found */
    FSCK_INCOMPLETE, /* something could not be checked */
    FSCK_LOST,       /* data is lost */
};

struct fsck_options {
    bool metadata; /* that alone */
    bool quick;    /* data: only whether the blocks are there */
    bool json;     /* for programs */
};

/* Check the metadata, then, unless it is to be that alone, all data
 * (fsck_data.h), and print what is found: for people, or as one JSON object.
 * How far it is shows on `progress`, unless that is NULL. */
enum fsck_result fsck_run(struct rpc_client *rpc,
                          struct cluster_map *map,
                          const struct fsck_options *options,
                          FILE *progress,
                          FILE *file);

/* Let each metadata shard check its database, one after the other, compare what
 * they say of one another (crossings.h), and print what is found, for people or
 * as one JSON object. Takes as long as it takes, while the shards answer. */
enum fsck_result fsck_metadata(struct rpc_client *rpc,
                               const struct cluster_map *map,
                               bool json,
                               FILE *file);

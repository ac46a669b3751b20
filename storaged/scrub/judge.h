/* Queries the shards for the state ("verdict") of objects (JudgeObjects). */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"
#include "proto/validate.h"

/* An object to query, and the shard's reply. */
struct judged {
    struct object_id id;
    bool is_old;                 /* see HeldObject in metadata.proto */
    uint32_t damaged;            /* number of its blocks found damaged */
    enum object_verdict verdict; /* 0: no reply */
    uint64_t layout;             /* the layout that the verdict refers to */
};

/* The parameters of a query. All pointers are borrowed. */
struct judge {
    struct rpc_client *rpc;
    const struct cluster_map *map;
    bool (*is_over)(void *context); /* returns true to abort */
    void *context;                  /* for is_over */
};

/* Query `n` distinct objects. The array is sorted by shard. Blocks for a few
 * seconds if a shard does not reply; its objects then have no verdict.
 * Errors: -ENOMEM; -ECANCELED `is_over` returned true */
MUST_CHECK int judge_objects(const struct judge *judge,
                             struct judged *objects,
                             size_t n);

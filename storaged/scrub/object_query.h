/* Queries the shards for the state ("verdict") of objects (JudgeObjects). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "cluster/validate/validate.h"
#include "common/err.h"
#include "common/object_id.h"
#include "common/rpc/rpc_client.h"

/* An object to query, and the shard's reply. */
struct queried_object {
    struct object_id id;
    bool is_old;      /* see HeldObject in metadata.proto */
    uint32_t damaged; /* number of its blocks found damaged */
    bool renews_mark; /* see HeldObject */
    /* If `loan` is not 0, `borrower` is asked about that loan of the object,
     * instead of the object's own shard. */
    uint64_t loan;
    uint32_t borrower;
    enum object_state verdict; /* 0: no reply */
    uint64_t layout;           /* the layout that the verdict refers to */
};

/* The parameters of a query. All pointers are borrowed. */
struct object_query {
    struct rpc_client *rpc;
    const struct cluster_map *map;
    bool (*should_abort)(void *context); /* returns true to abort */
    void *context;                       /* for should_abort */
};

/* Query `n` distinct objects. The array is sorted by shard. Blocks for a few
 * seconds if a shard does not reply; its objects then have no verdict.
 * Errors: -ENOMEM; -ECANCELED `should_abort` returned true */
MUST_CHECK int object_query_run(const struct object_query *object_query,
                                struct queried_object *objects,
                                size_t n);

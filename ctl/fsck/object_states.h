/* Queries a shard about the objects that fsck is checking (JudgeObjects). */
#pragma once

#include "cluster/map/cluster_map.h"
#include "cluster/validate/validate.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "ctl/fsck/page_check.h"

struct object_states {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed */
    uint32_t shard;       /* to query: the objects' owner or a borrower */
    bool reports_missing; /* have the owner repair their `n_missing` blocks */
    bool checks_loans;    /* have the owner report its loans to `borrower` */
    uint32_t borrower;
    struct checked_object *objects[CLASSIFY_OBJECTS_MAX]; /* borrowed */
    size_t n;                                             /* may be 0 */
};

/* Set each object's `is_marked`, and `is_referenced` to whether it is live in
 * the shard. With `checks_loans`, also set `is_lent`.
 *
 * Errors, described in `msg`: -EPROTO; those of to_shard() */
MUST_CHECK int object_states_query(const struct object_states *query,
                                   struct errmsg *msg);

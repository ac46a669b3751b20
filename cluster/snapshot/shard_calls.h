/* RPCs to the leaders of all shards in parallel. The leaders that one round of
 * calls has found are tried first in the next. For one thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "cluster/validate/validate.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

/* The latest call to a shard. */
struct shard_result {
    uint32_t node; /* that was called */
    /* The reply's error; -EHOSTUNREACH no leader has replied; -EACCES;
     * -ECANCELED; -ENOMEM */
    int rc;
    ProtobufCMessage *reply; /* owned; NULL: none */
};

/* Zero it, set the fields up to `context`, and release it with
 * shard_calls_close(). */
struct shard_calls {
    struct rpc_client *rpc;              /* borrowed */
    const struct cluster_map *map;       /* borrowed */
    bool (*should_abort)(void *context); /* polled; may be NULL */
    void *context;                       /* borrowed, for should_abort */
    struct shard_result results[SHARDS_MAX];
};

struct shard_round {
    const struct rpc_method *method;
    ProtobufCMessage *request; /* borrowed; gets each shard's number */
    int64_t attempt_ms;        /* the timeout of each call */
    /* How long to search for a leader. 0: make one call, to the node of the
     * previous round. */
    int64_t search_ms;

    /* Instead of `request`: return the request for a shard, which is borrowed
     * until the next call, or NULL to skip the shard and keep its result. */
    ProtobufCMessage *(*prepare)(void *context, uint32_t shard);
    void *context; /* borrowed, for prepare */
};

/* Run a round, and update the results. */
void shard_calls_run(struct shard_calls *calls,
                     const struct shard_round *round);

/* Return the first error among the results, other than `ignored`, and describe
 * it in `msg`. */
MUST_CHECK int shard_calls_check(const struct shard_calls *calls,
                                 int ignored,
                                 struct errmsg *msg);

void shard_calls_close(struct shard_calls *calls);

/* What the services of usage and quotas need from their node. */
#pragma once

#include "common/rpc/rpc_client.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/state/cluster_view.h"

/* The timeout of a call to another shard. It allows for an election. */
#define USAGE_CALL_MS 3000

/* All pointers are borrowed. */
struct usage_config {
    struct shard *shard;
    struct rpc_client *rpc;
    const struct cluster_view *view; /* NULL: no background job runs */

    /* The term in which the replica serves as the leader, or 0. */
    const uint64_t *term; /* atomic */

    /* Whether this node's disk has room for `size` more bytes. */
    bool (*has_room)(void *context, uint64_t size);
    void *context;
};

static inline uint64_t usage_config_term(const struct usage_config *config)
{
    return __atomic_load_n(config->term, __ATOMIC_ACQUIRE);
}

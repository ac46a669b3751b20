/* How the jobs of a shard's leader reach its database and the other shards.
 * Tests replace it. All calls block, and a failed op may still be applied. */
#pragma once

#include "storaged/meta/usage/usage_read.h"

struct usage_host {
    uint32_t shard;
    uint32_t n_shards;
    const uint16_t *slot_shard; /* borrowed; may be outdated */
    size_t rows_max;            /* shares or names in one op */

    /* usage_read() on the shard's own database. */
    int (*read)(void *context, usage_query *query, void *argument);

    /* Apply an op in any shard, and return its error. */
    int (*change)(void *context, uint32_t shard, Gabion__ChangeUsage *op);

    /* Query any shard. On success the caller frees the reply. */
    int (*query)(void *context,
                 uint32_t shard,
                 Gabion__UsageRequest *request,
                 Gabion__UsageReply **ret_reply);
    void *context; /* borrowed, for the callbacks */
};

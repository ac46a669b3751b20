/* Calls the RPCs of proto/usage.proto, for nodes and tools. One thread at a
 * time may use a client. Calls block.
 *
 * Common errors: -ERR_SLOT_MOVED the
 * map is outdated; -EPROTO; those of leader_call_run() */
#pragma once

#include "cluster/calls/leader_call.h"
#include "cluster/usage/quota.h"
#include "cluster/validate/validate.h"
#include "proto/usage.pb-c.h"

constexpr unsigned USAGE_DIRECTORIES_MAX = 1024; /* in a request */

/* Set the first fields, and zero the rest. */
struct usage_client {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed; may change between calls */
    int64_t timeout_ms;
    bool (*should_abort)(void *context); /* as in struct leader_call */
    void *context;

    uint32_t leaders[SHARDS_MAX];
    /* After a timeout, calls to a shard fail at once until this time. */
    int64_t down_until_ms[SHARDS_MAX];
};

/* Send a request, after setting its cluster and shard. The caller frees the
 * reply. Errors: also that of the reply */
MUST_CHECK int usage_client_read(struct usage_client *client,
                                 uint32_t shard,
                                 Gabion__UsageRequest *request,
                                 Gabion__UsageReply **ret_reply);

/* Send an op, which may be NULL. `ret_reply` may be NULL, and gets only the
 * numbers. Errors: also that of the reply */
MUST_CHECK int usage_client_change(struct usage_client *client,
                                   uint32_t shard,
                                   Gabion__ChangeUsage *op,
                                   Gabion__ChangeUsageReply *ret_reply);

/* List the quotas, with `measures` after a measurement. The caller frees the
 * reply. Errors: also -ETIMEDOUT */
MUST_CHECK int usage_client_list_quotas(struct usage_client *client,
                                        bool measures,
                                        Gabion__ListQuotasReply **ret_reply);

struct usage_total {
    uint64_t ino;
    struct quota_amount used;
    bool is_known;
    char name[NAME_LENGTH_MAX + 1];
};

/* Fill in `used` and `is_known`. An error affects only its shard. */
MUST_CHECK int usage_client_totals(struct usage_client *client,
                                   struct usage_total *totals,
                                   size_t n);

/* List the `n_max` largest subdirectories, by descending size. The caller frees
 * the array. */
MUST_CHECK int usage_client_children(struct usage_client *client,
                                     uint64_t directory,
                                     size_t n_max,
                                     struct usage_total **ret_children,
                                     size_t *ret_n);

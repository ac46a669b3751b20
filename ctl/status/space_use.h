/* What takes the cluster's space, for `gabion df` and the dashboard. */
#pragma once

#include "cli/output/json.h"
#include "ctl/status/status.h"
#include "proto/usage.pb-c.h"

struct space_use {
    uint64_t snapshot_size; /* sums of the shards' ShardStatsReply */
    uint64_t trash_size;
    /* owned; NULL if shard 0 has sent none. The fullest quotas come first. */
    Gabion__ListQuotasReply *figures;
};

/* Takes at most about two seconds. Release the result with space_use_close().
 */
struct space_use space_use_query(struct rpc_client *rpc,
                                 const struct cluster_status *status);
void space_use_close(struct space_use *use);

/* The largest directories of the root, as an array. */
json_t *space_use_largest(const struct space_use *use);

/* An array of at most `n_max` quotas of which at least `share_min` is used,
 * with the fullest first. */
json_t *space_use_quotas(const struct space_use *use,
                         double share_min,
                         size_t n_max);

/* Add "snapshots", "trash", "largest_directories" and "nearly_full_quotas". */
void space_use_put(const struct space_use *use, json_t **object);

void space_use_print(const struct space_use *use, FILE *file);

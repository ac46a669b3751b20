/* The S3 users and buckets that the dashboard shows. The caller owns the
 * returned JSON arrays. */
#pragma once

#include "cli/output/json.h"
#include "ctl/status/status.h"

/* Access keys are left out, because the page may need no login. */
json_t *s3_view_users(const struct cluster_map *map);

/* The largest directories in /buckets, with their usage. Returns NULL if a
 * shard does not reply, or /buckets may be among too many larger directories.
 */
json_t *s3_view_query_buckets(struct rpc_client *rpc,
                              const struct cluster_status *status);

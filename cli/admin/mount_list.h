/* The mounts and S3 gateways of a cluster, as the leader of shard 0 knows
 * them. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "cli/output/json.h"
#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/metadata.pb-c.h"

/* Query the list, until `deadline_ms` (clock_mono_ms()). Every entry has a
 * report, which has only an id if the mount has sent none. Control characters
 * in the texts are replaced. The caller frees the list with
 * gabion__list_mounts_reply__free_unpacked().
 *
 * Errors, described in `msg`: -EHOSTUNREACH shard 0 has no leader; -EACCES the
 * caller is not an administrator; -ENOMEM, -EIO */
MUST_CHECK int mount_list_fetch(struct rpc_client *rpc,
                                const struct cluster_map *map,
                                int64_t deadline_ms,
                                Gabion__ListMountsReply **ret_list,
                                struct errmsg *msg);

/* As mount_list_fetch(), which omits dormant mounts, but with them. Their
 * reports are old or missing, but they may have unsent changes. */
MUST_CHECK int mount_list_fetch_all(struct rpc_client *rpc,
                                    const struct cluster_map *map,
                                    int64_t deadline_ms,
                                    Gabion__ListMountsReply **ret_list,
                                    struct errmsg *msg);

/* "mount", "s3" or "unknown". */
const char *mount_list_kind(const Gabion__MountInfo *mount);

/* Build an array with an object for each entry. */
json_t *mount_list_json(const Gabion__ListMountsReply *list);

/* Print a table. */
void mount_list_print(const Gabion__ListMountsReply *list, FILE *file);

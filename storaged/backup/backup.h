/* Online backup of all metadata. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

struct backup {
    struct rpc_client *rpc;  /* borrowed */
    struct cluster_map *map; /* borrowed: the newest */
    const char *dir;         /* the directory to create (backup_manifest.h) */
    uint32_t keep_s; /* the longest that the cluster keeps its objects */
    FILE *progress;  /* receives progress output; NULL: none */
};

/* Describes a completed backup. */
struct backup_result {
    int64_t taken_ns;           /* its point in time, since the epoch */
    uint64_t size;              /* bytes */
    uint64_t n_inconsistencies; /* metadata inconsistencies: see gabion fsck */
    uint64_t n_missed; /* extents of small files that could not be read */
};

/* Take a backup atomically. The directory is named `dir`.partial until the
 * backup is complete, verified and durable. In the backup, each cross-shard
 * transaction that was in progress is either committed or aborted, and all
 * mount sessions are closed.
 * Errors, described in `msg`: -EEXIST `dir` exists; those of
 * backup_hold.h, backup_point_find() and copy_fetch_run() */
MUST_CHECK int backup_take(const struct backup *backup,
                           struct backup_result *ret_result,
                           struct errmsg *msg);

/* Taking a backup of all metadata while the cluster works. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

struct backup {
    struct rpc_client *rpc;  /* borrowed */
    struct cluster_map *map; /* borrowed: the newest */
    const char *dir;         /* that is to be made (backup_list.h) */
    FILE *progress;          /* where to show how far it is; NULL: nowhere */
};

/* What has been taken. */
struct backup_result {
    int64_t taken_ns; /* the moment that it shows, since the epoch */
    uint64_t size;    /* bytes */
    uint64_t n_found; /* contradictions in the metadata: see gabion fsck */
};

/* Take the backup, whole, checked and durable, or not at all: until then it is
 * called `dir`.partial. Changes over several shards that were under way have
 * happened or not, and no mount is left in it. Errors, told in `msg`: -EEXIST
 * there is something at `dir`; those of backup_point_find() and
 * copy_fetch_run() */
MUST_CHECK int backup_take(const struct backup *backup,
                           struct backup_result *ret_result,
                           struct errmsg *msg);

/* Finds the paths of the files that use damaged objects, by querying the
 * shards. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/object_id.h"
#include "common/rpc/rpc_client.h"
#include "ctl/fsck/damaged_files.h"

struct damaged_object {
    struct object_id id;
    struct data_damage *damages; /* owned */
    size_t n_damages;
};

/* Sort `objects` and find their files, and the snapshots in which data is worse
 * than degraded. The shards scan all their extents and directory entries, and
 * may miss concurrent changes. The caller always releases `*ret_files` with
 * damaged_files_clear(); after an error it holds the results of the other
 * shards.
 *
 * Errors, described in `msg`: -EHOSTUNREACH a shard has no leader; -EPROTO a
 * malformed reply; -ENOMEM; errors that a shard returns */
MUST_CHECK int find_files(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          struct damaged_object *objects,
                          size_t n_objects,
                          struct damaged_files *ret_files,
                          struct errmsg *msg);

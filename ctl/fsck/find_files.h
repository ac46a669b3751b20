/* From damaged objects to the paths of their files, by asking the shards. */
#pragma once

#include "common/err.h"
#include "common/object_id.h"
#include "common/rpc/rpc_client.h"
#include "ctl/fsck/damaged_files.h"
#include "proto/cluster_map.h"

struct damaged_object {
    struct object_id id;
    struct data_damage *damages; /* owned */
    size_t n_damages;
};

/* `objects` are put in order. The shards look through all their extents and
 * names. What changes meanwhile may be missing. `*ret_files` wants
 * damaged_files_clear() in any case: after an error it has what the other
 * shards know. Errors, told in `msg`: -EHOSTUNREACH a shard has no leader;
 * -EPROTO an answer out of form; -ENOMEM; what a shard says */
MUST_CHECK int find_files(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          struct damaged_object *objects,
                          size_t n_objects,
                          struct damaged_files *ret_files,
                          struct errmsg *msg);

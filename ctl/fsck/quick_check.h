/* Queries the nodes' indexes for the blocks of many objects. No block is
 * read. */
#pragma once

#include <stddef.h>

#include "cluster/map/cluster_map.h"
#include "common/rpc/rpc_client.h"
#include "ctl/fsck/page_check.h"

/* Maximum number of objects in one survey: the nodes' limit per request. */
constexpr unsigned QUICK_CHECK_MAX = 1024;

/* Set each object's `state` from the nodes' indexes. An object keeps
 * `needs_check`, for a full check, if it lacks blocks that cannot be on an
 * unreachable node. */
void quick_check_objects(struct rpc_client *rpc,
                         const struct cluster_map *map,
                         struct checked_object *objects,
                         size_t n);

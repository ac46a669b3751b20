/* The words by which a command line names nodes. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"

/* Set `is_named[i]` for each `map->nodes[i]` of which `word` is the id, a
 * range of ids such as "5-8", the address or the host.
 * Errors: -ENOENT there is none, described in `msg` */
MUST_CHECK int node_name_mark(const struct cluster_map *map,
                              const char *word,
                              bool *is_named,
                              struct errmsg *msg);

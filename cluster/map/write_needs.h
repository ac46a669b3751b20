/* How many nodes a write needs under the settings of a map. Writers find that
 * out by trying (common/object/write_outage.h); these functions predict it.
 * `policy` is packed, and 0 is the default. */
#pragma once

#include "cluster/map/cluster_map.h"

/* The blocks of each stripe that must be stored while `n_up` nodes are up. The
 * result exceeds `n_up` if those are too few for any code. */
uint32_t write_needs_blocks(const struct cluster_map *map,
                            uint32_t policy,
                            uint32_t n_up);

/* The fewest nodes with which writes go on. */
uint32_t write_needs_nodes(const struct cluster_map *map, uint32_t policy);

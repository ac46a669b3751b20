/* Counts the inodes of each metadata slot. */
#pragma once

#include <stdint.h>

#include "cluster/calls/routes.h"

/* Add the inodes of the slots that `shard` serves to `inodes`. A replica scans
 * them all, in short calls on `route`. Errors: those of the route; -EPROTO */
MUST_CHECK int slot_count_add(struct stub_route route,
                              const struct cluster_map *map,
                              uint32_t shard,
                              uint64_t inodes[METADATA_SLOTS]);

/* What a cluster that has not formed yet will store and survive, for `gabion
 * cluster create`. */
#pragma once

#include <stddef.h>
#include <stdio.h>

#include "cluster/map/cluster_space.h"
#include "common/err.h"

/* Print the policy, the capacity, the failures that are survived, and the
 * durability. `conf` is from cluster_map_load(). `disks` has create_measure()
 * of its first `n_disks` nodes, and the other nodes are assumed to be like
 * these. `metadata` is the directory that those nodes share for metadata, or
 * NULL.
 *
 * Errors: -ENOMEM */
MUST_CHECK int forecast_print(const struct cluster_map *conf,
                              const struct node_space *disks,
                              size_t n_disks,
                              const char *metadata,
                              FILE *file);

/* Print only the line of the capacity. */
void forecast_print_capacity(const struct cluster_map *map,
                             const struct node_space *disks,
                             size_t n_disks,
                             FILE *file);

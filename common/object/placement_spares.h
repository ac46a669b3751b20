/* Choosing the spare nodes that follow the assigned nodes in the
 * lists of a placement; used to implement placement.h. Pure functions with
 * integer arithmetic only. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/object/placement.h"

/* The lists before a change. */
struct placement_lists {
    const uint32_t *table; /* borrowed */
    uint32_t width;        /* ids per list */
    uint32_t n_lists;
};

/* Complete `table`, whose lists of `width` ids begin with `n_assigned` assigned
 * nodes, with spares chosen from the other nodes. First come the nodes that
 * were next in the old list and may hold new blocks. Then come those that are
 * no longer assigned or may hold no new blocks (weight 0), the most recent
 * last.
 *
 * If there are more nodes than positions, the middle spare is dropped first:
 * writers use the first spares, and readers search the last ones for displaced
 * blocks.
 *
 * `nodes` must be valid and number at least `width`, with ids below 65536. */
void placement_add_spares(const struct placement_lists *old,
                          const struct placement_node *nodes,
                          size_t n_nodes,
                          uint32_t n_assigned,
                          uint32_t width,
                          uint32_t *table);

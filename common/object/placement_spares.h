/* Who follows the homes in the lists of a placement: see placement.h, whose
 * helper this is. Pure functions, integers only. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/object/placement.h"

/* The lists before a change. */
struct placement_lists {
    const uint32_t *table; /* borrowed: PLACEMENT_PARTITIONS lists */
    uint32_t width;        /* of each */
};

/* Complete `table`, whose lists of `width` ids begin with `n_homes` homes, by
 * nodes that are not among these: at first those that came next in the old list
 * and may hold new blocks, then those that have lost their place as a home or
 * may hold no new ones (weight 0), the latest at the end.
 *
 * When there are more nodes than places, the middle one goes first: writers use
 * the first spares, readers look for displaced blocks on the last.
 *
 * `nodes` are valid, at least `width`, their ids below 65536. */
void placement_add_spares(const struct placement_lists *old,
                          const struct placement_node *nodes,
                          size_t n_nodes,
                          uint32_t n_homes,
                          uint32_t width,
                          uint32_t *table);

/* Filling and rebalancing the table of a placement; used only to implement
 * placement.h. Pure functions with integer arithmetic only, so that every
 * machine computes the same table. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object/placement.h"

/* Complete `table`, which has this shape, for
 * `nodes`, which must be valid and number at least its width.
 *
 * Ids that are 0, are not in `nodes`, or violate the zone rule are replaced.
 * Then entries move from nodes above their weighted share to nodes that are new
 * to the table or far below their share. A table of zeros is filled from
 * scratch.
 *
 * Errors: -ENOMEM  The table is unchanged. */
MUST_CHECK int placement_plan(const struct placement_node *nodes,
                              size_t n_nodes,
                              struct placement_shape shape,
                              uint32_t *table);

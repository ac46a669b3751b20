/* Which objects' blocks a store has. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/object/objio.h"
#include "storaged/block/block_store.h"

/* For each object, bit j of `ret_held[i]`: the block j of each of its stripes
 * is here, as long as it must be. A look at the index: no block is read. The
 * objects' sizes and codings are valid.
 * Errors: -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int block_held(struct block_store *store,
                          const struct object_info *objects,
                          size_t n,
                          uint32_t *ret_held);

/* Set the bit of each stripe, from bit 0 of ret_stripes[0], whose block `index`
 * is here. `ret_stripes` has a bit for each stripe. Errors as above. */
MUST_CHECK int block_held_stripes(struct block_store *store,
                                  const struct object_info *object,
                                  uint32_t index,
                                  uint64_t *ret_stripes);

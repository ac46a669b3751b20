/* Reports which blocks of given objects a store has. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/object/objio.h"
#include "storaged/block/block_store.h"

/* Set bit j of `ret_present[i]` if the store has block j of every stripe of
 * object i, with the expected length, and of `ret_partial[i]` if it has that of
 * only some stripes. Consults only the index and reads no block. The objects'
 * sizes and codings must be valid. Errors: -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int block_presence(struct block_store *store,
                              const struct object_info *objects,
                              size_t n,
                              uint32_t *ret_present,
                              uint32_t *ret_partial);

/* Set the bit of each stripe whose block `index` is in the store. `ret_stripes`
 * has one bit per stripe, starting at bit 0 of ret_stripes[0].
 * Errors: -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int block_presence_stripes(struct block_store *store,
                                      const struct object_info *object,
                                      uint32_t index,
                                      uint64_t *ret_stripes);

/* Reading blocks in the order of their places, for scrub and compaction. */
#pragma once

#include <stddef.h>

#include "storaged/block/block_store.h"

/* Start one long read of the first of `n` blocks, which are in place order, and
 * of those near it. Returns their number, at least 1. */
size_t block_check_prefetch(struct block_store *store,
                            const struct block_info *blocks,
                            size_t n);

/* Verify the blocks that share the sector of `place`, and mark those that are
 * damaged. After a failure they are left to scrub. Takes the index lock. */
void block_check_sector(struct block_store *store, uint64_t place);

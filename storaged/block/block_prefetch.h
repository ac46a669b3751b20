/* Read-ahead for repair, by place instead of by object. Repair proceeds in
 * about the order in which objects were written, so it soon needs a block's
 * neighbours: further stripes, small objects, or objects that an earlier
 * release has interleaved. */
#pragma once

#include <stdint.h>

#include "storaged/block/block_store.h"

/* Before a get of `length` bytes: if that is the whole block, start to read it
 * into the page cache, and what follows up to a multiple of `window` bytes. The
 * gets within a window thus share one seek. `window` is a power of two, and is
 * reduced for a small block. Errors are left to the get. */
void block_prefetch(struct block_store *store,
                    const struct block_key *key,
                    uint32_t length,
                    uint32_t window);

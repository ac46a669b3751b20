/* Read-ahead for repair, by place instead of by object. Repair proceeds in
 * about the order in which objects were written, so it soon needs a block's
 * neighbours: further stripes, small objects, or objects that an earlier
 * release has interleaved. The scan of a scattered file needs them too. */
#pragma once

#include <stdint.h>

#include "storaged/block/block_store.h"

/* Before a get of `length` bytes: if that is the whole block, start to read it
 * and its neighbours into the page cache. Less is read from a disk that
 * `is_shared` with clients, because they wait meanwhile. Errors are left to the
 * get. */
void block_prefetch(struct block_store *store,
                    const struct block_key *key,
                    uint32_t length,
                    bool is_shared);

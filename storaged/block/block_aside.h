/* The space that a block store keeps free for preallocated ranges. Thread-safe.
 */
#pragma once

#include "storaged/block/block_store.h"
#include "storaged/state/set_aside.h"

struct block_aside_result {
    uint64_t filesystem; /* see space_identity() */
    bool is_overdrawn;   /* less is free than all shards have set aside */
};

/* See set_aside_put(). Errors: those of space_measure() */
MUST_CHECK int block_aside_set(struct block_store *store,
                               uint32_t shard,
                               struct set_aside_request request,
                               struct block_aside_result *ret_result);

/* As block_store_put(), for a block of a preallocated range that it has
 * refused. The block may use what is set aside. */
MUST_CHECK int block_aside_put(struct block_store *store,
                               const struct block_key *key,
                               const struct block_payload *payload);

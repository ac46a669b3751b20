/* The space that a block store keeps free for preallocated ranges. The sizes
 * are saved in the index, so they are in force from the first put after a
 * restart. Thread-safe, unless noted. */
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

/* Restore the saved sizes, before the flusher starts. Any request replaces
 * them. Errors: those of block_store_get_variables() */
MUST_CHECK int block_aside_load(struct block_store *store);

/* For the flusher: write the sizes to the index if they have changed.
 * Errors: those of block_store_set_variables() */
MUST_CHECK int block_aside_save(struct block_store *store, bool *ret_has_grown);

/* As block_store_put(), for a block of a preallocated range that it has
 * refused. The block may use what is set aside. */
MUST_CHECK int block_aside_put(struct block_store *store,
                               const struct block_key *key,
                               const struct block_payload *payload);

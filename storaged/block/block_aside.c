#include "storaged/block/block_aside.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "storaged/block/block_state.h"

int block_aside_set(struct block_store *store,
                    uint32_t shard,
                    struct set_aside_request request,
                    struct block_aside_result *ret_result)
{
    struct space_usage usage = { 0 };
    int rc;

    set_aside_put(&store->aside, shard, request);
    worker_wake(&store->flusher.worker);
    rc = space_measure(&store->space, &usage);
    *ret_result =
        (struct block_aside_result){ store->filesystem, usage.is_overdrawn };
    return rc;
}

int block_aside_load(struct block_store *store)
{
    uint64_t *saved = store->saved_aside;
    int rc = block_store_get_variables(store, VAR_ASIDE, SHARDS_MAX, saved);

    for (uint32_t i = 0; i < SHARDS_MAX && rc == 0; i++) {
        set_aside_put(
            &store->aside, i,
            (struct set_aside_request){ .size = MIN(saved[i], SET_ASIDE_MAX) });
    }
    return rc;
}

int block_aside_save(struct block_store *store, bool *ret_has_grown)
{
    uint64_t sizes[SHARDS_MAX];
    int rc;

    *ret_has_grown = false;
    set_aside_list(&store->aside, sizes);
    if (memcmp(sizes, store->saved_aside, sizeof sizes) == 0 ||
        block_store_has_failed(store)) {
        return 0;
    }
    rc = block_store_set_variables(store, VAR_ASIDE, sizes, SHARDS_MAX);
    for (size_t i = 0; i < SHARDS_MAX && rc == 0; i++) {
        *ret_has_grown |= sizes[i] > store->saved_aside[i];
        store->saved_aside[i] = sizes[i];
    }
    return rc;
}

int block_aside_put(struct block_store *store,
                    const struct block_key *key,
                    const struct block_payload *payload)
{
    struct space_usage usage = { 0 };

    return space_measure(&store->space, &usage) == 0 &&
                   usage.reserved >= payload->length
               ? block_store_put_using_reserve(store, key, payload)
               : -ENOSPC;
}

#include "storaged/block/block_aside.h"

#include <errno.h>

#include "storaged/block/block_state.h"

int block_aside_set(struct block_store *store,
                    uint32_t shard,
                    struct set_aside_request request,
                    struct block_aside_result *ret_result)
{
    struct space_usage usage = { 0 };
    int rc;

    set_aside_put(&store->aside, shard, request);
    rc = space_measure(&store->space, &usage);
    *ret_result =
        (struct block_aside_result){ store->filesystem, usage.is_overdrawn };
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

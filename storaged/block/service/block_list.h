/* The blocks of a ListBlocks reply. */
#pragma once

#include <stddef.h>

#include "common/err.h"
#include "proto/block.pb-c.h"
#include "storaged/block/block_store.h"

/* Zero-initialize it. All memory is owned. */
struct block_list {
    struct block_info *blocks;
    struct list_entry *entries;
    Gabion__BlockInfo **infos; /* for the reply */
    size_t n;
};

/* List the requested blocks. Call block_list_close() even after a failure.
 * Errors: -EINVAL, described in `msg`; those of block_store_list() */
MUST_CHECK int block_list_read(struct block_store *store,
                               const Gabion__ListBlocksRequest *message,
                               struct block_list *list,
                               struct errmsg *msg);

void block_list_close(struct block_list *list);

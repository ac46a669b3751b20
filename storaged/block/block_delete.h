/* Deletion: the part of a block store that reclaims space. */
#pragma once

#include "common/err.h"

struct block_store;

/* Unlink segments that have no live blocks. The deletions recorded in them must
 * first be durable elsewhere, so all erasures and the index are synced. If an
 * index reader blocks that sync, the segments remain until the next call.
 * Errors: -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int block_delete_empty_segments(struct block_store *store);

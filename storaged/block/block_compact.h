/* The occasions for compaction besides the routine one, block_store_compact().
 * All of them also take the active segment if it wastes space. Thread-safe: a
 * call fails with -EAGAIN while another one is moving blocks. */
#pragma once

#include "storaged/block/block_store.h"

/* Like block_store_compact(), for a node that nobody has written to for a
 * while. It also takes segments that waste little. */
MUST_CHECK int block_compact_at_rest(struct block_store *store,
                                     uint64_t *ret_bytes);

/* Whether so little is free that writers may be waiting for space. */
bool block_compact_is_urgent(const struct block_store_stats *stats);

/* Move some blocks without delay, and free their old places.
 * Errors: -ENOENT no segment is worth it; -EAGAIN other work is freeing space,
 *         or must end first; those of block_store_compact() */
MUST_CHECK int block_compact_urgently(struct block_store *store);

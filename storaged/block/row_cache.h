/* Caches the places of recently put or read blocks, to avoid index lookups.
 * Thread-safe.
 *
 * An entry may be stale after a deletion or replacement. It may also belong to
 * another block, because it stores only a few bits of the key. In both cases
 * its place holds nothing that could pass for the requested block. A reader
 * that finds the record damaged, or its length impossible, must therefore query
 * the index. */
#pragma once

#include <pthread.h>

#include "common/err.h"
#include "storaged/block/block_index.h"

constexpr unsigned ROW_CACHE_LOCKS = 64;

/* Enough for the blocks that a page cache holds. */
constexpr unsigned ROW_CACHE_SLOTS = 1u << 20;

struct row_slot {
    uint64_t place;  /* 0: empty */
    uint32_t length; /* of the block */
    uint32_t tag;    /* of its key */
};

struct row_cache {
    struct row_slot *slots; /* owned */
    uint32_t n_slots;
    /* slot i uses lock i % ROW_CACHE_LOCKS */
    pthread_mutex_t locks[ROW_CACHE_LOCKS];
};

/* Call row_cache_close() even after a failure. Errors: -ENOMEM */
MUST_CHECK int row_cache_init(struct row_cache *cache, uint32_t n_slots);
void row_cache_close(struct row_cache *cache);

void row_cache_put(struct row_cache *cache, const struct index_row *row);

/* Returns false on a miss. On a hit, `*ret_row` is probably, but not certainly,
 * the row of `key`. */
bool row_cache_find(struct row_cache *cache,
                    const struct block_key *key,
                    struct index_row *ret_row);

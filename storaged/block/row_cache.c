#include "storaged/block/row_cache.h"

#include <errno.h>
#include <stdlib.h>

/* The slot and the tag use different bits of the hash. */
static size_t slot_of(const struct row_cache *cache, uint64_t hash)
{
    return (uint32_t)(hash >> 32) % cache->n_slots;
}

static uint32_t tag_of(uint64_t hash)
{
    return (uint32_t)hash;
}

int row_cache_init(struct row_cache *cache, uint32_t n_slots)
{
    cache->n_slots = n_slots;
    cache->slots = calloc(n_slots, sizeof *cache->slots);
    for (size_t i = 0; i < ROW_CACHE_LOCKS; i++) {
        (void)pthread_mutex_init(&cache->locks[i], nullptr);
    }
    return cache->slots != nullptr ? 0 : -ENOMEM;
}

void row_cache_close(struct row_cache *cache)
{
    for (size_t i = 0; i < ROW_CACHE_LOCKS; i++) {
        (void)pthread_mutex_destroy(&cache->locks[i]);
    }
    free(cache->slots);
}

void row_cache_put(struct row_cache *cache, const struct index_row *row)
{
    uint64_t hash = index_key_hash(&row->key);
    size_t slot = slot_of(cache, hash);

    (void)pthread_mutex_lock(&cache->locks[slot % ROW_CACHE_LOCKS]);
    cache->slots[slot] =
        (struct row_slot){ row->place, row->length, tag_of(hash) };
    (void)pthread_mutex_unlock(&cache->locks[slot % ROW_CACHE_LOCKS]);
}

bool row_cache_find(struct row_cache *cache,
                    const struct block_key *key,
                    struct index_row *ret_row)
{
    uint64_t hash = index_key_hash(key);
    size_t slot = slot_of(cache, hash);
    struct row_slot found;

    (void)pthread_mutex_lock(&cache->locks[slot % ROW_CACHE_LOCKS]);
    found = cache->slots[slot];
    (void)pthread_mutex_unlock(&cache->locks[slot % ROW_CACHE_LOCKS]);
    if (found.place == 0 || found.tag != tag_of(hash)) {
        return false;
    }
    *ret_row =
        (struct index_row){ *key, found.place, found.length, DAMAGE_NONE };
    return true;
}

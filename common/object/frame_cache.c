#include "common/object/frame_cache.h"

#include <stdlib.h>
#include <string.h>

#include "common/hash_table.h"
#include "common/thread/lock_guard.h"

struct frame_cache_entry {
    struct object_id id;
    uint32_t stripe;
    uint32_t length; /* this and the rest as in struct frame_table */
    uint32_t block_size;
    uint32_t ends[];
};

void frame_cache_init(struct frame_cache *cache)
{
    (void)pthread_mutex_init(&cache->lock, nullptr);
    cache->slots = nullptr;
}

void frame_cache_close(struct frame_cache *cache)
{
    for (size_t i = 0; cache->slots != nullptr && i < FRAME_CACHE_SLOTS; i++) {
        free(cache->slots[i]);
    }
    free(cache->slots);
    (void)pthread_mutex_destroy(&cache->lock);
}

/* The stripes of one object have consecutive slots, so they do not collide. */
static size_t slot_of(const struct object_id *id, uint32_t stripe)
{
    return (hash_u64(hash_u64(id->session) ^ id->serial) + stripe) %
           FRAME_CACHE_SLOTS;
}

static size_t ends_size(const struct frame_table *table)
{
    return compression_count_frames(table->length) * sizeof table->ends[0];
}

bool frame_cache_get(struct frame_cache *cache,
                     const struct object_id *id,
                     uint32_t stripe,
                     struct frame_table *table)
{
    const struct frame_cache_entry *entry;
    bool is_found;

    LOCK_GUARD(&cache->lock);
    entry =
        cache->slots != nullptr ? cache->slots[slot_of(id, stripe)] : nullptr;
    is_found = entry != nullptr && object_id_compare(&entry->id, id) == 0 &&
               entry->stripe == stripe && entry->length == table->length;
    if (is_found) {
        table->block_size = entry->block_size;
        memcpy(table->ends, entry->ends, ends_size(table));
    }
    return is_found;
}

void frame_cache_put(struct frame_cache *cache,
                     const struct object_id *id,
                     uint32_t stripe,
                     const struct frame_table *table)
{
    struct frame_cache_entry *entry = malloc(sizeof *entry + ends_size(table));
    struct frame_cache_entry *unused = entry;

    if (entry == nullptr) {
        return;
    }
    entry->id = *id;
    entry->stripe = stripe;
    entry->length = table->length;
    entry->block_size = table->block_size;
    memcpy(entry->ends, table->ends, ends_size(table));
    (void)pthread_mutex_lock(&cache->lock);
    if (cache->slots == nullptr) {
        cache->slots =
            calloc(FRAME_CACHE_SLOTS, sizeof(struct frame_cache_entry *));
    }
    if (cache->slots != nullptr) {
        unused = cache->slots[slot_of(id, stripe)];
        cache->slots[slot_of(id, stripe)] = entry;
    }
    (void)pthread_mutex_unlock(&cache->lock);
    free(unused);
}

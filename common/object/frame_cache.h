/* The frame tables of recently read stripes, so that a random read of
 * compressed data takes one round trip. Objects are immutable, so an entry is
 * never stale. Each stripe has one possible slot, and replaces the entry there.
 * The cache is full at about 2 MiB with stripes of 1 MiB. Thread-safe. */
#pragma once

#include <pthread.h>

#include "common/object/compression.h"
#include "common/object_id.h"

constexpr unsigned FRAME_CACHE_SLOTS = 16384;

struct frame_cache {
    pthread_mutex_t lock;             /* guards the slots */
    struct frame_cache_entry **slots; /* owned; NULL until the first put */
};

void frame_cache_init(struct frame_cache *cache);
void frame_cache_close(struct frame_cache *cache);

/* Fill in `table`, whose `length` the caller has set. Returns false if the
 * stripe is not cached. */
bool frame_cache_get(struct frame_cache *cache,
                     const struct object_id *id,
                     uint32_t stripe,
                     struct frame_table *table);

/* Store a copy of `table`. Does nothing when out of memory. */
void frame_cache_put(struct frame_cache *cache,
                     const struct object_id *id,
                     uint32_t stripe,
                     const struct frame_table *table);

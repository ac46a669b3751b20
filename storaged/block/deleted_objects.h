/* The objects that a block store has deleted lately. A repair may have fetched
 * a block before its object was deleted, and must not store it afterwards.
 *
 * The table has a fixed size. If it has lost an object, such a block stays
 * until the inventory finds it. Thread-safe. */
#pragma once

#include <pthread.h>

#include "storaged/block/block_store.h"

constexpr unsigned DELETED_OBJECTS_SLOTS = 2048;

/* Zeroed at first, except for the lock. All fields are private. */
struct deleted_objects {
    pthread_mutex_t lock; /* guards the slots; before all locks of a put */
    _Atomic uint64_t generation;
    struct deleted_object {
        struct object_id id;
        uint64_t generation;
    } slots[DELETED_OBJECTS_SLOTS];
};

/* Call before their blocks are looked up for deletion. */
void deleted_objects_note(struct block_store *store,
                          const struct object_id *objects,
                          size_t n);

/* A number that grows with each deletion. */
uint64_t deleted_objects_generation(const struct block_store *store);

/* Like block_store_put(). Errors: its own; -EIO the object has been deleted
 * since `generation` */
MUST_CHECK int block_store_put_unless_deleted(
    struct block_store *store,
    uint64_t generation,
    const struct block_key *key,
    const struct block_payload *payload);

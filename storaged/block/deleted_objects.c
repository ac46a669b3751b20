#include "storaged/block/deleted_objects.h"

#include <errno.h>

#include "common/thread/lock_guard.h"
#include "storaged/block/block_state.h"

static struct deleted_object *slot_of(struct block_store *store,
                                      const struct object_id *id)
{
    uint64_t hash = index_key_hash(&(struct block_key){ .object = *id });

    return &store->deleted.slots[(hash >> 32) % DELETED_OBJECTS_SLOTS];
}

void deleted_objects_note(struct block_store *store,
                          const struct object_id *objects,
                          size_t n)
{
    LOCK_GUARD(&store->deleted.lock);
    uint64_t generation = ++store->deleted.generation;

    for (size_t i = 0; i < n; i++) {
        *slot_of(store, &objects[i]) =
            (struct deleted_object){ objects[i], generation };
    }
}

uint64_t deleted_objects_generation(const struct block_store *store)
{
    return store->deleted.generation;
}

int block_store_put_unless_deleted(struct block_store *store,
                                   uint64_t generation,
                                   const struct block_key *key,
                                   const struct block_payload *payload)
{
    LOCK_GUARD(&store->deleted.lock);
    const struct deleted_object *slot = slot_of(store, &key->object);

    if (slot->generation > generation &&
        object_id_compare(&slot->id, &key->object) == 0) {
        return -EIO;
    }
    return block_store_put(store, key, payload);
}

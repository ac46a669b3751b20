#include "storaged/scrub/block_batch.h"

#include <assert.h>

#include "common/sorted.h"

DEFINE_ORDER(by_id, struct queried_object, object, &object->id);

void block_batch_list_objects(struct block_batch *batch, bool is_old)
{
    struct queried_object *objects = batch->objects;
    size_t n = 0;

    for (size_t i = 0; i < batch->n_blocks; i++) {
        objects[i] = (struct queried_object){ .id = batch->blocks[i].key.object,
                                              .is_old = is_old };
    }
    SORT(objects, batch->n_blocks, by_id);
    for (size_t i = 0; i < batch->n_blocks; i++) {
        if (n == 0 || by_id(&objects[i], &objects[n - 1]) != 0) {
            objects[n++] = objects[i];
        }
    }
    batch->n_objects = n;
}

int block_batch_query(struct block_batch *batch,
                      const struct object_query *query)
{
    int rc = object_query_run(query, batch->objects, batch->n_objects);

    SORT(batch->objects, batch->n_objects, by_id);
    return rc;
}

const struct queried_object *block_batch_object(const struct block_batch *batch,
                                                const struct block_info *block)
{
    const struct queried_object *found = SEARCH(
        batch->objects, batch->n_objects, by_id, .id = block->key.object);

    assert(found != nullptr);
    return found;
}

bool block_batch_is_surplus(const struct block_batch *batch,
                            const struct deletion_guard *guard,
                            const struct block_info *block)
{
    const struct queried_object *object = block_batch_object(batch, block);

    return object->verdict == OBJECT_HEALTHY &&
           object->layout == batch->map->layout &&
           deletion_guard_is_misplaced(guard, batch->map, &block->key);
}

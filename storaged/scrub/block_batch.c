#include "storaged/scrub/block_batch.h"

#include <assert.h>
#include <stdlib.h>

static int compare_objects(const void *a, const void *b)
{
    return object_id_compare(&((const struct queried_object *)a)->id,
                             &((const struct queried_object *)b)->id);
}

void block_batch_list_objects(struct block_batch *batch, bool is_old)
{
    struct queried_object *objects = batch->objects;
    size_t n = 0;

    for (size_t i = 0; i < batch->n_blocks; i++) {
        objects[i] = (struct queried_object){ .id = batch->blocks[i].key.object,
                                              .is_old = is_old };
    }
    qsort(objects, batch->n_blocks, sizeof *objects, compare_objects);
    for (size_t i = 0; i < batch->n_blocks; i++) {
        if (n == 0 || compare_objects(&objects[i], &objects[n - 1]) != 0) {
            objects[n++] = objects[i];
        }
    }
    batch->n_objects = n;
}

int block_batch_query(struct block_batch *batch,
                      const struct object_query *query)
{
    int rc = object_query_run(query, batch->objects, batch->n_objects);

    qsort(batch->objects, batch->n_objects, sizeof batch->objects[0],
          compare_objects);
    return rc;
}

const struct queried_object *block_batch_object(const struct block_batch *batch,
                                                const struct block_info *block)
{
    const struct queried_object wanted = { .id = block->key.object };
    const struct queried_object *found =
        bsearch(&wanted, batch->objects, batch->n_objects,
                sizeof batch->objects[0], compare_objects);

    assert(found != NULL);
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

#include "storaged/meta/jobs/sparse_objects.h"

#include <errno.h>
#include <stdlib.h>

#include "common/array.h"

#define PORTION 256u

void sparse_objects_close(struct sparse_objects *objects)
{
    free(objects->items);
    *objects = (struct sparse_objects){ 0 };
}

/* Since when the object is known. Asked for in ascending order; `*index` is
 * where to go on. */
static int64_t find_since(const struct sparse_objects *objects,
                          const struct object_id *id,
                          size_t *index,
                          int64_t now_ms)
{
    int order = -1;

    while (*index < objects->n) {
        order = object_id_compare(&objects->items[*index].id, id);
        if (order >= 0) {
            break;
        }
        ++*index;
    }
    return order == 0 ? objects->items[*index].since_ms : now_ms;
}

int sparse_objects_update(struct sparse_objects *objects,
                          struct meta_reader *reader,
                          int64_t now_ms)
{
    struct sparse_objects found = { 0 };
    struct object_id ids[PORTION];
    struct object_id last = { 0, 0 };
    size_t capacity = 0;
    size_t index = 0;
    size_t n = PORTION;
    int rc = 0;

    while (rc == 0 && n == PORTION && found.n < SPARSE_OBJECTS_MAX) {
        rc = meta_read_sparse(reader, &last, PORTION, ids, &n);
        if (rc == 0) {
            rc = ARRAY_RESERVE(&found.items, &capacity, found.n + n);
        }
        for (size_t i = 0; i < n && rc == 0; i++) {
            found.items[found.n++] =
                (struct sparse_object){ ids[i], find_since(objects, &ids[i],
                                                           &index, now_ms) };
            last = ids[i];
        }
    }
    if (rc != 0) {
        sparse_objects_close(&found);
        return rc;
    }
    sparse_objects_close(objects);
    *objects = found;
    return 0;
}

size_t sparse_objects_pick(const struct sparse_objects *objects,
                           int64_t since_ms,
                           size_t n_max,
                           size_t *index,
                           struct object_id *ret_ids)
{
    size_t n = 0;

    while (*index < objects->n && n < n_max) {
        const struct sparse_object *object = &objects->items[(*index)++];

        if (object->since_ms <= since_ms) {
            ret_ids[n++] = object->id;
        }
    }
    return n;
}

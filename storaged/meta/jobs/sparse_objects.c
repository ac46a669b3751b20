#include "storaged/meta/jobs/sparse_objects.h"

#include <assert.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/sorted.h"

constexpr unsigned PORTION = 256;

void sparse_objects_close(struct sparse_objects *objects)
{
    free(objects->items);
    *objects = (struct sparse_objects){ 0 };
}

DEFINE_ORDER(by_id, struct sparse_object, object, &object->id);

static struct sparse_object *find(const struct sparse_objects *objects,
                                  const struct object_id *id)
{
    return SEARCH(objects->items, objects->n, by_id, .id = *id);
}

/* Fill the empty window. Objects that `old` lacks are due at `due_ms`. */
static int fill(struct sparse_objects *window,
                const struct sparse_objects *old,
                struct meta_reader *reader,
                int64_t due_ms)
{
    struct object_id ids[PORTION];
    struct object_id last = window->after;
    size_t capacity = 0;
    size_t n = PORTION;
    int rc = 0;

    while (rc == 0 && n == PORTION && window->n < SPARSE_OBJECTS_MAX) {
        rc = meta_read_sparse(reader, &last, PORTION, ids, &n);
        if (rc == 0) {
            rc = ARRAY_RESERVE(&window->items, &capacity, window->n + n);
        }
        for (size_t i = 0; i < n && rc == 0; i++) {
            const struct sparse_object *known = find(old, &ids[i]);

            window->items[window->n++] =
                known != nullptr ? *known
                                 : (struct sparse_object){ ids[i], due_ms };
            last = ids[i];
        }
    }
    return rc;
}

int sparse_objects_update(struct sparse_objects *objects,
                          struct meta_reader *reader,
                          int64_t now_ms,
                          int64_t quiet_ms)
{
    struct sparse_objects next = { .window_due_ms = now_ms + quiet_ms,
                                   .round_ms = now_ms };
    int rc;

    if (objects->next_index < objects->n) {
        return 0;
    }
    if (objects->n > 0 && objects->round_ms < objects->window_due_ms) {
        next.after = objects->after;
        next.window_due_ms = objects->window_due_ms;
    } else if (objects->n == SPARSE_OBJECTS_MAX) {
        next.after = objects->items[objects->n - 1].id;
    }
    rc = fill(&next, objects, reader, now_ms + quiet_ms);
    if (rc != 0) {
        sparse_objects_close(&next);
        return rc;
    }
    sparse_objects_close(objects);
    *objects = next;
    return 0;
}

size_t sparse_objects_pick(struct sparse_objects *objects,
                           size_t n_max,
                           struct object_id *ret_ids)
{
    size_t n = 0;

    while (objects->next_index < objects->n && n < n_max) {
        const struct sparse_object *object =
            &objects->items[objects->next_index++];

        if (object->due_ms <= objects->round_ms) {
            ret_ids[n++] = object->id;
        }
    }
    return n;
}

void sparse_objects_postpone(struct sparse_objects *objects,
                             const struct object_id *id,
                             int64_t due_ms)
{
    struct sparse_object *object = find(objects, id);

    assert(object != nullptr);
    object->due_ms = due_ms;
}

/* Since when little has been live of objects, as far as this leader has seen.
 *
 * They are not emptied at once: what is overwritten now will soon be dead
 * altogether. For one thread. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/query/meta_read_rewrite.h"

/* Objects that are watched at a time; the others come after them. */
#define SPARSE_OBJECTS_MAX 8192u

struct sparse_object {
    struct object_id id;
    int64_t since_ms; /* in clock_mono_ms() */
};

/* Ascending by id. Zeros: none. */
struct sparse_objects {
    struct sparse_object *items; /* owned */
    size_t n;
};

void sparse_objects_close(struct sparse_objects *objects);

/* Look which there are now. Errors: as meta_read_sparse() */
MUST_CHECK int sparse_objects_update(struct sparse_objects *objects,
                                     struct meta_reader *reader,
                                     int64_t now_ms);

/* The next at most `n_max` objects from `*index` on that have been sparse since
 * `since_ms` or longer. `*index` is then behind the last of them. Answers how
 * many there are. */
size_t sparse_objects_pick(const struct sparse_objects *objects,
                           int64_t since_ms,
                           size_t n_max,
                           size_t *index,
                           struct object_id *ret_ids);

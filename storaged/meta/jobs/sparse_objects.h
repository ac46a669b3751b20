/* Tracks since when objects have been sparse (mostly dead), as observed by this
 * leader.
 *
 * Sparse objects are not emptied immediately, because an object that is being
 * overwritten will soon be completely dead. Not thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/query/meta_read_rewrite.h"

/* Maximum number of objects tracked at a time; further ones are handled
 * later. */
#define SPARSE_OBJECTS_MAX 8192u

struct sparse_object {
    struct object_id id;
    int64_t since_ms; /* in clock_mono_ms() */
};

/* Sorted by ascending id. A zeroed struct is an empty set. */
struct sparse_objects {
    struct sparse_object *items; /* owned */
    size_t n;
};

void sparse_objects_close(struct sparse_objects *objects);

/* Refresh the set from the database. Errors: those of meta_read_sparse() */
MUST_CHECK int sparse_objects_update(struct sparse_objects *objects,
                                     struct meta_reader *reader,
                                     int64_t now_ms);

/* Store in `ret_ids` up to `n_max` objects, starting at `*index`, that have
 * been sparse since `since_ms` or earlier. Advances `*index` past the last of
 * them and returns their number. */
size_t sparse_objects_pick(const struct sparse_objects *objects,
                           int64_t since_ms,
                           size_t n_max,
                           size_t *index,
                           struct object_id *ret_ids);

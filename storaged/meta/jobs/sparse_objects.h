/* Schedules the emptying of sparse (mostly dead) objects.
 *
 * An object is due some time after this leader has first seen it sparse,
 * because one that is being overwritten will soon be completely dead.
 *
 * The set is a *window* of consecutive sparse objects, which the caller goes
 * through in *rounds*. If there are more than fit, the window moves on once its
 * objects have had their turn, and wraps around at the end. Objects that cannot
 * be emptied therefore never hide others. Not thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/query/meta_read_rewrite.h"

constexpr unsigned SPARSE_OBJECTS_MAX = 8192; /* in the window */

/* All times are those of clock_mono_ms(). */
struct sparse_object {
    struct object_id id;
    int64_t due_ms;
};

/* A zeroed struct is an empty set. */
struct sparse_objects {
    struct sparse_object *items; /* owned: by ascending id */
    size_t n;
    struct object_id after; /* the window begins after this id */
    int64_t window_due_ms;  /* when the objects that it began with are due */
    int64_t round_ms;       /* start of the current round */
    size_t next_index;      /* its position in `items` */
};

void sparse_objects_close(struct sparse_objects *objects);

/* If the last round is complete, refresh the set from the database and begin
 * another. New objects are due after `quiet_ms`. Errors: -ENOMEM; those of
 * meta_read_sparse() */
MUST_CHECK int sparse_objects_update(struct sparse_objects *objects,
                                     struct meta_reader *reader,
                                     int64_t now_ms,
                                     int64_t quiet_ms);

/* Store in `ret_ids` up to `n_max` further objects that are due in this round.
 * Returns their number, which is 0 at the end of the round. */
size_t sparse_objects_pick(struct sparse_objects *objects,
                           size_t n_max,
                           struct object_id *ret_ids);

/* Skip an object that this round has picked until `due_ms`, or until the window
 * has left it and returned. */
void sparse_objects_postpone(struct sparse_objects *objects,
                             const struct object_id *id,
                             int64_t due_ms);

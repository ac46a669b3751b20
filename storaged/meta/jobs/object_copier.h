/* Makes new objects out of pieces of others. There is one for all shards of a
 * node, which have their stripes copied in turn, so that little memory is
 * taken and programs are not kept waiting: after each stripe that had company
 * it rests for longer than that took. Thread-safe. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object/objio.h"
#include "storaged/meta/jobs/rewrite_plan.h"

struct object_copier;

struct object_copier_config {
    struct objio *objio; /* borrowed */

    /* Grows with what programs have the node do (block_service_load()). */
    uint64_t (*load)(void *context);
    void *context; /* borrowed, for load */
};

/* Errors: -ENOMEM */
MUST_CHECK int object_copier_new(const struct object_copier_config *config,
                                 struct object_copier **ret_copier);

/* Copies end with -ECANCELED from now on. */
void object_copier_stop(struct object_copier *copier);
void object_copier_free(struct object_copier *copier); /* NULL is allowed */

/* A copy to be made. */
struct object_copy {
    const struct rewrite_plan *plan; /* borrowed: not empty */
    struct object_id id;             /* of the new object; gets its key */
    bool makes_room;                 /* see object_writer_make_room() */
    bool (*is_stopping)(void *context);
    void *context; /* borrowed, for is_stopping */
};

/* Copy the plan's pieces, one after the other, to the new object and make it
 * durable. Errors: -ECANCELED; -EIO something cannot be read, now or for good,
 * or a key is missing; those of object_writer_put() and object_writer_sync() */
MUST_CHECK int object_copier_run(struct object_copier *copier,
                                 struct object_copy *copy,
                                 struct object_info *ret_info);

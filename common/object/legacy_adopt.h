/* Syncing an object that a crashed mount of release 0.5.0 has committed before
 * it was durable. */
#pragma once

#include "common/object/objio.h"

/* A writer for an object that another process has stored. Its sync checks which
 * blocks the assigned nodes have. Errors: those of object_writer_new() */
MUST_CHECK int object_writer_adopt(struct objio *objio,
                                   const struct object_info *object,
                                   uint32_t min_write,
                                   struct object_writer **ret_writer);

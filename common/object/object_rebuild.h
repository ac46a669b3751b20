/* Making an object durable under its own id, after its sync has found too few
 * of the blocks that its writer had stored. */
#pragma once

#include "common/object/objio.h"

/* Read each stripe from any k blocks, and store and sync it on the nodes of the
 * current placement. No put or sync may be running. The call may be repeated,
 * and ends at the timeout even if objio_must_retry() holds.
 *
 * Errors: -EIO  A stripe is lost.
 *         Those of objio_read(), object_writer_put() and object_writer_sync().
 */
MUST_CHECK int object_rebuild(struct object_writer *writer);

/* A writer for an object that another process has stored. Its sync checks which
 * blocks the assigned nodes have. Errors: those of object_writer_new() */
MUST_CHECK int object_writer_adopt(struct objio *objio,
                                   const struct object_info *object,
                                   uint32_t min_write,
                                   struct object_writer **ret_writer);

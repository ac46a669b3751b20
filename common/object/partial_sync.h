/* Syncing the stored stripes of an object while later ones are being written.
 * object_sync.c has the code. */
#pragma once

#include "common/object/objio.h"

/* A number that is greater than all earlier ones. It orders puts and syncs. */
uint64_t objio_mark(struct objio *objio);

/* As object_writer_try_sync(), but only for the stripes that were stored before
 * `mark` was taken. Puts of other stripes may be running, but no other sync. */
MUST_CHECK int object_writer_sync_before(struct object_writer *writer,
                                         uint64_t mark);

/* Whether min_write blocks of the stripe are known to be durable. No sync may
 * be running. */
bool object_writer_is_durable(struct object_writer *writer, uint32_t stripe);

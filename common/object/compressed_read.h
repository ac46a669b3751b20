/* Reading compressed objects; for object_read.c and block_restore.c.
 *
 * Each stripe of such an object is stored in one of two forms. If its blocks
 * have the usual size, they hold the data. If they are shorter, they hold the
 * form that compression.h describes. The metadata does not record which: a
 * reader fetches the start of the stripe, and the reply has the block size.
 *
 * A *view* is an uncompressed object that ends with the stored bytes of one
 * stripe, at that stripe's usual offset. Reading through a view reuses all that
 * ordinary reads do about failed nodes, damaged blocks and decryption. */
#pragma once

#include "common/object/objio.h"

/* As objio_read(), for a valid range of a valid compressed object. */
MUST_CHECK int compressed_read(struct objio *objio,
                               const struct object_info *object,
                               uint64_t offset,
                               size_t length,
                               uint8_t *target);

/* Get the view of a stripe of a compressed object. Needs no key.
 * Errors: those of objio_read() */
MUST_CHECK int compressed_read_view(struct objio *objio,
                                    const struct object_info *object,
                                    uint32_t stripe,
                                    struct object_info *ret_view);

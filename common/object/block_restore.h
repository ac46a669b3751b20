/* Making a block again that its node does not have: a copy of it from
 * elsewhere, or what any k others of its stripe say it was. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/object/objio.h"

/* Bytes of scratch that block_restore() needs for an object of that coding. */
size_t block_restore_buf_size(const struct object_info *object);

/* A block that is to be made. */
struct lost_block {
    const struct object_info *object; /* borrowed */
    uint32_t stripe;
    uint32_t index;  /* in the stripe */
    uint32_t source; /* a node that is believed to have it; 0: none is known */
};

/* Make the block. `buf` holds at least block_restore_buf_size() bytes;
 * the block begins at `*ret_offset` in it, is `*ret_length` bytes long and has
 * passed its checksums, or comes from blocks that have.
 *
 * Errors: -EINVAL no such block; those of objio_read() */
MUST_CHECK int block_restore(struct objio *objio,
                             const struct lost_block *block,
                             struct buf *buf,
                             size_t *ret_offset,
                             uint32_t *ret_length);

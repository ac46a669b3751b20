/* Rebuilding one block from any k blocks of its stripe, on whichever nodes they
 * are. This is the slow path of restore_stream.h. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/object/objio.h"

/* Bytes of scratch that block_restore() needs for an object of that coding. */
size_t block_restore_buf_size(const struct object_info *object);

/* A block to restore. */
struct lost_block {
    const struct object_info *object; /* borrowed */
    uint32_t stripe;
    uint32_t index;  /* in the stripe */
    uint32_t source; /* for restore_stream: a node to copy it from, or 0 */
};

/* Restore the block into `buf`, which holds at least block_restore_buf_size()
 * bytes. The block begins at `*ret_offset` and is `*ret_length` bytes long. It
 * has passed its checksums, or was rebuilt from blocks that have.
 *
 * Errors: -EINVAL no such block; those of objio_read() */
MUST_CHECK int block_restore(struct objio *objio,
                             const struct lost_block *block,
                             struct buf *buf,
                             size_t *ret_offset,
                             uint32_t *ret_length);

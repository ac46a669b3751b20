/* Restores a sequence of blocks, with the reads for many of them in flight.
 *
 * A block is copied from its source, or decoded from k whole blocks on their
 * assigned nodes. All stripes of an object use the same nodes if they can, so
 * that each disk reads one long run. Nodes that are down or slow are used last.
 * If these nodes have too few blocks, block_restore() searches the others.
 *
 * Blocks leave the stream in the order in which they entered it. Transfers
 * advance only during its calls. One thread makes all calls on a stream. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/object/block_restore.h"

struct restore_stream;

/* `objio` is borrowed. Errors: -ENOMEM */
MUST_CHECK int restore_stream_new(struct objio *objio,
                                  struct restore_stream **ret_stream);

/* Cancels the remaining blocks. NULL is allowed. */
void restore_stream_free(struct restore_stream *stream);

bool restore_stream_is_empty(const struct restore_stream *stream);
bool restore_stream_is_full(const struct restore_stream *stream);

/* Begin to restore a valid block. The stream must not be full. It copies the
 * block and its object, and borrows `context`. */
void restore_stream_add(struct restore_stream *stream,
                        const struct lost_block *block,
                        void *context);

/* The remaining functions act on the oldest block, which must exist. */

void *restore_stream_context(struct restore_stream *stream);

/* Wait for a fraction of a second at most. Returns whether the block's
 * transfers have ended. */
bool restore_stream_wait(struct restore_stream *stream);

struct restored_block {
    struct block_key key;
    uint8_t *data; /* borrowed until restore_stream_remove() */
    uint32_t length;
};

/* Get the block, after restore_stream_wait() has returned true. It has passed
 * its checksums, or was decoded from blocks that have.
 * Errors: those of block_restore() */
MUST_CHECK int restore_stream_get(struct restore_stream *stream,
                                  struct restored_block *ret_block);

/* Remove the block, and cancel its transfers if it has any. */
void restore_stream_remove(struct restore_stream *stream);

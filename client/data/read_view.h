/* The data of a read as an iovec, so that a front end can pass cached chunks on
 * without copying them first. The parts that are not lent by the cache are in
 * the caller's buffer, each at its offset in the read. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define READ_VIEW_CHUNKS_MAX 4u

struct read_chunk;

/* Zero-initialise. */
struct read_view {
    struct iovec iov[2 * READ_VIEW_CHUNKS_MAX + 1]; /* must not be written to */
    size_t n_iov;
    size_t length;                                   /* of all iov */
    struct read_chunk *chunks[READ_VIEW_CHUNKS_MAX]; /* pinned */
    size_t n_chunks;
};

/* Extend the view to `length` bytes with those of the caller's `buffer`. */
void read_view_extend(struct read_view *view, uint8_t *buffer, size_t length);

/* Append bytes of a chunk, and take over its pin (read_cache_pin()). The view
 * must have room for another chunk. */
void read_view_add(struct read_view *view,
                   struct read_chunk *chunk,
                   uint8_t *data,
                   size_t length);

/* Unpin the chunks. The view is empty afterwards. */
void read_view_close(struct read_view *view);

/* The result of a read that lends cached data instead of copying it. */
#pragma once

#include <sys/uio.h>

constexpr unsigned READ_VIEW_CHUNKS_MAX = 4;
constexpr unsigned READ_VIEW_IOV_MAX = 96;

/* The data of a read. The parts that the cache does not lend are in the
 * caller's buffer, each at its offset in the read. Zero-initialise. */
struct read_view {
    struct iovec iov[READ_VIEW_IOV_MAX]; /* must not be written to */
    size_t n_iov;
    size_t length;                                   /* of all iov */
    struct read_chunk *chunks[READ_VIEW_CHUNKS_MAX]; /* pinned */
    size_t n_chunks;
    void (*on_close)(void *context); /* may be NULL */
    void *context;
};

/* Unpin the chunks. The view is empty afterwards. */
void read_view_close(struct read_view *view);

/* Puts the WRITE requests of one append in order.
 *
 * The kernel sends all requests of an asynchronous direct write (io_uring,
 * Linux AIO) at once, and different workers read them. An append is stored at
 * the end of the file, not at its offset, so a request must not overtake the
 * one before it. The kernel holds the inode's lock until the last reply, so all
 * appends to a file that are in progress belong to one call.
 *
 * Thread-safe. */
#pragma once

#include "fusefs/ops/ops.h"

/* A request in progress, on the caller's storage. The members are private. */
struct append_order {
    struct append_order *next; /* borrowed */
    struct inode *inode;       /* borrowed */
    uint64_t offset;
};

/* Wait until the requests before the one at the kernel's `offset` are done. */
void append_order_begin(struct append_order *order,
                        const struct handle *handle,
                        uint64_t offset);

/* The request, of `size` bytes, is done or has failed. */
void append_order_end(struct append_order *order, size_t size);

/* Read-only bytes that lie in several pieces of memory, as they come from the
 * network. Keeping them there saves a copy. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

/* A zeroed struct is empty. May be moved by assignment. */
struct slices {
    const struct iovec *iov; /* borrowed from `owner` */
    size_t n_iov;
    void (*release)(void *owner); /* may be NULL; runs on any thread */
    void *owner;                  /* owned */
};

/* Allocate one slice of `size` bytes, aligned as by malloc(), and return it for
 * the caller to fill. NULL when out of memory. */
uint8_t *slices_init(struct slices *slices, size_t size);

/* Release the bytes. The struct is empty afterwards. */
void slices_close(struct slices *slices);

/* Copy `length` bytes from `offset` on, which must exist. */
void slices_copy(const struct slices *slices,
                 size_t offset,
                 size_t length,
                 uint8_t *target);

/* Describe those bytes in `ret_iov`, which has room for `n_iov` entries.
 * Returns the number of entries used. */
size_t slices_select(const struct slices *slices,
                     size_t offset,
                     size_t length,
                     struct iovec *ret_iov);

/* Whether the bytes have these checksums, as of checksum_compute(). */
bool slices_verify(const struct slices *slices, const uint32_t *checksums);

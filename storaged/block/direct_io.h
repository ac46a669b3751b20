/* Transfers large blocks past the page cache, and decides when to do so.
 *
 * A direct write saves most of the processor time of a put, but the put waits
 * for the disk, and a hard disk would seek for each. Virtual devices misreport
 * whether they rotate, so the writes are timed: they stay direct while some are
 * faster than a hard disk can be. Otherwise one or two are tried now and then.
 *
 * One thread at a time may write. All other functions are thread-safe. */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/block/segment/segment.h"

struct block_store;

struct direct_io {
    _Atomic int64_t paused_until_ms; /* writes are buffered until then */
    atomic_bool is_disk_fast;
    _Atomic uint64_t n_syncs_begun;
    _Atomic uint64_t n_syncs_ended;
    int64_t credit_ns;  /* that slow writes may still take */
    int64_t fastest_ns; /* of the slow writes in a row; 0: there is none */
};

/* `dir_fd` is a directory on the store's filesystem. */
void direct_io_init(struct direct_io *direct, int dir_fd);

/* Call these around each sync of the store. */
void direct_io_begin_sync(struct direct_io *direct);
void direct_io_end_sync(struct direct_io *direct);

/* Record that a direct write of `size` bytes took `took_ns`, and what
 * `n_syncs_ended` was when it began. */
void direct_io_note_write(struct direct_io *direct,
                          uint32_t size,
                          int64_t took_ns,
                          uint64_t n_syncs_ended);

/* Whether a put of `length` bytes should be direct now. */
bool direct_io_suits_put(const struct block_store *store, uint32_t length);

/* Whether the disk is so fast that `length` bytes are not worth caching. */
bool direct_io_suits_get(const struct block_store *store, uint32_t length);

/* As segment_write(), at a multiple of DIRECT_ALIGN, with zeros up to the next.
 * Errors: also -EINVAL the caller must use segment_write() instead */
MUST_CHECK int direct_io_write(struct block_store *store,
                               const struct segment *segment,
                               uint32_t offset,
                               const struct record *record,
                               const struct block_payload *payload);

/* As segment_read(), with everything aligned to DIRECT_ALIGN.
 * Errors: also -EINVAL the caller must use segment_read() instead */
ssize_t direct_io_read(struct block_store *store,
                       const struct segment *segment,
                       uint32_t offset,
                       const struct iovec *iov);

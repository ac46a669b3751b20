/* Writes with O_APPEND. Thread-safe. */
#pragma once

#include "fusefs/ops/ops.h"

/* Whether the kernel may have cut a WRITE of `size` bytes at `offset` from a
 * longer write(2). `is_cached`: it has passed through the page cache. */
bool ops_append_may_continue(uint64_t offset, size_t size, bool is_cached);

/* Write at the current end of the file, even if other mounts have moved it. If
 * `may_continue`, no other mount appends before this mount's next append to the
 * file, provided that it comes within a second of ops_append_replying().
 * Errors: those of file_write() and file_locks_set(); -EINTR */
MUST_CHECK int ops_append(fuse_req_t req,
                          struct handle *handle,
                          const uint8_t *data,
                          size_t size,
                          bool may_continue);

/* Call before replying to a WRITE that was passed to ops_append(). */
void ops_append_replying(struct ops_context *context,
                         const struct handle *handle);

/* The handle's last write does not continue: it has failed, or the handle is
 * being released. */
void ops_append_close(struct ops_context *context, const struct handle *handle);

/* Wait until no write can continue, which takes up to a second. Call before the
 * client's locks are stopped; no request may be in progress. */
void ops_append_stop(struct ops_context *context);

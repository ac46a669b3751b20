/* Which bytes of a write fill the file's reservation (docs/design/usage.md).
 * Thread-safe. */
#pragma once

#include "client/file/file.h"

/* Count the reserved bytes that a write would fill. The offset UINT64_MAX is
 * the end of the file. It takes no RPC for a file without a reservation.
 * Errors: -ERR_NEEDS_SHARD it needs file_set_ranges(), and `*ret_size` may be
 * too high; those of file_view_load() */
MUST_CHECK int file_count_reserved(struct file *file,
                                   uint64_t offset,
                                   uint64_t length,
                                   uint64_t *ret_size);

/* Cache the preallocated ranges of a GetLayoutReply, which had `attr`.
 * Errors: -EPROTO, -ENOMEM */
MUST_CHECK int file_set_ranges(struct file *file,
                               const struct file_attr *attr,
                               const uint64_t *bounds,
                               size_t n_bounds);

/* write_room_make() for the reservations of a file that has `policy`. */
MUST_CHECK int file_store_make_room(struct file_store *store,
                                    uint32_t policy,
                                    uint64_t size);

/* The rows of range leases (docs/design/leases.md).
 *
 * A range lease is a row of `file_lock` of the kind -1, whose `owner` numbers
 * the file's leases in the order of their grants. `type` and `pid` are the
 * stride and length of its byte set. An inode that has such rows has
 * META_LEASE_RANGES in place of a holder, so other inodes need no query. */
#pragma once

#include <sqlite3.h>

#include "cluster/meta/byte_set.h"
#include "common/err.h"

/* The value of meta_inode.lease; -1 in SQL. */
constexpr uint64_t META_LEASE_RANGES = UINT64_MAX;

/* The leases on the inode ?1 of other sessions than ?2 and ?3, oldest first. */
#define META_RANGE_LEASES_OF_OTHERS                             \
    "SELECT session, first, last + 1, type, pid FROM file_lock" \
    " WHERE ino = ?1 AND kind = -1 AND session NOT IN (?2, ?3) ORDER BY owner"

struct meta_range_lease {
    uint64_t holder;
    struct byte_set bytes;
};

/* Get the next row of that query. Errors: -ENOENT there is none; -EBADMSG its
 * byte set is invalid */
MUST_CHECK int meta_range_lease_next(sqlite3_stmt *rows,
                                     struct meta_range_lease *ret_lease);

/* Find the holder of the first row of that query that overlaps `bytes`, or 0.
 * Resets the query. */
MUST_CHECK int meta_range_lease_find(sqlite3_stmt *rows,
                                     struct byte_set bytes,
                                     uint64_t *ret_holder);

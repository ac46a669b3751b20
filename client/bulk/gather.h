/* Reads extents of many files straight into one buffer, with few requests for
 * each object. Not thread-safe. Errors: those of bulk.h; -ENOKEY */
#pragma once

#include "client/bulk/bulk.h"

struct gather {
    struct client *client; /* borrowed */
    uint8_t **buffer; /* borrowed; `*buffer` may move until gather_read() */
    /* After -EIO the caller starts again with new layouts, so a read need not
     * wait for unreachable nodes. */
    bool will_retry;

    /* Private, and 0 at first. */
    struct fetch_piece *pieces; /* owned */
    size_t *places;             /* owned, by piece: its offset in the buffer */
    size_t n_pieces;
    size_t *runs; /* owned: where the sorted pieces of each object end */
    size_t n_runs;
};

/* The bytes of a file from `start` to `end` go to `place` in the buffer. */
struct gather_range {
    uint64_t start;
    uint64_t end;
    size_t place;
};

/* Add the part of a range that an extent of `layout` overlaps. */
MUST_CHECK int gather_add(struct gather *gather,
                          const Gabion__GetLayoutReply *layout,
                          const Gabion__Extent *extent,
                          struct gather_range range);

/* Read all that has been added. Call it at most once. */
MUST_CHECK int gather_read(struct gather *gather);
void gather_close(struct gather *gather);

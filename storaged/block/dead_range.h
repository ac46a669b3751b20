/* A range of adjacent dead records in one segment, and how it is erased.
 *
 * Punching whole pages changes only the filesystem's metadata. Zeroing part of
 * a page reads and writes it, which costs a hard disk two seeks. The partial
 * pages at the ends of a range are therefore left alone, unless a small record
 * begins there. A large record may thus keep its header. It is then *hollow*:
 * all whole pages of its payload are zeros, which do not match its checksums.
 *
 * These functions keep no state. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/block/segment/segment.h"

/* What remains to be done for a range. The index stores these values. */
enum dead_work {
    DEAD_PUNCH = 1,     /* its whole pages */
    DEAD_ZERO_HEAD = 2, /* its part of the first page */
    DEAD_ZERO_TAIL = 4, /* its part of the last page */
};

struct dead_range {
    uint64_t place;
    uint32_t size; /* bytes, a multiple of RECORD_ALIGN */
    unsigned work; /* enum dead_work bits; 0: it is erased, durably */
};

/* The place that follows the range. */
static inline uint64_t dead_range_end(const struct dead_range *range)
{
    return range->place + range->size / RECORD_ALIGN;
}

/* The range of one record with `length` bytes of payload. */
struct dead_range dead_range_of(uint64_t place, uint32_t length);

/* Extend `range` by `next`. Returns false unless that follows it directly. */
bool dead_range_merge(struct dead_range *range, const struct dead_range *next);

/* Do the range's work, without a sync.
 * Errors: those of segment_punch() but -EOPNOTSUPP */
MUST_CHECK int dead_range_erase(struct disk *disk,
                                const struct segment *segment,
                                const struct dead_range *range);

/* Whether the record at `offset` is hollow. It is not if one of its whole pages
 * is unreadable. */
bool dead_range_is_hollow(struct disk *disk,
                          const struct segment *segment,
                          uint32_t offset,
                          const struct record *record);

/* Whether the invalid header at `offset` may have lost its end to an erasure.
 */
bool dead_range_cuts_header(struct disk *disk,
                            const struct segment *segment,
                            uint32_t offset);

/* Whether these bytes of a payload may include zeros of a hollow record. Takes
 * constant time. `size` is not 0. */
bool dead_range_may_overlap(const uint8_t *bytes, uint32_t size);

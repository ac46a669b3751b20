#include "storaged/block/dead_range.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

/* These two are part of the format. A filesystem with larger pages zeroes what
 * it cannot deallocate. */
constexpr unsigned PAGE = 4096;
constexpr unsigned LARGE_LENGTH_MIN = 4 * PAGE;

static uint32_t page_floor(uint32_t offset)
{
    return offset & ~(PAGE - 1);
}

static uint32_t page_ceil(uint32_t offset)
{
    return page_floor(offset + PAGE - 1);
}

static bool is_same_page(uint64_t place, uint64_t other)
{
    return place / (PAGE / RECORD_ALIGN) == other / (PAGE / RECORD_ALIGN);
}

struct dead_range dead_range_of(uint64_t place, uint32_t length)
{
    struct dead_range range = { place, record_size(length), DEAD_PUNCH };

    if (length < LARGE_LENGTH_MIN) {
        range.work |= DEAD_ZERO_HEAD;
    }
    if (is_same_page(place, dead_range_end(&range))) {
        range.work |= DEAD_ZERO_TAIL;
    }
    return range;
}

bool dead_range_merge(struct dead_range *range, const struct dead_range *next)
{
    unsigned next_work = next->work;

    if (dead_range_end(range) != next->place ||
        place_segment(range->place) != place_segment(next->place)) {
        return false;
    }
    if (!is_same_page(range->place, next->place)) {
        next_work &= ~(unsigned)DEAD_ZERO_HEAD;
    }
    if (!is_same_page(next->place, dead_range_end(next))) {
        range->work &= ~(unsigned)DEAD_ZERO_TAIL;
    }
    range->work |= next_work;
    range->size += next->size;
    return true;
}

int dead_range_erase(struct disk *disk,
                     const struct segment *segment,
                     const struct dead_range *range)
{
    uint32_t from = place_offset(range->place);
    uint32_t end = from + range->size;
    uint32_t low = range->work & DEAD_ZERO_HEAD ? from : page_ceil(from);
    uint32_t high = range->work & DEAD_ZERO_TAIL ? end : page_floor(end);
    int rc = segment_punch(segment, low, high);

    return rc == -EOPNOTSUPP ? segment_erase(disk, segment, from, end) : rc;
}

static bool is_zero_page(struct disk *disk,
                         const struct segment *segment,
                         uint32_t offset)
{
    uint8_t bytes[PAGE];
    struct iovec iov = { bytes, PAGE };

    return segment_read(disk, segment, offset, &iov, 1, 0) == PAGE &&
           bytes[0] == 0 && memcmp(bytes, bytes + 1, PAGE - 1) == 0;
}

bool dead_range_is_hollow(struct disk *disk,
                          const struct segment *segment,
                          uint32_t offset,
                          const struct record *record)
{
    uint32_t from = offset + record_header_size(record->length);
    uint32_t end = page_floor(from + record->length);

    if (record->type != RECORD_BLOCK || record->length < LARGE_LENGTH_MIN) {
        return false;
    }
    for (uint32_t at = page_ceil(from); at < end; at += PAGE) {
        if (!is_zero_page(disk, segment, at)) {
            return false;
        }
    }
    return segment_verify(disk, segment, offset, record) != 0;
}

bool dead_range_cuts_header(struct disk *disk,
                            const struct segment *segment,
                            uint32_t offset)
{
    return page_ceil(offset) - offset < RECORD_HEADER_MAX &&
           is_zero_page(disk, segment, page_ceil(offset));
}

/* The zeros are contiguous, and less than a page remains on either side. Bytes
 * that overlap them thus begin in them, end in them or are centred on them. */
bool dead_range_may_overlap(const uint8_t *bytes, uint32_t size)
{
    assert(size > 0);
    return bytes[0] == 0 || bytes[size / 2] == 0 || bytes[size - 1] == 0;
}

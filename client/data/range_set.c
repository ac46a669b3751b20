#include "client/data/range_set.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"

void range_set_clear(struct range_set *set)
{
    free(set->ranges);
    *set = (struct range_set){ 0 };
}

/* The index of the first range that ends after `offset`, or n_ranges. */
static size_t locate(const struct range_set *set, uint64_t offset)
{
    size_t low = 0;
    size_t high = set->n_ranges;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (set->ranges[middle].end <= offset) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

int range_set_add(struct range_set *set, uint64_t start, uint64_t end)
{
    size_t first = start > 0 ? locate(set, start - 1) : 0;
    size_t next = first;
    int rc = start < end ? ARRAY_GROW(&set->ranges, set->n_ranges) : 0;

    if (rc != 0 || start >= end) {
        return rc;
    }
    for (; next < set->n_ranges && set->ranges[next].start <= end; next++) {
        start = MIN(start, set->ranges[next].start);
        end = MAX(end, set->ranges[next].end);
        set->size -= set->ranges[next].end - set->ranges[next].start;
    }
    memmove(&set->ranges[first + 1], &set->ranges[next],
            (set->n_ranges - next) * sizeof *set->ranges);
    set->ranges[first] = (struct byte_range){ start, end };
    set->n_ranges = set->n_ranges - (next - first) + 1;
    set->size += end - start;
    return 0;
}

/* After the addition, a single range contains the bytes. */
int range_set_remove(struct range_set *set, struct byte_range range)
{
    int rc = range_set_add(set, range.start, range.end);
    size_t index = locate(set, range.start);
    struct byte_range around;

    if (rc != 0) {
        return rc;
    }
    assert(range.start < range.end && index < set->n_ranges);
    around = set->ranges[index];
    set->size -= around.end - around.start;
    set->n_ranges--;
    memmove(&set->ranges[index], &set->ranges[index + 1],
            (set->n_ranges - index) * sizeof *set->ranges);
    rc = range_set_add(set, around.start, range.start);
    return rc != 0 ? rc : range_set_add(set, range.end, around.end);
}

bool range_set_find(const struct range_set *set,
                    uint64_t offset,
                    struct byte_range *ret_range)
{
    size_t index = locate(set, offset);

    if (index == set->n_ranges) {
        return false;
    }
    *ret_range = set->ranges[index];
    return true;
}

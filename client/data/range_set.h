/* A set of byte ranges, kept as a sorted array. Ranges that touch are merged.
 * Finding is O(log n) and adding O(n), so it suits up to some thousand ranges.
 * Not thread-safe. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

/* The bytes from `start` to `end` - 1. */
struct byte_range {
    uint64_t start;
    uint64_t end;
};

/* Zero-initialise; release with range_set_clear(). May be moved by
 * assignment. */
struct range_set {
    struct byte_range *ranges; /* owned: ascending, not empty, not touching */
    size_t n_ranges;
    uint64_t size; /* bytes in all ranges */
};

/* Remove all ranges and free the memory. */
void range_set_clear(struct range_set *set);

/* Add the bytes from `start` to `end` - 1, if there are any.
 * Errors: -ENOMEM the set is unchanged */
MUST_CHECK int range_set_add(struct range_set *set,
                             uint64_t start,
                             uint64_t end);

/* Remove the bytes of a range that is not empty.
 * Errors: -ENOMEM the set is undefined, and must be cleared */
MUST_CHECK int range_set_remove(struct range_set *set, struct byte_range range);

/* The first range that ends after `offset`: it contains `offset` or begins
 * later. False when there is none. */
bool range_set_find(const struct range_set *set,
                    uint64_t offset,
                    struct byte_range *ret_range);

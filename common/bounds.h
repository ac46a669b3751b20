/* The check of a range whose offset and length come from outside. */
#pragma once

#include <stdckdint.h>
#include <stdint.h>

/* Whether `length` bytes at `offset` lie within `size` bytes. All values are
 * allowed: a range whose end would overflow does not. */
static inline bool bounds_contain(uint64_t size,
                                  uint64_t offset,
                                  uint64_t length)
{
    uint64_t end;

    return !ckd_add(&end, offset, length) && end <= size;
}

/* Arrays that are sorted by a number. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* For qsort(3) and bsearch(3) on uint64_t or structs that begin with one. */
static inline int sorted_compare_u64(const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left;
    uint64_t b = *(const uint64_t *)right;

    return (a > b) - (a < b);
}

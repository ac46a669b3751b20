/* Searching short, unsorted lists of ids, such as the repeated fields of a
 * message. Sorted arrays are searched with common/sorted.h. */
#pragma once

#include <stddef.h>
#include <stdint.h>

static inline bool id_list_has32(const uint32_t *ids, size_t n, uint32_t id)
{
    for (size_t i = 0; i < n; i++) {
        if (ids[i] == id) {
            return true;
        }
    }
    return false;
}

static inline bool id_list_has64(const uint64_t *ids, size_t n, uint64_t id)
{
    for (size_t i = 0; i < n; i++) {
        if (ids[i] == id) {
            return true;
        }
    }
    return false;
}

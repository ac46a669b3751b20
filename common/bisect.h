/* Binary search for a position. To find an equal element of an array, use
 * SEARCH() of common/sorted.h. */
#pragma once

#include <stddef.h>

/* The first index in [from, to) for which `is_before` is false, or `to`. That
 * is an expression in the variable named by `i`, and must be false for all
 * later indexes too:
 *
 *     place = BISECT(0, n, i, items[i].id < id); */
#define BISECT(from, to, i, is_before)                                     \
    __extension__({                                                        \
        size_t bisect_low = (from);                                        \
        size_t bisect_high = (to);                                         \
                                                                           \
        while (bisect_low < bisect_high) {                                 \
            const size_t(i) = bisect_low + (bisect_high - bisect_low) / 2; \
                                                                           \
            if (is_before) {                                               \
                bisect_low = (i) + 1;                                      \
            } else {                                                       \
                bisect_high = (i);                                         \
            }                                                              \
        }                                                                  \
        bisect_low;                                                        \
    })

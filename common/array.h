/* Growing arrays on the heap.
 *
 * An array is a plain pointer, NULL at first, that the caller releases with
 * free(3). Both macros take the address of that pointer, leave new elements
 * uninitialized, and grow the array geometrically:
 *
 *     rc = ARRAY_GROW(&list->items, list->n_items);
 *     if (rc == 0) {
 *         list->items[list->n_items++] = item;
 *     }
 *
 * Errors: -ENOMEM  Out of memory, or the size in bytes overflows. The array is
 *                  unchanged. */
#pragma once

#include <stddef.h>

#include "common/err.h"

/* Make room for `n` elements in total. `*capacity`, a size_t that is 0 at
 * first, is the number of elements allocated. The array never shrinks. */
#define ARRAY_RESERVE(array, capacity, n) \
    array_reserve(array, capacity, n, sizeof(typeof(**(array))))

/* Make room for one more element in an array that holds `n`. The capacity is
 * implied by `n`, so the array must have been allocated by this macro alone:
 * not by malloc(3) or protobuf-c. `n` may decrease between calls. */
#define ARRAY_GROW(array, n) array_grow(array, n, sizeof(typeof(**(array))))

/* The functions behind the macros. `size` is that of one element. */
MUST_CHECK int array_reserve(void *array,
                             size_t *capacity,
                             size_t n,
                             size_t size);
MUST_CHECK int array_grow(void *array, size_t n, size_t size);

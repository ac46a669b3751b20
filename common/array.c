#include "common/array.h"

#include <errno.h>
#include <stdckdint.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

/* `array` points to a pointer of any type, so it is accessed with memcpy(). */
static int resize(void *array, size_t n, size_t size)
{
    void *items;
    size_t total;

    memcpy(&items, array, sizeof items);
    items = ckd_mul(&total, n, size) ? nullptr : realloc(items, total);
    if (items == nullptr) {
        return -ENOMEM;
    }
    memcpy(array, &items, sizeof items);
    return 0;
}

static size_t doubled(size_t n)
{
    return ckd_mul(&n, n, 2u) ? SIZE_MAX : n;
}

int array_reserve(void *array, size_t *capacity, size_t n, size_t size)
{
    size_t wanted = doubled(*capacity) > n ? doubled(*capacity) : n;
    int rc;

    if (n <= *capacity) {
        return 0;
    }
    rc = resize(array, wanted, size);
    if (rc == 0) {
        *capacity = wanted;
    }
    return rc;
}

int array_grow(void *array, size_t n, size_t size)
{
    /* The array can be full only if `n` is 0 or a power of two. */
    if ((n & (n - 1)) != 0) {
        return 0;
    }
    return resize(array, n > 0 ? doubled(n) : 1, size);
}

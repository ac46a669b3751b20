/* A Bloom filter of names: a set that may report a name that was never added,
 * but never misses one that was. Not thread-safe. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

/* A filter takes two bytes per name, and errs for about one absent name in
 * 1,700. It errs more often once it has reached this size. */
#define NAME_FILTER_SIZE_MAX ((size_t)8 << 20)

/* A zeroed filter is empty, but nothing can be added to it. */
struct name_filter {
    uint8_t *bits; /* owned */
    size_t size;   /* of `bits`, in bytes */
};

/* Allocate a filter for `n_names`. Errors: -ENOMEM */
MUST_CHECK int name_filter_init(struct name_filter *filter, uint64_t n_names);

/* Free the bits and zero the filter. */
void name_filter_close(struct name_filter *filter);

void name_filter_add(struct name_filter *filter, const char *name);
bool name_filter_may_have(const struct name_filter *filter, const char *name);
